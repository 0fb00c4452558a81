/** The fixed headers and attributes of rtnetlink requests. */
import { writeHost16, writeHost32 } from '../../native/byte-order.ts';
import type { Route, RouteRequest, RuleRequest } from '../contract.ts';
import type { Of } from '../netlink/codec.ts';
import { canonicalCidr, familyNumber, hexOfAddress, networkOf, parseCidr } from './cidr.ts';
import { KERNEL_PROTOCOL, ROUTE_TYPES, type routeSchema, type ruleSchema } from './schema.ts';

const RT_SCOPE_UNIVERSE = 0;
const RT_SCOPE_LINK = 253;
const RT_SCOPE_HOST = 254;
/** In a deletion: whatever the scope. */
export const RT_SCOPE_NOWHERE = 255;
/** FR_ACT_* (linux/fib_rules.h) */
const FR_ACT = { toTable: 1, goto: 2, nop: 3 } as const;
/** rtm_table and the rule's table are 8 bits; RTA_TABLE and FRA_TABLE carry more. */
const RT_TABLE_UNSPEC = 0;
const RTNH_F_ONLINK = 4;
const IPPROTO_TCP = 6;

const RTAX_LOCK = 1;
const RTAX_MTU = 2;

/** The `metrics` of a route with `mtu lock 0`: it keeps the MTU of its device, and learns no other. */
export const MTU_LOCK = ((attribute) => {
  writeHost16(attribute, attribute.length, 0);
  writeHost16(attribute, RTAX_LOCK, 2);
  writeHost32(attribute, 1 << RTAX_MTU, 4);
  return attribute.toString('hex');
})(Buffer.alloc(8));

/** struct ifinfomsg: family u8, pad u8, type u16, index s32, flags u32, change u32. */
export function linkHeader(index = 0, flags = 0, change = 0): Buffer {
  const header = Buffer.alloc(16);
  writeHost32(header, index, 4);
  writeHost32(header, flags, 8);
  writeHost32(header, change, 12);
  return header;
}

/** struct ifaddrmsg: family, prefix length, flags, scope (u8 each), index u32. */
export function addressHeader(
  family: number,
  prefixLength: number,
  index: number,
  scope = RT_SCOPE_UNIVERSE,
): Buffer {
  const header = Buffer.alloc(8);
  header.set([family, prefixLength, 0, scope]);
  writeHost32(header, index, 4);
  return header;
}

/** struct rtmsg and struct fib_rule_hdr: eight u8, flags u32. */
export function eightBytes(...values: readonly number[]): Buffer {
  const header = Buffer.alloc(12);
  header.set(values);
  return header;
}

const shortTable = (table: number) => (table < 256 ? table : RT_TABLE_UNSPEC);

export function routeScope(route: RouteRequest): number {
  if (route.type === 'local') return RT_SCOPE_HOST;
  if (route.type !== 'unicast') return RT_SCOPE_UNIVERSE;
  return route.gateway === undefined && route.family === 'ipv4' ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE;
}

export function routeHeader(route: RouteRequest, scope: number): Buffer {
  const { prefixLength } = parseCidr(route.destination);
  const table = shortTable(route.table);
  const protocol = route.protocol ?? KERNEL_PROTOCOL;
  const type = ROUTE_TYPES[route.type];
  const header = eightBytes(familyNumber(route.family), prefixLength, 0, 0, table, protocol, scope, type);
  if (route.onLink) writeHost32(header, RTNH_F_ONLINK, 8);
  return header;
}

/** An IPv4 route may have an IPv6 gateway (RFC 8950). */
function gatewayValue({ family, gateway }: RouteRequest): Of<typeof routeSchema> {
  if (gateway === undefined) return {};
  const own = parseCidr(gateway).family;
  if (own === family) return { gateway: hexOfAddress(gateway) };
  const number = Buffer.alloc(2);
  writeHost16(number, familyNumber(own), 0);
  return { via: number.toString('hex') + hexOfAddress(gateway) };
}

export function routeValue(route: RouteRequest): Of<typeof routeSchema> {
  const { prefixLength } = parseCidr(route.destination);
  return {
    destination: prefixLength === 0 ? undefined : hexOfAddress(networkOf(route.destination)),
    oif: route.oif,
    ...gatewayValue(route),
    metric: route.metric,
    preferredSource: route.source && hexOfAddress(route.source),
    metrics: route.metrics,
    table: route.table,
  };
}

/** Whether what is there does what was asked; attributes not asked for do not matter. */
export function isSameRoute(there: Route, asked: RouteRequest): boolean {
  const bytesOf = (address: string | undefined) => address && hexOfAddress(address);
  return (
    there.family === asked.family &&
    there.table === asked.table &&
    there.type === asked.type &&
    there.destination === networkOf(asked.destination) &&
    bytesOf(there.gateway) === bytesOf(asked.gateway) &&
    (asked.oif === undefined || there.oif === asked.oif) &&
    (asked.metric === undefined || there.metric === asked.metric)
  );
}

export function ruleHeader(rule: RuleRequest): Buffer {
  const source = rule.source === undefined ? 0 : parseCidr(rule.source).prefixLength;
  const action = rule.goto !== undefined ? FR_ACT.goto : rule.table === 0 ? FR_ACT.nop : FR_ACT.toTable;
  return eightBytes(familyNumber(rule.family), 0, source, 0, shortTable(rule.table), 0, 0, action);
}

export function ruleValue(rule: RuleRequest): Of<typeof ruleSchema> {
  return {
    source: rule.source === undefined ? undefined : hexOfAddress(canonicalCidr(rule.source)),
    iif: rule.iif,
    priority: rule.priority,
    fwmark: rule.fwmark,
    fwmask: rule.fwmask,
    ...(rule.table === 0 ? {} : { table: rule.table }),
    goto: rule.goto,
    ...(rule.sourcePort !== undefined && {
      ipProtocol: IPPROTO_TCP,
      sourcePorts: rule.sourcePort * 0x1_0001,
    }),
    protocol: rule.protocol ?? KERNEL_PROTOCOL,
  };
}
