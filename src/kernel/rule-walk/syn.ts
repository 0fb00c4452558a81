/** The first packet of a TCP connection to this host, and the values that nf_tables expressions load from it. Pure. */
import type { NftExpression } from '../contract.ts';
import { hostWord, interfaceNameBytes, META_KEYS, portBytes } from '../nft/expressions.ts';
import { hexOfAddress } from '../rt/cidr.ts';

export interface Syn {
  readonly client: { readonly address: string; readonly port: number };
  readonly destination: { readonly address: string; readonly port: number };
  /** The interface that it arrives on. */
  readonly arrival: { readonly index: number; readonly name: string } | undefined;
}

export const isIpv6 = ({ client }: Syn): boolean => client.address.includes(':');

/** Values are hex, with `??` for each byte that is not known. */
export const unknown = (bytes: number): string => '??'.repeat(bytes);

export const RTN = { unicast: 1, local: 2 } as const;
export const CT_STATE_NEW = 8;
const META_PACKET_TYPE = 19;

function header(syn: Syn, base: unknown): string {
  const { client, destination } = syn;
  const addresses = hexOfAddress(client.address) + hexOfAddress(destination.address);
  if (base === 1)
    return isIpv6(syn) ? `${unknown(6)}06??${addresses}` : `45${unknown(5)}4000??06????${addresses}`;
  return base === 2 ? `${portBytes(client.port)}${portBytes(destination.port)}${unknown(9)}02` : '';
}

/** Undefined for a value that cannot be known. `marked`: an earlier rule may have set a mark. */
export function load({ name, data = {} }: NftExpression, syn: Syn, marked: boolean): string | undefined {
  const number = (field: string): number => Number(data[field] ?? 0);
  const mark = marked ? undefined : hostWord(0);
  switch (name) {
    case 'payload':
      return header(syn, data['base'])
        .slice(2 * number('offset'), 2 * (number('offset') + number('len')))
        .padEnd(2 * number('len'), '?');
    case 'meta':
      return {
        [META_KEYS.protocol]: isIpv6(syn) ? '86dd' : '0800',
        [META_KEYS.nfproto]: isIpv6(syn) ? '0a' : '02',
        [META_KEYS.l4proto]: '06',
        [META_KEYS.mark]: mark,
        [META_KEYS.iif]: syn.arrival && hostWord(syn.arrival.index),
        [META_KEYS.iifname]: syn.arrival && interfaceNameBytes(syn.arrival.name),
        [META_PACKET_TYPE]: '00',
      }[number('key')];
    case 'ct':
      // State, direction, status and mark.
      return [hostWord(CT_STATE_NEW), '00', hostWord(0), mark][number('key')];
    case 'fib': {
      // NFTA_FIB_F_SADDR and NFTA_FIB_F_PRESENT. A real client is taken to pass a reverse path check.
      const [ofSource, presence] = [number('flags') & 1, number('flags') & 32];
      if (data['result'] === 3) return hostWord(ofSource ? RTN.unicast : RTN.local);
      if (!ofSource || data['result'] !== 1) return undefined;
      return presence ? '01' : syn.arrival && hostWord(syn.arrival.index);
    }
    default:
      return undefined;
  }
}
