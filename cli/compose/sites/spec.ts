/** Presents the sites of cluster.yaml to the agent's rules in projections/sites, so that a plan can name the connections of peers that have yet to join. Pure. */

import {
  connectionName,
  connectionPriority,
  connectionSettings,
  farName,
  INTERNET_DESTINATIONS,
  isInternetRoute,
} from '../../../projections/sites/connections.ts';
import { layoutAmong, linkedWith } from '../../../projections/sites/layout.ts';
import { matchesAmong } from '../../../projections/sites/matches.ts';
import { overlapsAmong, ownedNetworks } from '../../../projections/sites/ownership.ts';
import { connectionsAmong, isToInternet, relaysOf } from '../../../projections/sites/table.ts';
import { sitesView } from '../../../projections/sites/view.ts';
import type { Connection, SiteLayout, SitesView } from '../../../projections/views.ts';
import type { Cidr, PeerId, SiteId } from '../../../src/vocabulary/brand.ts';
import { isNarrowed } from '../../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES, INTERNET } from '../../../src/vocabulary/sites.ts';
import { hasSite, type Sides } from '../../text/route-sides.ts';
import { type PeerSpec, type RouteSpec, type ServiceSpec, type SiteSpec, settingsFrom } from '../spec.ts';

type Place = Pick<SiteSpec, 'name'> &
  Partial<Pick<SiteSpec, 'hub' | 'branches_reach' | 'standby_hub' | 'links'>>;

/** Names stand for the ids of sites. */
export function layoutOf(sites: readonly Place[]): SiteLayout | undefined {
  const hub = sites.find((site) => site.hub);
  const stated = hub && {
    hub_id: hub.name,
    branches_reach: hub.branches_reach ?? 'all',
    standby_hub_id: sites.find((site) => site.standby_hub)?.name,
    links: sites.flatMap(({ name, links = [] }) => links.map((other) => [name, other])),
  };
  const names = new Set(sites.map(({ name }) => name));
  return layoutAmong(stated as SiteLayout | undefined, (name) => names.has(name));
}

/** Names stand for the ids of sites and peers. */
export function viewOf(sites: readonly SiteSpec[]): SitesView {
  const all = sites.map(
    ({ name, shared_address, gateways, networks, internet_through, mapped_networks }) => ({
      ...(mapped_networks?.length && { mapped_networks }),
      ...(internet_through && { internet_through }),
      ...(gateways.length === 0 && { declared_networks: networks }),
      id: name as SiteId,
      name,
      shared_address,
      gateways: gateways as readonly PeerId[],
      networks: networks as readonly Cidr[],
    }),
  );
  return sitesView(all, { layout: layoutOf(sites), hasTable: true }, []);
}

/** The part of the layout that a site holds. */
export const placeIn = (
  layout: SiteLayout | null | undefined,
  id: string,
  nameOf: (id: string) => string | undefined = (name) => name,
) => ({
  hub: layout?.hub_id === id,
  branches_reach: layout?.hub_id === id ? layout.branches_reach : null,
  direct_paths: layout?.hub_id === id ? (layout.direct_paths ?? ('off' as const)) : null,
  standby_hub: layout?.standby_hub_id === id,
  links: linkedWith(layout, id).flatMap((other) => nameOf(other) ?? []),
});

/** Each route once for each pair of networks that it stands for. */
export function matchesIn<Route extends RouteSpec>(
  sites: SitesView,
  entry: string,
  routes: readonly Route[],
): readonly Route[] {
  const rows = routes.map((route) =>
    hasSite(route) ? { ...route, source_site_id: route.source_site, dest_site_id: route.dest_site } : route,
  );
  return matchesAmong(rows, { sites: () => sites }, entry as PeerId);
}

export const sitesNamedBy = ({ source_site, dest_site }: Sides): readonly string[] =>
  [source_site ?? [], dest_site === ALL_SITES ? [] : (dest_site ?? [])].flat();

