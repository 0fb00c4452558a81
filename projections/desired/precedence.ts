import type { RouteKey } from '../../src/vocabulary/brand.ts';
import { type Family, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { isNarrowed, LINK_LOCAL } from '../../src/vocabulary/net/route-choice.ts';
import { namesSites, type RouteSites } from '../../src/vocabulary/sites.ts';
import type { Prefixes } from './local-networks.ts';

/**
 * Whether a route matches anything at all. Two operators who change one route at once may leave it without a prefix, or with one of
 * each family, and then it rests until somebody corrects it. A side that names a site matches only through sites/matches.ts.
 */
export const matchesTraffic = ({
  source_cidr: source,
  dest_cidr: dest,
  source_site_id,
  dest_site_id,
}: RouteSites & {
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
}): boolean =>
  source === null || dest === null
    ? source !== dest && (source === null ? source_site_id : dest_site_id) == null
    : source.includes(':') === dest.includes(':');

/** Routes with this length of the destination are too wide to name a link-local address, and take no traffic to one. */
export const skipsLinkLocal = ({
  family,
  dest_length,
}: {
  readonly family: Family;
  readonly dest_length: number | null;
}): boolean => (dest_length ?? 0) < prefixLength(LINK_LOCAL[family]);

/** What decides between routes that match the same packet. Lengths are of the prefix; null is a side that is not looked at. */
export interface Ranked {
  readonly source_length: number | null;
  readonly dest_length: number | null;
  readonly narrowed?: true | undefined;
  /** At a gateway: of the narrowest network of a site that contains the destination. */
  readonly site_length?: number | undefined;
  readonly priority: number;
  readonly created_hlc: string;
  readonly key: RouteKey;
}

type Route = Prefixes & RouteSites & Pick<Ranked, 'site_length' | 'priority' | 'created_hlc' | 'key'>;

export const rankOf = (route: Route): Ranked => ({
  source_length: route.source_cidr === null ? null : prefixLength(route.source_cidr),
  dest_length: route.dest_cidr === null ? null : prefixLength(route.dest_cidr),
  narrowed: isNarrowed(route) || undefined,
  site_length: route.site_length,
  priority: route.priority,
  created_hlc: route.created_hlc,
  key: route.key,
});

/** Tells apart the matches of one route, which share its key. */
export const matchKey = (route: Prefixes & RouteSites & Pick<Ranked, 'key'>): string =>
  namesSites(route) ? `${route.key} ${route.source_cidr} ${route.dest_cidr}` : route.key;

/** The kernel holds only the first route of each slot: one plain route for each pair of prefixes, and every narrowed route. */
export function slotOf(route: Route): string {
  if (isNarrowed(route)) return matchKey(route);
  return route.source_cidr === null ? (route.dest_cidr ?? '') : `${route.source_cidr} ${route.dest_cidr}`;
}

/** Source and destination before source only before destination only. */
const kind = (route: Pick<Ranked, 'source_length' | 'dest_length'>): number =>
  route.source_length === null ? 2 : route.dest_length === null ? 1 : 0;

type Class = Pick<Ranked, 'source_length' | 'dest_length' | 'narrowed' | 'site_length'>;

/**
 * Order of evaluation of classes. The routes within a site's network come first, and the site's own row is the last of those. So no
 * wider route takes the traffic to a site. Then by kind, the longer source prefix, the longer destination prefix, and narrowed routes.
 */
export const compareClasses = (a: Class, b: Class): number =>
  (b.site_length ?? -1) - (a.site_length ?? -1) ||
  kind(a) - kind(b) ||
  (b.source_length ?? 0) - (a.source_length ?? 0) ||
  (b.dest_length ?? 0) - (a.dest_length ?? 0) ||
  Number(b.narrowed === true) - Number(a.narrowed === true);

/** Between routes that name the same prefixes: the higher priority, then the older. */
export const compareEqualPrefixes = (
  a: Pick<Ranked, 'priority' | 'created_hlc' | 'key'>,
  b: Pick<Ranked, 'priority' | 'created_hlc' | 'key'>,
): number =>
  b.priority - a.priority || compareText(a.created_hlc, b.created_hlc) || compareText(a.key, b.key);

/**
 * The whole definition of precedence (SPEC section 10): of the routes that match a packet, the least by this order carries it.
 * Two routes of equal lengths that match one packet name the same prefixes, so priority and age only ever decide between those.
 */
export const compareRoutes = (a: Ranked, b: Ranked): number =>
  compareClasses(a, b) || compareEqualPrefixes(a, b);

const compareText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
