/** What rtnetlink dumps say, as the contract's values. */
import { readHost16, readHost32 } from '../../native/byte-order.ts';
import type { Address, Link, PolicyRule, Route } from '../contract.ts';
import { decodeAttributes, type Of } from '../netlink/codec.ts';
import type { ReceivedMessage } from '../netlink/socket.ts';
import { cidrText, familyOf, textOfAddress } from './cidr.ts';
import {
  type addressSchema,
  IFF_LOWER_UP,
  IFF_UP,
  type linkSchema,
  MACVLAN_MODE_BRIDGE,
  ROUTE_TYPES,
  routeSchema,
  type ruleSchema,
} from './schema.ts';

/** For IPv4 the same bit marks a secondary address. */
const IFA_F_TEMPORARY = 0x01;
const IFA_F_DADFAILED = 0x08;
const IFA_F_DEPRECATED = 0x20;
const IFA_F_PERMANENT = 0x80;
const RTM_F_CLONED = 0x200;
const RTMSG_BYTES = 12;
const RTA_DST = 1;

/** The first byte of a route's destination, without decoding the route. A default route has no destination. */
export function firstByteOf({ bytes, start, end }: ReceivedMessage): number {
  for (let at = start + RTMSG_BYTES; at + 4 < end; at += Math.max(4, (readHost16(bytes, at) + 3) & ~3))
    if (readHost16(bytes, at + 2) === RTA_DST) return bytes.readUInt8(at + 4);
  return 0;
}

export function readLink(value: Of<typeof linkSchema>, { bytes, start }: ReceivedMessage): Link {
  const index = readHost32(bytes, start + 4);
  const flags = readHost32(bytes, start + 8);
  const parent = value.link === undefined || value.link <= 0 ? undefined : value.link;
  const elsewhere = parent !== undefined && value.linkNamespace !== undefined;
  const mode =
    value.info?.data && 'mode' in value.info.data ? Number(value.info.data.mode) : MACVLAN_MODE_BRIDGE;
  return {
    index,
    name: value.name ?? '',
    kind: value.info?.kind,
    parentIndex: elsewhere || parent === index ? undefined : parent,
    ...(elsewhere ? { outerParent: `${value.linkNamespace}:${parent}` } : {}),
    mac: value.mac?.replace(/..(?!$)/g, '$&:'),
    mtu: value.mtu ?? 0,
    up: (flags & IFF_UP) !== 0,
    ...((flags & (IFF_UP | IFF_LOWER_UP)) === IFF_UP && { noCarrier: true }),
    alias: value.alias,
    group: value.group ?? 0,
    hardwareType: readHost16(bytes, start + 2),
    ...(value.master ? { masterIndex: value.master } : {}),
    ...(mode !== MACVLAN_MODE_BRIDGE && { macvlanMode: mode }),
  };
}

export function readAddress(
  value: Of<typeof addressSchema>,
  { bytes, start }: ReceivedMessage,
): Address | undefined {
  const family = familyOf(bytes.readUInt8(start));
  if (family === undefined) return undefined;
  const flags = value.flags ?? bytes.readUInt8(start + 2);
  const isPassing = family === 'ipv6' && (flags & (IFA_F_TEMPORARY | IFA_F_DEPRECATED)) !== 0;
  return {
    linkIndex: readHost32(bytes, start + 4),
    family,
    // On a point-to-point link `address` is the other end.
    cidr: cidrText(family, value.local ?? value.address, bytes.readUInt8(start + 1)),
    scope: bytes.readUInt8(start + 3),
    protocol: value.protocol,
    metric: value.metric ?? 0,
    duplicate: (flags & IFA_F_DADFAILED) !== 0,
    ...(value.times !== undefined && { creation: value.times.slice(16, 24) }),
    ...(isPassing && { temporary: true }),
    ...(isPassing && (flags & IFA_F_DEPRECATED) !== 0 && { deprecated: true }),
    ...(family === 'ipv4' && (flags & IFA_F_PERMANENT) === 0 && { leased: true }),
  };
}

/** Leaves out the kernel's cached routes. */
export const readRoute = (value: Of<typeof routeSchema>, message: ReceivedMessage): Route | undefined =>
  (readHost32(message.bytes, message.start + 8) & RTM_F_CLONED) === 0
    ? readAnyRoute(value, message)
    : undefined;

const gatewayOf = ({ gateway, via }: Of<typeof routeSchema>) => textOfAddress(gateway ?? via?.slice(4));

/** struct rtnexthop, without its attributes. */
const NEXT_HOP_HEADER = 8;