export function withSitesRenamed<Route extends Sides>(
  routes: readonly Route[],
  renamed: ReadonlyMap<string, string> | undefined,
): readonly Route[] {
  if (!renamed?.size) return routes;
  return routes.map((route) => ({
    ...route,
    ...(route.source_site && { source_site: renamed.get(route.source_site) ?? route.source_site }),
    ...(route.dest_site && { dest_site: renamed.get(route.dest_site) ?? route.dest_site }),
  }));
}

export interface Link extends Connection {
  /** The gateways of the far site. */
  readonly exits: readonly string[];
  /** Those of the hubs that pass its traffic on. */
  readonly relays: readonly string[];
}

export function linksOf(sites: readonly SiteSpec[]): readonly Link[] {
  const view = viewOf(sites);
  return connectionsAmong(view).map((link) => ({
    ...link,
    exits: view.get(link.to)?.gateways ?? [],
    relays: relaysOf(view, link),
  }));
}

export const linkRoute = ({
  dest_site_id = '',
  is_direct = false,
}: {
  readonly dest_site_id?: string;
  readonly is_direct?: boolean;
}): RouteSpec => ({
  priority: connectionPriority({ is_direct }),
  source_cidr: null,
  dest_cidr: null,
  dest_site: dest_site_id,
});

export const linkRoutes = (link: Link): readonly RouteSpec[] =>
  isToInternet(link)
    ? INTERNET_DESTINATIONS.map((dest_cidr) => ({
        priority: connectionPriority(link),
        source_cidr: null,
        dest_cidr,
      }))
    : [linkRoute(link)];

export const linkName = (link: Link): string =>
  connectionName(link.entry, farName(link, { nameOf: (name) => name }));

export const isLinkRoute = (route: RouteSpec, destination: string): boolean =>
  destination === INTERNET
    ? isInternetRoute(route)
    : route.dest_site === destination &&
      (route.source_cidr ?? route.source_site) == null &&
      !isNarrowed(route);

type Ends = Pick<ServiceSpec, 'source_peer' | 'target_peer'>;

export const hasEndsOf = (link: Link, service: Ends): boolean =>
  service.source_peer === link.entry && link.exits.includes(service.target_peer);

export const servesLink = (link: Link, service: Ends & Pick<ServiceSpec, 'routes' | 'narrowed'>): boolean =>
  hasEndsOf(link, service) &&
  (service.narrowed
    ? !isToInternet(link)
    : service.routes.some((route) => isLinkRoute(route, link.dest_site_id)));

export function withNarrowing<Service extends ServiceSpec>(
  service: Service,
  far: string | undefined,
): Service {
  const isWhole = far === undefined || service.routes.some((route) => isLinkRoute(route, far));
  return isWhole || service.routes.length === 0 ? service : { ...service, narrowed: true };
}

/** The settings of a link where the file gives none. */
export const linkDefaults = (link: Link, target_peer = link.exits[0] ?? '') => ({
  ...connectionSettings(link),
  target_peer,
  fallback_peers: [...link.exits, ...link.relays].filter((exit) => exit !== target_peer),
});

/** The service that the agent would create. */
export const linkService = (link: Link): ServiceSpec => ({
  ...settingsFrom(() => undefined),
  ...linkDefaults(link),
  name: linkName(link),
  source_peer: link.entry,
  routes: linkRoutes(link),
});

/** The overlaps that need `covers`, each with the site that should have the key. */
export function overlapsOf(sites: readonly SiteSpec[], peers: readonly PeerSpec[]) {
  const gateways = new Set(sites.flatMap((site) => site.gateways));
  const owners = [
    ...sites.map(({ name, networks }) => ({
      id: `site ${name}`,
      name,
      networks,
      isSite: true,
      gateways: [],
    })),
    ...peers
      .filter(({ name }) => !gateways.has(name))
      .map(({ name, client_networks: networks = [] }) => ({
        id: `peer ${name}`,
        name,
        networks,
        isSite: false,
        gateways: [],
      })),
  ];
  return overlapsAmong(ownedNetworks(owners))
    .map(({ outer, inner }) =>
      outer.owner.isSite ? { own: outer, other: inner } : { own: inner, other: outer },
    )
    .filter(({ own }) => own.owner.isSite);
}
