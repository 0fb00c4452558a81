/**
 * The traffic of routes that name sites. Such a route stands for one match for each network of the site. A match is the route's own
 * row, key and number included, with both sides as addresses. Every reader of a route's traffic reads its matches. Pure.
 */
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import { type AnyChoice, fullChoice } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES, namesSites, type RouteSites } from '../../src/vocabulary/sites.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { Prefixes } from '../desired/contract.ts';
import { matchesTraffic } from '../desired/precedence.ts';
import type { PeerView, RouteView, SitesView, Views } from '../views.ts';
import { exceptedNetworks, isForInternet } from './stored-exceptions.ts';
import { isConnected, isRankedBySites, networksReached, tableOf } from './table.ts';

type Route = Prefixes & RouteSites & AnyChoice;

/** Its matches change with the sites. */
export const followsSites = (route: Route): boolean => namesSites(route) || isForInternet(route);

type State = Partial<Pick<Views, 'sites'>> & {
  readonly peers?: { get(id: PeerId): Partial<Pick<PeerView, 'agent_version'>> | undefined };
};

/** In a past state, a gateway before 1.11 sent the sites' traffic by its route for the internet. */
export const exceptsSites = (version: string | undefined): boolean =>
  version === undefined || !isOlder(version, '1.11.0');

const sparesSites = ({ peers }: State, sites: SitesView, entry: PeerId | undefined): boolean =>
  !sites.hasTable && isConnected(sites, entry) && exceptsSites(entry && peers?.get(entry)?.agent_version);

export const siteLengthOf = (sites: SitesView, entry: PeerId | undefined, { dest_cidr }: Prefixes) =>
  dest_cidr !== null && isRankedBySites(sites, entry) ? tableOf(sites).lengthAround(dest_cidr) : undefined;

/** The match with its place in the table of sites. */
export function ranked<Row extends Prefixes>(sites: SitesView, entry: PeerId | undefined, match: Row): Row {
  const site_length = siteLengthOf(sites, entry, match);
  return site_length === undefined ? match : { ...match, site_length };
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

/** The matches of one route without their ranks. Nothing keeps them, because all branches together have the square of the sites. */
export function unrankedMatches(views: Views, route: RouteView): readonly RouteView[] {
  if (!followsSites(route)) return [route];
  const [sites, entry] = [views.sites(), views.services.get(route.service_id)?.source_peer_id];
  return expand(route, sites, entry, sparesSites(views, sites, entry));
}

const expanded = new WeakMap<
  readonly Route[],
  { readonly sites: SitesView; readonly terms: string; readonly matches: readonly Route[] }
>();

/** The same array until the routes or the sites change. */
export function matchesAmong<Row extends Route>(
  routes: readonly Row[],
  state: State,
  entry: PeerId | undefined,
): readonly Row[] {
  const sites = state.sites?.();
  if (sites === undefined) return routes;
  const spares = sparesSites(state, sites, entry);
  const terms = `${entry} ${spares}`;
  const known = expanded.get(routes);
  if (known?.sites === sites && known.terms === terms) return known.matches as readonly Row[];
  const all = routes.some(followsSites)
    ? routes.flatMap((route) => (followsSites(route) ? expand(route, sites, entry, spares) : route))
    : routes;
  const matches = isRankedBySites(sites, entry) ? all.map((match) => ranked(sites, entry, match)) : all;
  expanded.set(routes, { sites, terms, matches });
  return matches;
}

export function matchesOf(views: Views, id: ServiceId): readonly RouteView[] {
  return matchesAmong(views.routes.ofService(id), views, views.services.get(id)?.source_peer_id);
}

export function matchesOfRoute(views: Views, route: RouteView): readonly RouteView[] {
  return matchesAmong([route], views, views.services.get(route.service_id)?.source_peer_id);
}
