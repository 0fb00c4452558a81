/** Finds the declared uplinks among the links, addresses and routes of the host. Pure. */

import type { Address, IpFamily, Link, PolicyRule, Route, RouteOptions } from '../../kernel/contract.ts';
import { canonicalCidr, networkOf, parseCidr } from '../../kernel/rt/cidr.ts';
import type { Uplink } from '../../vocabulary/net/uplinks.ts';
import { type UplinkFault, type UplinkFaultCode, uplinkFault } from '../../vocabulary/reasons/uplink.ts';
import { addressOf } from '../network/addresses.ts';
import { isOwnRoute } from '../ownership.ts';
import { ANYWHERE, optionsOf } from '../policy-routes.ts';
import type { UplinkState } from './contract.ts';

export interface HostRouting {
  readonly families: readonly IpFamily[];
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
  /** Of all tables. */
  readonly routes: readonly Route[];
  /** Present if the host has too many routes to list them all: the route to each address of a peer. */
  readonly toPeers?: ReadonlyMap<string, Route | undefined>;
  readonly rules: readonly PolicyRule[];
}

/** How one family leaves by an uplink. */
export interface Way {
  readonly family: IpFamily;
  readonly oif: number;
  readonly gateway: string | undefined;
  /** Of the host's default route through it. */
  readonly options: RouteOptions;
  /** The best first. */
  readonly addresses: readonly Address[];
}

export interface FoundUplink extends Uplink {
  readonly link: Link | undefined;
  readonly ways: readonly Way[];
  readonly fault: UplinkFault | null;
}

const MAIN_TABLE = 254;
const LOCAL_TABLE = 255;
/** ARPHRD_PPP, ARPHRD_RAWIP and ARPHRD_NONE: these links have no neighbours, and so need no gateway. */
const POINT_TO_POINT = [512, 519, 0xfffe];
/** Loopback, link-local and multicast. */
const NOT_ROUTED = /^(127\.|169\.254\.|::1\/|fe[89ab].:|ff..:)/;

const hopsOf = (route: Route) => route.nextHops ?? [route];
export const isDefault = ({ destination, family }: Route): boolean => destination === ANYWHERE[family];
const isHosts = (route: Route): boolean => !isOwnRoute(route) && route.table !== LOCAL_TABLE;

function contains(network: string, address: string): boolean {
  const { family, prefixLength } = parseCidr(network);
  return (
    family === parseCidr(address).family && networkOf(`${address}/${prefixLength}`) === networkOf(network)
  );
}

/** The preferred one first. */
const defaultRoutes = (host: HostRouting, family: IpFamily): Route[] =>
  host.routes
    .filter(
      (route) => route.family === family && route.type === 'unicast' && isDefault(route) && isHosts(route),
    )
    .sort((a, b) => Number(b.table === MAIN_TABLE) - Number(a.table === MAIN_TABLE) || a.metric - b.metric);

export function isPreferredInterface({ family, oif }: Way, host: HostRouting): boolean {
  const [best] = defaultRoutes(host, family);
  return best?.table === MAIN_TABLE && hopsOf(best).some((hop) => hop.oif === oif);
}

/** The host's routes to the networks on this interface. */
export const neighboursOf = ({ family, oif }: Way, host: HostRouting): Route[] =>
  host.routes
    .filter((route) => route.family === family && route.oif === oif && route.type === 'unicast')
    .filter(
      (route) => (route.gateway ?? route.nextHops) === undefined && isHosts(route) && !isDefault(route),
    );

/** The host's routes to single networks through the gateway of this way. */
export const routesThrough = ({ family, oif, gateway }: Way, host: HostRouting): Route[] =>
  [...host.routes, ...(host.toPeers?.values() ?? [])]
    .flatMap((route) => (route?.family === family && route.type === 'unicast' ? [route] : []))
    .filter((route) => isHosts(route) && !isDefault(route))
    .filter((route) => hopsOf(route).some((hop) => hop.oif === oif && hop.gateway === gateway));

