import type { IpFamily, Route, RouteOptions, RouteRequest } from '../kernel/contract.ts';
import { mtuOf } from '../kernel/rt/decode.ts';

export const ANYWHERE: Readonly<Record<IpFamily, string>> = { ipv4: '0.0.0.0/0', ipv6: '::/0' };

/** The options that a copy of the route needs to behave like it. */
export const optionsOf = ({ source, metrics }: RouteOptions = {}): RouteOptions => ({
  ...(source !== undefined && { source }),
  ...(metrics !== undefined && { metrics }),
});

export const hasSameOptions = (a: RouteOptions = {}, b: RouteOptions = {}): boolean =>
  a.source === b.source && a.metrics === b.metrics;

/** As `ip route` words them, after a space. */
export function describeOptions({ source, metrics }: RouteOptions): string {
  const mtu = metrics === undefined ? undefined : mtuOf(metrics);
  const tuning = mtu !== undefined ? ` mtu ${mtu}` : metrics === undefined ? '' : ' with metrics';
  return `${source === undefined ? '' : ` src ${source}`}${tuning}`;
}

/** Asks for what is there, to have it deleted. */
export function toRouteRequest(route: Route, type: RouteRequest['type'] = 'unicast'): RouteRequest {
  const { family, table, destination, gateway, oif, metric, protocol } = route;
  return {
    family,
    table,
    type,
    destination,
    protocol,
    ...(gateway === undefined ? {} : { gateway }),
    ...(oif === undefined ? {} : { oif }),
    ...(metric === 0 ? {} : { metric }),
    ...optionsOf(route),
  };
}

/** The metric that the kernel gives a route without one (IP6_RT_PRIO_USER). */
const DEFAULT_METRIC = { ipv4: 0, ipv6: 1_024 } as const;
const placeOf = ({ family, table, destination, metric }: RouteRequest): string =>
  `${table} ${destination} ${metric ?? DEFAULT_METRIC[family]}`;

/** The old routes that are still there after `addRoute` of the new ones, which takes the first in each place. */
export function notReplaced(old: readonly RouteRequest[], added: readonly RouteRequest[]): RouteRequest[] {
  const places = new Set(added.map(placeOf));
  return old.filter((route) => !places.delete(placeOf(route)));
}
