/** The values that expressions load from a packet. Numbers are those of linux/netfilter/nf_tables.h. Pure. */
import { writeHost16 } from '../../native/byte-order.ts';
import type { NftExpression } from '../contract.ts';
import { interfaceNameBytes } from '../nft/expressions.ts';
import { type Bits, bitsOf, either, equals, some, type Truth, unknown, varying, word } from './bits.ts';
import type { Host } from './host.ts';
import { type Device, isIpv6, isTracked, type Packet, TCP_FLAGS } from './packet.ts';

/** `false`: the packet has no such value, which ends the rule. Undefined: not even that is known. */
type Loaded = Bits | false | undefined;

export const RTN = { unicast: 1, local: 2, multicast: 5 } as const;
export const CT_STATE = { invalid: 1, established: 2, new: 8, untracked: 64 } as const;
const CT_STATUS = { replied: 0xa, assured: 4, dnat: 0x20, natDone: 0x180 } as const;
const FIB = { source: 1, mark: 4, arrival: 8, departure: 16, presence: 32 } as const;
const FIB_RESULT = { index: 1, name: 2, type: 3 } as const;

const protocolOf = ({ kind }: Packet): Bits => bitsOf(kind === 'udp' ? '11' : '06');
const choice = (truth: Truth, yes: Bits, no: Bits): Bits =>
  typeof truth === 'boolean' ? (truth ? yes : no) : either(yes, no);

/** An ordinary client announces between 1,024 and 2,047 bytes. */
export const mssOf = ({ kind }: Packet): Bits | false => kind.startsWith('syn') && '000001??????????';

function header(packet: Packet, base: number): Bits {
  const { source, destination, kind } = packet;
  if (base === 2)
    return source.port + destination.port + (kind === 'udp' ? '' : unknown(9) + bitsOf(TCP_FLAGS[kind]));
  if (base !== 1) return '';
  const start = isIpv6(packet)
    ? `0110????${unknown(5)}${protocolOf(packet)}${unknown(1)}`
    : bitsOf('45') + unknown(5) + bitsOf('4000') + unknown(1) + protocolOf(packet) + unknown(2);
  return start + source.address + destination.address;
}

export function ofDevice(
  device: Device | undefined,
  field: 'index' | 'name' | 'group' | 'hardwareType',
): Loaded {
  const bytes = Buffer.alloc({ index: 4, name: 16, group: 4, hardwareType: 2 }[field]);
  if (device === undefined) return (field === 'index' || field === 'name') && bitsOf(bytes.toString('hex'));
  if (typeof device === 'string') return (device === 'any' ? varying : unknown)(bytes.length);
  if (field === 'name') return bitsOf(interfaceNameBytes(device.name));
  if (field !== 'hardwareType') return word(device[field]);
  if (device.hardwareType === undefined) return undefined;
  writeHost16(bytes, device.hardwareType, 0);
  return bitsOf(bytes.toString('hex'));
}

const META: Readonly<Record<number, (packet: Packet) => Loaded>> = {
  1: (packet) => bitsOf(isIpv6(packet) ? '86dd' : '0800'),
  3: ({ mark }) => mark,
  4: ({ arrival }) => ofDevice(arrival, 'index'),
  5: ({ departure }) => ofDevice(departure, 'index'),
  6: ({ arrival }) => ofDevice(arrival, 'name'),
  7: ({ departure }) => ofDevice(departure, 'name'),
  8: ({ arrival }) => ofDevice(arrival, 'hardwareType'),
  9: ({ departure }) => ofDevice(departure, 'hardwareType'),
  15: (packet) => bitsOf(isIpv6(packet) ? '0a' : '02'),
  16: protocolOf,
  // PACKET_HOST
  19: () => bitsOf('00'),
  21: ({ arrival }) => ofDevice(arrival, 'group'),
  22: ({ departure }) => ofDevice(departure, 'group'),
};

export function connectionState(packet: Packet): Bits {
  const { tracking, role } = packet;
  const tracked = word(role === 'first' ? CT_STATE.new : CT_STATE.established);
  const [pending, untracked] = [word(CT_STATE.invalid), word(CT_STATE.untracked)];
  if (isTracked(packet) === 'unknown')
    return [tracked, pending, untracked, word(CT_STATE.new)].reduce(either);
  return tracking === 'pending' ? pending : tracking === 'tracked' ? tracked : untracked;
}

