/**
 * The traffic of routes that name sites. Such a route stands for one match for each network of the site. A match is the route's own
 * row, key and number included, with both sides as addresses. Every reader of a route's traffic reads its matches. Pure.
 */
import type { Cidr, PeerId, ServiceId } from '../../events/brand.ts';
import { ALL_SITES, namesSites, type RouteSites } from '../../events/sites.ts';
import type { Prefixes } from '../desired/contract.ts';
import { matchesTraffic } from '../desired/precedence.ts';
import type { RouteView, SitesView, Views } from '../views.ts';

type Route = Prefixes & RouteSites;

/** The networks that a destination site stands for. The entry's own networks stay local, even if another site claims them too. */
export function networksReached(sites: SitesView, named: string, entry: PeerId | undefined): readonly Cidr[] {
  const own = entry && sites.all.find(({ gateways }) => gateways.includes(entry));
  const reached = new Set(
    named === ALL_SITES ? sites.all.flatMap(({ networks }) => networks) : sites.get(named)?.networks,
  );
  return [...reached].filter((cidr) => !own?.networks.includes(cidr));
}

function expand<Row extends Route>(route: Row, sites: SitesView, entry: PeerId | undefined): readonly Row[] {
  if (!namesSites(route)) return [route];
  const { source_site_id: from, dest_site_id: to } = route;
  const sources = from == null ? [route.source_cidr] : (sites.get(from)?.networks ?? []);
  const destinations = to == null ? [route.dest_cidr] : networksReached(sites, to, entry);
  return sources
    .flatMap((source_cidr) => destinations.map((dest_cidr) => ({ ...route, source_cidr, dest_cidr })))
    .filter(matchesTraffic);
}

/** Null for a list without sites. */
const expanded = new WeakMap<
  readonly Route[],
  { readonly sites: SitesView; readonly entry: PeerId | undefined; readonly matches: readonly Route[] } | null
>();

/** The same array until the routes or the sites change. */
export function matchesAmong<Row extends Route>(
  routes: readonly Row[],
  state: Partial<Pick<Views, 'sites'>>,
  entry: PeerId | undefined,
): readonly Row[] {
  if (!expanded.has(routes) && !routes.some(namesSites)) expanded.set(routes, null);
  const known = expanded.get(routes);
  if (known === null || state.sites === undefined) return routes;
  const sites = state.sites();
  if (known?.sites === sites && known.entry === entry) return known.matches as readonly Row[];
  const matches = routes.flatMap((route) => expand(route, sites, entry));
  expanded.set(routes, { sites, entry, matches });
  return matches;
}

export function matchesOf(views: Views, id: ServiceId): readonly RouteView[] {
  return matchesAmong(views.routes.ofService(id), views, views.services.get(id)?.source_peer_id);
}

export function matchesOfRoute(views: Views, route: RouteView): readonly RouteView[] {
  if (!namesSites(route)) return [route];
  return expand(route, views.sites(), views.services.get(route.service_id)?.source_peer_id);
}
