/**
 * The routing table and rules of each uplink. Pure.
 *
 * A table has the number of its uplink's mark. It ends in `unreachable`, so a marked packet never takes another uplink. Networks that
 * the host reaches without an uplink are `throw` routes, which hand the packet back to the host's own rules.
 */

import { markOf, uplinkMark } from '../../../projections/desired/marks.ts';
import { PRIVATE } from '../../../projections/desired/site-networks.ts';
import type { IpFamily, RouteRequest, RuleRequest } from '../../kernel/contract.ts';
import { canonicalCidr, networkOf, parseCidr } from '../../kernel/rt/cidr.ts';
import { MARK } from '../../rules/state.ts';
import { addressOf } from '../network/addresses.ts';
import type { SourceRouting } from '../network/source-routing.ts';
import { ANYWHERE, hasSameOptions, optionsOf } from '../policy-routes.ts';
import { advanceOf, PRIORITIES } from '../policy-rules.ts';
import type { OwnUplinks } from './contract.ts';
import {
  type FoundUplink,
  type HostRouting,
  isDefault,
  isPreferredInterface,
  isThroughUplink,
  neighboursOf,
  routesThrough,
  specificRoutes,
  type Way,
} from './survey.ts';

/** Higher than the metric that the kernel gives a route of either family. */
const LAST_METRIC = 4_096;
/** Just before the main table, so that the host's own rules come first. */
const REVERSE_PATH_PRIORITY = 32_765;

/**
 * Every rule here has the kind `tunnel`, in bits that its mask ignores, as those of 1.7 have. No other kind uses an uplink's number.
 */
const ANY_MARK = { fwmark: MARK.tunnel, fwmask: 0 } as const;
const ownMark = (mark: number, numberMask: number = MARK.numberMask) => ({
  fwmark: markOf(MARK.tunnel, mark & MARK.numberMask),
  fwmask: markOf(MARK.kindMask & ~(MARK.own ^ MARK.tunnel), numberMask),
});

export interface Answering {
  readonly apiPort: number;
  /** Interfaces with `rp_filter=1`. */
  readonly strict: ReadonlySet<string>;
}

type Networks = OwnUplinks['networks'];

/**
 * A route through an uplink only matters inside a network that is reached without one. On a host with too many routes the result
 * is exact only for peers and neighbours. Other private addresses are left to the host's routing.
 */
export function networksOf(uplinks: readonly FoundUplink[], host: HostRouting): Networks {
  const takesUplink = new Map<string, boolean>(host.toPeers && PRIVATE.map((cidr) => [cidr, false]));
  for (const route of specificRoutes(host))
    takesUplink.set(route.destination, isThroughUplink(route, uplinks));
  for (const [ip, route] of host.toPeers ?? [])
    takesUplink.set(
      canonicalCidr(ip),
      route === undefined || isDefault(route) || isThroughUplink(route, uplinks),
    );
  const all = [...takesUplink].map(([cidr, byUplink]) => ({ cidr, byUplink }));
  const beside = new Set(all.flatMap(({ cidr, byUplink }) => (byUplink ? [] : [cidr])));
  const lengths = [...new Set([...beside].map((cidr) => parseCidr(cidr).prefixLength))];
  const isCovered = (cidr: string): boolean => {
    const { prefixLength } = parseCidr(cidr);
    return lengths.some(
      (length) => length < prefixLength && beside.has(networkOf(`${addressOf(cidr)}/${length}`)),
    );
  };
  return all.filter(({ cidr, byUplink }) => !byUplink || isCovered(cidr));
}

function routesOf(
  { number, ways }: FoundUplink,
  family: IpFamily,
  networks: Networks,
  host: HostRouting,
  /** The networks to which the host's routing leads through an uplink. */
  inForce: ReadonlySet<string>,
) {
  const base = { family, table: uplinkMark(number) };
  const way = ways.find((one) => one.family === family);
  const routes = new Map<string, RouteRequest>();
  const put = (route: RouteRequest) => routes.has(route.destination) || routes.set(route.destination, route);
  // First, because two uplinks often have the same private network, and because a gateway must be known before its use.
  if (way !== undefined) {
    for (const route of neighboursOf(way, host))
      put({ ...base, type: 'unicast', destination: route.destination, oif: way.oif, ...optionsOf(route) });
    // Only a route with other options than the default route needs a copy.
    for (const route of routesThrough(way, host))
      if (!hasSameOptions(route, way.options) && inForce.has(route.destination))
        put({
          ...base,
          type: 'unicast',
          destination: route.destination,
          ...hopOf({ ...way, options: optionsOf(route) }),
        });
  }
  for (const { cidr: destination, byUplink } of [...networks, { cidr: ANYWHERE[family], byUplink: true }]) {
    if (parseCidr(destination).family !== family) continue;
    if (!byUplink) put({ ...base, type: 'throw', destination });
    else if (way !== undefined) put({ ...base, type: 'unicast', destination, ...hopOf(way) });
    else if (destination !== ANYWHERE[family]) put({ ...base, type: 'unreachable', destination });
  }
  const last = { ...base, type: 'unreachable', destination: ANYWHERE[family], metric: LAST_METRIC } as const;
  return [last, ...routes.values()];
}

const hopOf = ({ oif, gateway, options }: Way) =>
  ({
    oif,
    ...options,
    ...(gateway !== undefined && { gateway, ...(!/^fe[89ab].:/.test(gateway) && { onLink: true as const }) }),
  }) as const;

function rulesOf(uplinks: readonly FoundUplink[], family: IpFamily, host: HostRouting, answering: Answering) {
  const priority = PRIORITIES.tunnel - advanceOf(host.rules.filter((rule) => rule.family === family));
  const rules: RuleRequest[] = [];
  const owned = new Set<string>();
  for (const { number, device, gateway, ways } of uplinks) {
    const table = uplinkMark(number);
    rules.push({ family, priority, table, ...ownMark(table) });
    const way = ways.find((one) => one.family === family);
    if (way === undefined) continue;
    // The filter compares only interfaces, so the host keeps its choice among the gateways of its preferred one.
    const passesFilter =
      family === 'ipv6' ||
      !answering.strict.has(device) ||
      (gateway !== undefined && isPreferredInterface(way, host));
    for (const { cidr } of way.addresses) {
      const from = { family, table, source: canonicalCidr(addressOf(cidr)), ...ANY_MARK };
      if (owned.has(from.source)) continue;
      owned.add(from.source);
      rules.push(
        { ...from, priority: priority + 1, ...ownMark(MARK.own, MARK.dialMask & MARK.numberMask) },
        { ...from, priority: priority + 1, sourcePort: answering.apiPort, iif: 'lo' },
      );
      // The filter looks up the way back without a mark. Other traffic from this address could not get answers on any other way.
      if (!passesFilter) rules.push({ ...from, priority: REVERSE_PATH_PRIORITY, iif: 'lo' });
    }
  }
  return rules;
}

export const uplinkRouting = (
  uplinks: readonly FoundUplink[],
  networks: Networks,
  host: HostRouting,
  answering: Answering,
): SourceRouting => {
  const inForce = new Set(
    [...specificRoutes(host), ...(host.toPeers?.values() ?? [])].flatMap((route) =>
      route !== undefined && isThroughUplink(route, uplinks) ? route.destination : [],
    ),
  );
  return {
    routes: host.families.flatMap((family) =>
      uplinks.flatMap((one) => routesOf(one, family, networks, host, inForce)),
    ),
    rules: host.families.flatMap((family) => rulesOf(uplinks, family, host, answering)),
  };
};