function wayOf(uplink: Uplink, link: Link, family: IpFamily, host: HostRouting): Way | 'address' | 'route' {
  const addresses = host.addresses
    .filter((one) => one.linkIndex === link.index && one.family === family)
    .filter(({ cidr, duplicate }) => !duplicate && !NOT_ROUTED.test(cidr))
    .sort((a, b) => rank(a) - rank(b));
  if (addresses.length === 0) return 'address';
  const declared = uplink.gateway && addressOf(canonicalCidr(uplink.gateway));
  if (declared !== undefined && parseCidr(declared).family !== family) return 'address';
  const onLink = defaultRoutes(host, family).flatMap((route) =>
    hopsOf(route).flatMap(({ oif, gateway }) => (oif === link.index ? [{ route, gateway }] : [])),
  );
  const hop = onLink.find(({ gateway }) => declared === undefined || gateway === declared);
  if ((hop ?? declared) === undefined && !POINT_TO_POINT.includes(link.hardwareType ?? 0)) return 'route';
  const options = optionsOf(hop?.route);
  const beside = addresses.filter(({ cidr }) => declared !== undefined && contains(cidr, declared));
  const isSource = ({ cidr }: Address) => Number(addressOf(cidr) === options.source);
  return {
    family,
    oif: link.index,
    gateway: declared ?? hop?.gateway,
    options,
    addresses: (beside.length > 0 ? beside : addresses).sort((a, b) => isSource(b) - isSource(a)),
  };
}

/** A global address before a unique local one, and a lasting one before a temporary or deprecated one. */
const rank = ({ cidr, temporary, deprecated }: Address): number =>
  (deprecated ? 4 : 0) + (/^f[cd]..:/.test(cidr) ? 2 : 0) + (temporary ? 1 : 0);

export function findUplink(uplink: Uplink, host: HostRouting): FoundUplink {
  const { device } = uplink;
  const link = host.links.find(({ name }) => name === device);
  const failed = (code: UplinkFaultCode): FoundUplink => ({
    ...uplink,
    link,
    ways: [],
    fault: uplinkFault(code, device),
  });
  if (link === undefined) return failed('no_interface');
  if (!link.up) return failed('interface_down');
  if (link.noCarrier) return failed('no_carrier');
  const found = host.families.map((family) => wayOf(uplink, link, family, host));
  const ways = found.filter((way) => typeof way === 'object');
  if (ways.length > 0) return { ...uplink, link, ways, fault: null };
  return failed(found.includes('route') ? 'no_default_route' : 'no_address');
}

export const stateOf = ({ link: _, ways, ...uplink }: FoundUplink): UplinkState => ({
  ...uplink,
  addresses: ways.flatMap(({ addresses }) => addresses.slice(0, 1).map(({ cidr }) => addressOf(cidr))),
  routers: ways.flatMap(
    ({ gateway }) => gateway?.replace(/^fe[89ab].:.*/, (ip) => `${ip}%${uplink.device}`) ?? [],
  ),
});

/**
 * The routes to single networks that apply to a packet of the agent: those of each table that a rule without conditions leads to.
 * One for each destination, which the first rule and the lowest metric decide.
 */
export function specificRoutes({ routes, rules, families }: HostRouting): readonly Route[] {
  const best = new Map<string, Route>();
  for (const { family, table, inverted, fwmask, source, destination, iif } of rules) {
    const hasCondition = (fwmask ?? source ?? destination ?? iif) !== undefined;
    if (!families.includes(family) || hasCondition !== (inverted === true)) continue;
    for (const route of routes) {
      if (route.table !== table || route.family !== family || !isHosts(route)) continue;
      if (isDefault(route) || route.type === 'throw' || NOT_ROUTED.test(route.destination)) continue;
      const rival = best.get(route.destination);
      if (rival === undefined || (rival.table === table && route.metric < rival.metric))
        best.set(route.destination, route);
    }
  }
  return [...best.values()];
}

/** Whether the route leads through a declared uplink: to its gateway, or to a neighbour on an interface that is just one uplink. */
export function isThroughUplink(route: Route, uplinks: readonly FoundUplink[]): boolean {
  if (route.type !== 'unicast') return false;
  return hopsOf(route).some(({ oif, gateway }) => {
    const there = uplinks.filter(({ link }) => link !== undefined && link.index === oif);
    if (gateway === undefined)
      return (
        there.length > 0 &&
        there.filter(({ ways }) => ways.some((way) => way.family === route.family)).length < 2
      );
    return there.some(({ ways }) => ways.length === 0 || ways.some((way) => way.gateway === gateway));
  });
}
