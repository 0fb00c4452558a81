/** Expressions about the options in a TCP header. */
import { readHost16 } from '../../native/byte-order.ts';
import type { NftExpression, NftRule } from '../contract.ts';
import { compare, loadImmediate, portBytes, register } from './expressions.ts';

/** RFC 9293, RFC 2385 and RFC 5925. */
const KINDS = { MSS: 2, 'TCP-MD5': 19, 'TCP-AO': 29 } as const;
const NFT_EXTHDR_OP_TCPOPT = 1;
const NFT_EXTHDR_F_PRESENT = 1;
const XT_TCPMSS_CLAMP_PMTU = 0xffff;

/** `tcp option md5sig exists` */
export const matchTcpOption = (kind: keyof typeof KINDS): NftExpression[] => [
  {
    name: 'exthdr',
    data: {
      dreg: register(0),
      type: KINDS[kind],
      offset: 0,
      len: 1,
      flags: NFT_EXTHDR_F_PRESENT,
      op: NFT_EXTHDR_OP_TCPOPT,
    },
  },
  compare('==', '01'),
];

/** `tcp option maxseg size set`. The kernel only ever lowers the value. */
export const clampMss = (mss: number): NftExpression[] => [
  loadImmediate(portBytes(mss)),
  {
    name: 'exthdr',
    data: { sreg: register(0), type: KINDS.MSS, offset: 2, len: 2, op: NFT_EXTHDR_OP_TCPOPT },
  },
];

/** The fixed values that a rule of nft or iptables-nft clamps the MSS to. */
export const clampsOf = ({ expressions }: NftRule): number[] =>
  expressions.flatMap(({ name, data = {} }, at) => {
    if (name === 'target' && data['name'] === 'TCPMSS') {
      const mss = readHost16(Buffer.from(String(data['info']), 'hex'), 0);
      return mss === XT_TCPMSS_CLAMP_PMTU ? [] : [mss];
    }
    const source = expressions[at - 1];
    if (name !== 'exthdr' || data['type'] !== KINDS.MSS || !('sreg' in data) || source?.name !== 'immediate')
      return [];
    const { value = '' } = (source.data?.['data'] ?? {}) as { readonly value?: string };
    return [Number.parseInt(value.slice(0, 4), 16)];
  });
