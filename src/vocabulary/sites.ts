/** The words that events, the API and the command line share about sites. */

/** As the destination of a route: every other site. */
export const ALL_SITES = 'all';

/** As the destination of a connection: every address that no other route takes. A site may be named `internet`. */
export const INTERNET = '(internet)';

/** `all`: branches reach each other through the hub. `hub`: an access rule denies that. */
export type BranchReach = 'all' | 'hub';

/** Stands in place of a service's name where a host blocks a network that it has protected. */
export const BLOCKED_NAME = 'the network is blocked while no gateway connects it';

/** The ID of that service if no event lists the block, and only its host remembers it. */
export const PROTECTED_ID = 'protected';

export const RELEASE_TYPES: readonly string[] = ['site.networks_released', 'network.released'];

export const MAX_GATEWAYS = 2;

/** A side of a route has a site or a network, never both. */
export interface RouteSites {
  readonly source_site_id?: string | null | undefined;
  readonly dest_site_id?: string | null | undefined;
}

export const namesSites = ({ source_site_id, dest_site_id }: RouteSites): boolean =>
  source_site_id != null || dest_site_id != null;

/** The fields to spread into the row of a route. */
export const sitesOfRoute = ({ source_site_id, dest_site_id }: RouteSites) => ({
  ...(source_site_id != null && { source_site_id }),
  ...(dest_site_id != null && { dest_site_id }),
});

/** `site paris`, or `all sites`. Undefined for a side of a route that names none. */
export function siteText(
  site: string | null | undefined,
  nameOf?: (id: string) => string | undefined,
): string | undefined {
  if (site == null) return undefined;
  return site === ALL_SITES ? 'all sites' : `site ${nameOf?.(site) ?? site}`;
}

/** Their entity is `sites`. */
export const LAYOUT_TYPES = [
  'site.layout_set',
  'site.standby_hub_set',
  'site.direct_paths_set',
  'site.link_set',
];

/** The types of events that can change the networks to which a route with a site leads. */
export const SITE_TYPES = [
  'site.created',
  'site.deleted',
  'site.services_retired',
  'site.settings_set',
  ...LAYOUT_TYPES,
  'site.networks_declared',
  'site.networks_blocked',
  'site.networks_released',
  'peer.site_set',
  'peer.client_networks_set',
];

/** A network that the cluster or its hub already uses. */
export interface UsedNetwork {
  readonly cidr: string;
  readonly owner: string;
  /**
   * Set if a full member can give a branch addresses in it. `route`: the hub only routes it. `summary`: the hub has declared it, and is
   * not on it.
   */
  readonly kind?: 'route' | 'summary' | undefined;
}
