/** Matches and targets of iptables, by name and revision. Offsets are those of the structures in linux/netfilter/xt_*.h. Pure. */
import { readHost16, readHost32 } from '../../native/byte-order.ts';
import type { NftExpression } from '../contract.ts';
import {
  all,
  type Bits,
  bitsOf,
  equals,
  hasAny,
  invertedBy,
  masked,
  not,
  portBits,
  some,
  type Truth,
  unknown,
  within,
  word,
  xor,
} from './bits.ts';
import {
  chooseTracking,
  type Effect,
  ifTracked,
  oneOf,
  queue,
  redirect,
  translate,
  translateSource,
  UNKNOWN_EFFECT,
} from './effects.ts';
import type { Host } from './host.ts';
import { CT_STATE, connectionState, isLocal, mssOf, ofDevice, passesReversePath, RTN } from './loads.ts';
import { type Device, isIpv6, isTracked, type Packet, TCP_FLAGS } from './packet.ts';

const CONNTRACK = { byState: 1, alias: 1 << 13, plainStates: 15, dnat: 128, untracked: 256 } as const;
const RECENT_SET = 2;
const HASHLIMIT_ABOVE = 16;

/** Targets that decide nothing, and change no value that a walk knows. */
const NEUTRAL = new Set(
  'AUDIT CHECKSUM CLASSIFY CONNSECMARK DSCP HL IDLETIMER LOG NFLOG RATEEST SECMARK TCPMSS TEE TOS TRACE TTL'.split(
    ' ',
  ),
);

function fieldsOf({ data = {} }: NftExpression) {
  const info = Buffer.from(String(data['info']), 'hex');
  return {
    name: String(data['name']),
    revision: Number(data['revision']),
    u8: (at: number): number => info.readUInt8(at),
    u16: (at: number): number => readHost16(info, at),
    u32: (at: number): number => readHost32(info, at),
    bits: (at: number, bytes = 4): Bits => bitsOf(info.toString('hex', at, at + bytes)),
  };
}

export function matchExtension(expression: NftExpression, packet: Packet, host: Host): Truth {
  const { name, revision, u8, u16, u32, bits } = fieldsOf(expression);
  const { source, destination, kind } = packet;
  const inRange = (value: Bits, at: number): Truth => within(value, portBits(u16(at)), portBits(u16(at + 2)));
  const hasPorts = (inverted: number): Truth =>
    all(
      invertedBy(inverted & 1, inRange(source.port, 0)),
      invertedBy(inverted & 2, inRange(destination.port, 4)),
    );
  const hasWord = (value: Bits, at: number): Truth => equals(masked(value, bits(at + 4)), bits(at));
  switch (`${name} ${revision}`) {
    case 'comment 0':
    case 'limit 0':
      return true;
    case 'hashlimit 1':
    case 'hashlimit 2':
    case 'hashlimit 3':
      return !(u32(revision === 1 ? 16 : 272) & HASHLIMIT_ABOVE);
    case 'connlimit 1':
      // The new connection counts itself.
      return invertedBy(u32(20) & 1, u32(16) === 0);
    case 'recent 0':
    case 'recent 1':
      if (u8(8) & RECENT_SET) return invertedBy(u8(9), true);
      // With a count of hits it is a rate limit, as in `ufw limit`. Without one it is a list that only the kernel has.
      return u32(4) > 1 ? invertedBy(u8(9), false) : 'unknown';
    // IPv6 extension headers.
    case 'rt 0':
    case 'frag 0':
    case 'hbh 0':
    case 'dst 0':
      return false;
    case 'rpfilter 0':
      return invertedBy(
        u8(0) & 8,
        passesReversePath(packet, { strict: !(u8(0) & 1), byMark: (u8(0) & 2) !== 0 }),
      );
    case 'state 0':
      return hasAny(connectionState(packet), u32(0));
    case 'conntrack 2':
    case 'conntrack 3': {
      const [tests, inverted, states] = [u16(146) & ~CONNTRACK.alias, u16(148), u16(150)];
      const plain =
        (states & CONNTRACK.plainStates) | (states & CONNTRACK.untracked ? CT_STATE.untracked : 0);
      const inState = some(
        hasAny(connectionState(packet), plain),
        (states & CONNTRACK.dnat) !== 0 && packet.translated,
      );
      return all(
        !(tests & CONNTRACK.byState) || invertedBy(inverted & CONNTRACK.byState, inState),
        tests === CONNTRACK.byState || 'unknown',
      );
    }
    case 'mark 1':
      return invertedBy(u8(8), hasWord(packet.mark, 0));
    case 'connmark 1':
      return all(isTracked(packet), invertedBy(u8(8), hasWord(packet.connectionMark, 0)));
    case 'pkttype 0':
      return invertedBy(u32(4), u32(0) === 0);
    case 'devgroup 0': {
      const inGroup = (device: Device | undefined, flags: number, at: number): Truth => {
        const group = ofDevice(device, 'group');
        return !(flags & 1) || (group ? invertedBy(flags & 2, hasWord(group, at)) : 'unknown');
      };
      return all(inGroup(packet.arrival, u32(0), 4), inGroup(packet.departure, u32(0) >> 2, 12));
    }
    case 'iprange 1': {
      const bytes = source.address.length / 8;
      const between = (address: Bits, flags: number, at: number): Truth =>
        !(flags & 1) || invertedBy(flags & 16, within(address, bits(at, bytes), bits(at + 16, bytes)));
      return all(between(source.address, u8(64), 0), between(destination.address, u8(64) >> 1, 32));
    }
    case 'addrtype 1': {
      const device = u32(4) & 4 ? packet.arrival : u32(4) & 8 ? packet.departure : undefined;
      const hasType = (address: Bits, types: number, inverted: number): Truth => {
        if (types === 0) return true;
        // IPv6 combines types in another way, and calls local addresses unicast too.
        const isPlain = types === 1 << RTN.local || types === 1 << RTN.multicast;
        if (isIpv6(packet) && !isPlain) return 'unknown';
        const local = isLocal(host, address, device);
        const listed = (type: number): boolean => (types & (1 << type)) !== 0;
        return invertedBy(inverted, some(listed(RTN.local) && local, listed(RTN.unicast) && not(local)));
      };
      return all(
        hasType(source.address, u16(0), u32(4) & 1),
        hasType(destination.address, u16(2), u32(4) & 2),
      );
    }
    case 'tcp 0':
      return (
        kind !== 'udp' &&
        all(
          hasPorts(u8(11)),
          invertedBy(u8(11) & 4, masked(bitsOf(TCP_FLAGS[kind]), bits(9, 1)) === bits(10, 1)),
          u8(8) === 0 || 'unknown',
        )
      );
    case 'udp 0':
      return hasPorts(u8(8));
    case 'tcpmss 0': {
      const mss = mssOf(packet);
      return invertedBy(u8(4), mss !== false && inRange(mss, 0));
    }
    case 'multiport 1': {
      const ports = [source.port, destination.port].filter((_, side) => u8(0) === side || u8(0) === 2);
      const listed = (port: Bits): Truth[] =>
        Array.from({ length: u8(1) }, (_, at) =>
          u8(32 + at) ? inRange(port, 2 + 2 * at) : equals(port, portBits(u16(2 + 2 * at))),
        );
      return invertedBy(u8(47), some(...ports.flatMap(listed)));
    }
    default:
      return 'unknown';
  }
}

