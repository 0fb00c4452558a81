/**
 * The traffic of routes that name sites. Such a route stands for one match for each network of the site. A match is the route's own
 * row, key and number included, with both sides as addresses. Every reader of a route's traffic reads its matches. Pure.
 */
import type { Cidr, PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { type AnyChoice, fullChoice } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES, namesSites, type RouteSites } from '../../src/vocabulary/sites.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { Prefixes } from '../desired/contract.ts';
import { matchesTraffic } from '../desired/precedence.ts';
import type { PeerView, RouteView, SitesView, Views } from '../views.ts';
import { exceptedNetworks, isForInternet } from './internet.ts';

type Route = Prefixes & RouteSites & AnyChoice;

/** The networks that a destination site stands for. The entry's own networks stay local, even if another site claims them too. */
export function networksReached(sites: SitesView, named: string, entry: PeerId | undefined): readonly Cidr[] {
  const own = entry && sites.all.find(({ gateways }) => gateways.includes(entry));
  const reached = new Set(
    named === ALL_SITES ? sites.all.flatMap(({ networks }) => networks) : sites.get(named)?.networks,
  );
  return [...reached].filter((cidr) => !own?.networks.includes(cidr));
}

/** Its matches change with the sites. */
export const followsSites = (route: Route): boolean => namesSites(route) || isForInternet(route);

type State = Partial<Pick<Views, 'sites'>> & {
  readonly peers?: { get(id: PeerId): Partial<Pick<PeerView, 'agent_version'>> | undefined };
};

/** In a past state, a gateway before 1.11 sent the sites' traffic by its route for the internet. */
export const exceptsSites = (version: string | undefined): boolean =>
  version === undefined || !isOlder(version, '1.11.0');

function sparesSites({ peers }: State, sites: SitesView, entry: PeerId | undefined): boolean {
  if (entry === undefined || sites.layout === undefined) return false;
  const isGateway = sites.all.some(({ gateways }) => gateways.includes(entry));
  return isGateway && exceptsSites(peers?.get(entry)?.agent_version);
}

function expand<Row extends Route>(
  given: Row,
  sites: SitesView,
  entry: PeerId | undefined,
  spares: boolean,
): readonly Row[] {
  const others = spares && isForInternet(given) ? networksReached(sites, ALL_SITES, entry) : [];
  const excepted = given.dest_cidr === null ? [] : exceptedNetworks(others, given.dest_cidr);
  const except_cidrs = [...new Set([...(given.except_cidrs ?? []), ...excepted])];
  const route = excepted.length === 0 ? given : { ...given, ...fullChoice({ ...given, except_cidrs }) };
  if (!namesSites(route)) return [route];
  const { source_site_id: from, dest_site_id: to } = route;
  const sources = from == null ? [route.source_cidr] : (sites.get(from)?.networks ?? []);
  const destinations = to == null ? [route.dest_cidr] : networksReached(sites, to, entry);
  return sources
    .flatMap((source_cidr) => destinations.map((dest_cidr) => ({ ...route, source_cidr, dest_cidr })))
    .filter(matchesTraffic);
}

/** Null for a list that does not follow the sites. */
const expanded = new WeakMap<
  readonly Route[],
  { readonly sites: SitesView; readonly terms: string; readonly matches: readonly Route[] } | null
>();

/** The same array until the routes or the sites change. */
export function matchesAmong<Row extends Route>(
  routes: readonly Row[],
  state: State,
  entry: PeerId | undefined,
): readonly Row[] {
  if (!expanded.has(routes) && !routes.some(followsSites)) expanded.set(routes, null);
  const known = expanded.get(routes);
  if (known === null || state.sites === undefined) return routes;
  const sites = state.sites();
  const spares = routes.some(isForInternet) && sparesSites(state, sites, entry);
  const terms = `${entry} ${spares}`;
  if (known?.sites === sites && known.terms === terms) return known.matches as readonly Row[];
  const matches = routes.flatMap((route) =>
    followsSites(route) ? expand(route, sites, entry, spares) : route,
  );
  expanded.set(routes, { sites, terms, matches });
  return matches;
}

export function matchesOf(views: Views, id: ServiceId): readonly RouteView[] {
  return matchesAmong(views.routes.ofService(id), views, views.services.get(id)?.source_peer_id);
}

export function matchesOfRoute(views: Views, route: RouteView): readonly RouteView[] {
  return matchesAmong([route], views, views.services.get(route.service_id)?.source_peer_id);
}