function connectionStatus({ role, translated }: Packet): Bits {
  const least = (role === 'first' ? 0 : CT_STATUS.replied) | (translated === true ? CT_STATUS.dnat : 0);
  const possible = (role === 'first' ? 0 : CT_STATUS.assured) | (translated ? CT_STATUS.dnat : 0);
  return either(word(least), word(least | possible | CT_STATUS.natDone));
}

const CONNECTION: Readonly<Record<number, (packet: Packet) => Loaded>> = {
  1: ({ role }) => bitsOf(role === 'reply' ? '01' : '00'),
  2: connectionStatus,
  3: ({ connectionMark }) => connectionMark,
  10: protocolOf,
};

/** Whether the host has the address, on that device if one is given. A network stands for its other hosts. */
export function isLocal({ addresses }: Host, address: Bits, device?: Device): Truth {
  const owners = address.includes('*') ? [] : addresses.filter(({ bits }) => equals(address, bits));
  if (device === undefined) return some(...owners.map(({ bits }) => equals(address, bits)));
  if (typeof device === 'string') return owners.length > 0 && 'unknown';
  return some(...owners.map(({ bits, linkIndex }) => linkIndex === device.index && equals(address, bits)));
}

export function passesReversePath(
  { wayBack, mark }: Packet,
  check: { readonly strict: boolean; readonly byMark: boolean },
): Truth {
  const isMarked = check.byMark && mark !== word(0);
  if (wayBack === 'marked') return isMarked || !check.strict;
  // Policy routing may choose another table.
  if (isMarked) return 'unknown';
  return wayBack === 'arrival' || (wayBack === 'elsewhere' && !check.strict);
}

function route(packet: Packet, host: Host, flags: number, result: number): Loaded {
  if (flags & FIB.departure) return undefined;
  const strict = (flags & FIB.arrival) !== 0;
  if (result === FIB_RESULT.type) {
    const { address } = flags & FIB.source ? packet.source : packet.destination;
    const local = isLocal(host, address, strict ? packet.arrival : undefined);
    // IPv6 answers with the error of a route lookup, if there is one.
    if (isIpv6(packet) && local !== true && (strict || packet.wayBack === 'none')) return undefined;
    return choice(local, word(RTN.local), word(RTN.unicast));
  }
  if (!(flags & FIB.source)) return undefined;
  const passes = passesReversePath(packet, { strict, byMark: (flags & FIB.mark) !== 0 });
  if (flags & FIB.presence) return choice(passes, bitsOf('01'), bitsOf('00'));
  if (typeof passes !== 'boolean' || (passes && !strict && packet.wayBack !== 'arrival')) return undefined;
  return ofDevice(passes ? packet.arrival : undefined, result === FIB_RESULT.name ? 'name' : 'index');
}

export function load({ name, data = {} }: NftExpression, packet: Packet, host: Host): Loaded {
  const number = (field: string): number => Number(data[field] ?? 0);
  switch (name) {
    case 'payload': {
      const [from, length] = [8 * number('offset'), 8 * number('len')];
      return header(packet, number('base'))
        .slice(from, from + length)
        .padEnd(length, '?');
    }
    case 'meta':
      return META[number('key')]?.(packet);
    case 'ct': {
      if (number('key') === 0) return connectionState(packet);
      const tracked = isTracked(packet);
      return typeof tracked === 'boolean' ? tracked && CONNECTION[number('key')]?.(packet) : undefined;
    }
    case 'fib':
      return route(packet, host, number('flags'), number('result'));
    case 'exthdr': {
      // The packet has no IP options or extension headers. Of its TCP options only the MSS is known.
      const isTcpOption = number('op') === 1;
      if (isTcpOption && number('type') !== 2) return undefined;
      const value = isTcpOption && mssOf(packet);
      if (number('flags') & 1) return bitsOf(value ? '01' : '00');
      return value && (number('offset') === 2 && number('len') === 2 ? value : undefined);
    }
    default:
      return undefined;
  }
}