export function runTarget(expression: NftExpression, packet: Packet, host: Host): Effect {
  const { name, revision, u8, u16, u32, bits } = fieldsOf(expression);
  const six = isIpv6(packet);
  const cleared = (value: Bits, at: number): Bits => masked(value, word(~u32(at)));
  switch (`${name} ${revision}`) {
    case 'REJECT 0':
      return { actions: [(six ? [4, 6] : [3, 7]).includes(u32(0)) ? 'refuse' : 'prohibit'] };
    case 'MARK 2':
      return { packet: { ...packet, mark: xor(cleared(packet.mark, 4), bits(0)) } };
    case 'CONNMARK 1':
    case 'CONNMARK 2': {
      const { mark, connectionMark } = packet;
      const isShifted = revision === 2 && u8(13) !== 0;
      // Set, save, restore.
      const change = [
        { connectionMark: xor(cleared(connectionMark, 4), bits(0)) },
        { connectionMark: xor(cleared(connectionMark, 4), masked(mark, bits(8))) },
        { mark: xor(cleared(mark, 8), masked(connectionMark, bits(4))) },
      ][u8(revision === 1 ? 12 : 14)];
      return change === undefined || isShifted ? UNKNOWN_EFFECT : ifTracked(packet, change);
    }
    case 'NOTRACK 0':
      return chooseTracking(packet, 'untracked');
    case 'CT 1':
    case 'CT 2':
      return chooseTracking(packet, u16(0) & 1 ? 'untracked' : 'template');
    case 'NFQUEUE 2':
    case 'NFQUEUE 3':
      return queue(host, u16(0), u16(2), (u16(4) & 1) !== 0);
    case 'REDIRECT 0':
    case 'DNAT 0':
    case 'DNAT 1':
    case 'DNAT 2': {
      // struct nf_nat_ipv4_multi_range_compat, or struct nf_nat_range.
      const [flags, least, most, ports] = revision === 0 && !six ? [u32(4), 8, 12, 16] : [u32(0), 4, 20, 36];
      const port = flags & 2 ? oneOf(bits(ports, 2), bits(ports + 2, 2)) : undefined;
      if (name === 'REDIRECT') return redirect(packet, host, port);
      return translate(
        packet,
        flags & 1 ? oneOf(bits(least, six ? 16 : 4), bits(most, six ? 16 : 4)) : undefined,
        port,
      );
    }
    case 'NETMAP 0':
      // It maps the source instead on the later hooks, and the hook is not known here.
      return { ...translate(packet, unknown(six ? 16 : 4)), ...UNKNOWN_EFFECT };
    default:
      if (name === 'SNAT' || name === 'MASQUERADE') return translateSource(packet);
      return NEUTRAL.has(name) ? {} : UNKNOWN_EFFECT;
  }
}