function readNextHops(multipath: string): NonNullable<Route['nextHops']> {
  const bytes = Buffer.from(multipath, 'hex');
  const hops = [];
  for (let at = 0; at + NEXT_HOP_HEADER <= bytes.length;) {
    const end = at + Math.max(NEXT_HOP_HEADER, readHost16(bytes, at));
    const gateway = gatewayOf(decodeAttributes(routeSchema, bytes, at + NEXT_HOP_HEADER, end));
    hops.push({ gateway, oif: readHost32(bytes, at + 4) });
    at = end;
  }
  return hops;
}

export function readAnyRoute(
  value: Of<typeof routeSchema>,
  { bytes, start }: ReceivedMessage,
): Route | undefined {
  const family = familyOf(bytes.readUInt8(start));
  if (family === undefined) return undefined;
  const type = bytes.readUInt8(start + 7);
  const names = Object.keys(ROUTE_TYPES) as (keyof typeof ROUTE_TYPES)[];
  const source = textOfAddress(value.preferredSource);
  const nextHops = value.multipath === undefined ? undefined : readNextHops(value.multipath);
  return {
    family,
    table: value.table ?? bytes.readUInt8(start + 4),
    type: names.find((name) => ROUTE_TYPES[name] === type) ?? 'other',
    destination: cidrText(family, value.destination, bytes.readUInt8(start + 1)),
    gateway: gatewayOf(value),
    oif: nextHops?.[0]?.oif ?? value.oif,
    ...(nextHops && { nextHops }),
    ...(value.nextHopId !== undefined && { nextHopId: value.nextHopId }),
    ...(source !== undefined && { source }),
    ...(value.metrics && { metrics: value.metrics }),
    metric: value.metric ?? 0,
    protocol: bytes.readUInt8(start + 5),
  };
}

/** RTAX_MTU among the `metrics` of a route. */
export function mtuOf(metrics: string): number | undefined {
  const bytes = Buffer.from(metrics, 'hex');
  return decodeAttributes({ mtu: [2, 'u32'] } as const, bytes, 0, bytes.length).mtu;
}

const FIB_RULE_INVERT = 2;

/** FR_ACT_*, apart from a lookup and a `goto`. */
const RULE_ACTIONS: Readonly<Record<number, string>> = {
  3: 'nop',
  6: 'blackhole',
  7: 'unreachable',
  8: 'prohibit',
};
const NOT_SUPPRESSED = 0xffff_ffff;

const rangeText = (first: number, last: number): string =>
  first === last ? `${first}` : `${Math.min(first, last)}-${Math.max(first, last)}`;

/** The parts of a rule that only people read. */
function ruleWords(
  value: Of<typeof ruleSchema>,
  tos: number,
  action: number,
): NonNullable<PolicyRule['words']> {
  const { oif, ipProtocol, sourcePorts, destinationPorts, l3mdev, suppressedLength = NOT_SUPPRESSED } = value;
  const users = value.users === undefined ? undefined : Buffer.from(value.users, 'hex');
  const selectors = Object.entries({
    tos: tos === 0 ? undefined : `0x${tos.toString(16)}`,
    oif,
    uidrange: users && `${readHost32(users, 0)}-${readHost32(users, 4)}`,
    ipproto: ipProtocol,
    sport: sourcePorts && rangeText(sourcePorts & 0xffff, sourcePorts >>> 16),
    dport: destinationPorts && rangeText(destinationPorts & 0xffff, destinationPorts >>> 16),
  });
  return {
    selectors: selectors.flatMap(([name, text]) => (text === undefined ? [] : `${name} ${text}`)),
    action: l3mdev ? 'lookup [l3mdev-table]' : RULE_ACTIONS[action],
    suffix: suppressedLength === NOT_SUPPRESSED ? undefined : `suppress_prefixlength ${suppressedLength}`,
  };
}

export function readRule(
  value: Of<typeof ruleSchema>,
  { bytes, start }: ReceivedMessage,
): PolicyRule | undefined {
  const family = familyOf(bytes.readUInt8(start));
  if (family === undefined) return undefined;
  const prefix = (address: string | undefined, length: number) =>
    address === undefined ? undefined : cidrText(family, address, length);
  return {
    family,
    priority: value.priority ?? 0,
    table: value.table ?? bytes.readUInt8(start + 4),
    goto: value.goto,
    fwmark: value.fwmark,
    fwmask: value.fwmask,
    source: prefix(value.source, bytes.readUInt8(start + 2)),
    destination: prefix(value.destination, bytes.readUInt8(start + 1)),
    iif: value.iif,
    ...(value.sourcePorts !== undefined && { sourcePort: value.sourcePorts & 0xffff }),
    ...((readHost32(bytes, start + 8) & FIB_RULE_INVERT) !== 0 && { inverted: true }),
    words: ruleWords(value, bytes.readUInt8(start + 3), bytes.readUInt8(start + 7)),
    protocol: value.protocol ?? 0,
  };
}
