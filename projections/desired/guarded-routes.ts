/** The routes of services, as the guard reads them. Pure. */
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { choiceOf, choiceText, isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { networksReached } from '../sites/table.ts';
import type { RouteView, ServiceView, Views } from '../views.ts';
import type { GuardedServers } from './contract.ts';

/** Each change of a route reads them all. A service with more counts as one with a route for every address. */
export const MAX_ROUTES = 256;
export const EVERYWHERE = ['0.0.0.0/0', '::/0'] as Cidr[];
/** A route to all sites leaves out only the entry's own. So the hub and two branches reach all that any entry does. */
const MAX_SITES_PER_ROUTE = 3;

export type Route = Partial<RouteView>;

/** A route without sides stands for all traffic. */
export const routesOf = ({ routes }: Views, { id, requires_interface }: ServiceView): readonly Route[] =>
  routes.countOf(id) > MAX_ROUTES ? [{}] : [...routes.ofService(id), ...(requires_interface ? [{}] : [])];

/** Undefined if the route takes any source. */
export function sourcesOf(views: Views, { source_site_id, source_cidr }: Route): readonly Cidr[] | undefined {
  if (source_site_id != null) return views.sites().get(source_site_id)?.networks ?? [];
  return source_cidr ? [source_cidr] : undefined;
}

export function destinationsOf(views: Views, route: Route, entry: PeerId): readonly Cidr[] {
  const { dest_site_id, dest_cidr, source_cidr } = route;
  if (dest_site_id != null) return networksReached(views.sites(), dest_site_id, entry);
  if (dest_cidr) return [dest_cidr];
  return EVERYWHERE.filter((cidr) => !source_cidr || cidr.includes(':') === source_cidr.includes(':'));
}

/** The addresses that lie in both lists. */
export const commonParts = (some: readonly Cidr[], others: readonly Cidr[]): readonly Cidr[] =>
  some.flatMap((one) =>
    others.flatMap((other) => (isWithin(other, one) ? other : isWithin(one, other) ? one : [])),
  );

/** Without duplicates, and in an order that digests can compare. */
export const sortedBy = <One>(all: readonly One[], keyOf: (one: One) => string): readonly One[] =>
  [...new Map(all.map((one) => [keyOf(one), one]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, one]) => one);

/** The destinations of these services' routes. */
export function serversOf(views: Views, services: readonly ServiceView[]): readonly GuardedServers[] {
  const siteOf = (entry: PeerId) => views.peers.get(entry)?.site_id;
  const equalRoutes = Map.groupBy(
    services.flatMap((one) => routesOf(views, one).map((route) => ({ route, entry: one.source_peer_id }))),
    ({ route }) =>
      `${route.dest_site_id ?? route.dest_cidr ?? route.source_cidr?.includes(':')} ${choiceText(route)}`,
  );
  const servers = [...equalRoutes.values()]
    .flatMap((all) =>
      [...Map.groupBy(all, ({ entry }) => siteOf(entry)).values()].slice(0, MAX_SITES_PER_ROUTE),
    )
    .flatMap(([first]) => first ?? [])
    .flatMap(({ route, entry }) =>
      destinationsOf(views, route, entry).map((cidr) => ({ cidr, ...choiceOf(route) })),
    );
  return sortedBy(servers, (one) => `${one.cidr} ${choiceText(one)}`);
}
