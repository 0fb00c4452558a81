/** Matches of iptables-nft. Offsets are those of the structures in linux/netfilter/xt_*.h. Pure. */

import { readHost16, readHost32 } from '../../native/byte-order.ts';
import type { NftExpression } from '../contract.ts';
import { CT_STATE_NEW, RTN, type Syn } from './syn.ts';

const XT_CONNTRACK_STATE = 1;
const XT_CONNTRACK_STATE_ALIAS = 1 << 13;
const XT_RECENT_SET = 2;
const TCP_SYN = 2;

/** Undefined if that cannot be known. */
export function matchesExtension(
  { data = {} }: NftExpression,
  syn: Syn,
  marked: boolean,
): boolean | undefined {
  const info = Buffer.from(String(data['info']), 'hex');
  const u8 = (at: number): number => info.readUInt8(at);
  const u16 = (at: number): number => readHost16(info, at);
  const u32 = (at: number): number => readHost32(info, at);
  const invertedBy = (flag: number, holds: boolean): boolean => holds === (flag === 0);
  const inRange = (port: number, at: number): boolean => port >= u16(at) && port <= u16(at + 2);
  switch (`${data['name']} ${data['revision']}`) {
    case 'comment 0':
    case 'limit 0':
      return true;
    // IPv6 extension headers.
    case 'rt 0':
    case 'frag 0':
      return false;
    case 'rpfilter 0':
      return invertedBy(u8(0) & 8, true);
    case 'state 0':
      return (u32(0) & CT_STATE_NEW) !== 0;
    case 'conntrack 2':
    case 'conntrack 3':
      if ((u16(146) & ~XT_CONNTRACK_STATE_ALIAS) !== XT_CONNTRACK_STATE) return undefined;
      return invertedBy(u16(148) & XT_CONNTRACK_STATE, (u16(150) & CT_STATE_NEW) !== 0);
    case 'mark 1':
    case 'connmark 1':
      return marked ? undefined : invertedBy(u8(8), u32(0) === 0);
    case 'addrtype 1':
      // The other flags limit the match to an interface.
      if (u32(4) > 3) return undefined;
      return (
        (u16(0) === 0 || invertedBy(u32(4) & 1, (u16(0) & (1 << RTN.unicast)) !== 0)) &&
        (u16(2) === 0 || invertedBy(u32(4) & 2, (u16(2) & (1 << RTN.local)) !== 0))
      );
    case 'tcp 0':
      if (u8(8) !== 0) return undefined;
      return (
        invertedBy(u8(11) & 1, inRange(syn.client.port, 0)) &&
        invertedBy(u8(11) & 2, inRange(syn.destination.port, 4)) &&
        invertedBy(u8(11) & 4, (TCP_SYN & u8(9)) === u8(10))
      );
    case 'multiport 1': {
      const both = [syn.client.port, syn.destination.port];
      const ports = both.filter((_, side) => u8(0) === side || u8(0) === 2);
      const listed = (port: number): boolean =>
        Array.from({ length: u8(1) }).some((_, at) =>
          u8(32 + at) ? inRange(port, 2 + 2 * at) : port === u16(2 + 2 * at),
        );
      return invertedBy(u8(47), ports.some(listed));
    }
    case 'recent 0':
    case 'recent 1':
      if (u8(8) & XT_RECENT_SET) return invertedBy(u8(9), true);
      // With a count of hits it is a rate limit, as in `ufw limit`. Without one it is a list that only the kernel has.
      return u32(4) > 1 ? invertedBy(u8(9), false) : undefined;
    default:
      return undefined;
  }
}
