/**
 * The services that connect the sites: one from each gateway of a branch to the hub, and one from each gateway of the hub to each
 * branch. They are ordinary services. Their route to the whole far side identifies them. Pure.
 */
import type { PeerId, SiteId } from '../../events/brand.ts';
import { type AnyChoice, isNarrowed, isWithin } from '../../events/net/route-choice.ts';
import { ALL_SITES } from '../../events/sites.ts';
import type { RouteView, ServiceView, SitesView, Views } from '../views.ts';

export const SITE_SERVICE_SETTINGS = {
  transport_type: 'auto',
  keep_source: true,
  on_failure: 'reject',
} as const;
/** The lowest, so that an operator's route to the same network wins. */
export const SITE_ROUTE_PRIORITY = 0;

export interface SiteLink {
  readonly entry: PeerId;
  readonly from: SiteId;
  readonly to: SiteId;
  /** The destination of its route. */
  readonly dest_site_id: string;
}

export interface LinkService extends SiteLink {
  readonly service: ServiceView;
  readonly route: RouteView;
}

export const linkKey = ({ entry, to, dest_site_id }: SiteLink): string => `${entry} ${to} ${dest_site_id}`;

const MAX_NAME_PART = 31;

export const linkName = (entry = '', site = ''): string =>
  [entry, site].map((part) => [...part].slice(0, MAX_NAME_PART).join('')).join('-');

/** Whether an existing service between the right gateways can become their link. */
export const isAdoptable = ({
  keep_source = false,
  traffic_class = 'normal',
}: Pick<ServiceView, 'keep_source' | 'traffic_class'>): boolean => keep_source && traffic_class === 'normal';

/** Whether a link's route to these networks replaces this address route. */
export const isCopyOf = (
  networks: readonly string[],
  route: AnyChoice & Pick<RouteView, 'dest_cidr'>,
): boolean =>
  !isNarrowed(route) && networks.some((cidr) => route.dest_cidr !== null && isWithin(route.dest_cidr, cidr));

export function wantedLinks(sites: SitesView): readonly SiteLink[] {
  const hub = sites.get(sites.layout?.hub_id);
  if (hub === undefined) return [];
  return sites.all
    .filter((site) => site !== hub)
    .flatMap(({ id, gateways }) => [
      ...gateways.map((entry) => ({ entry, from: id, to: hub.id, dest_site_id: ALL_SITES })),
      ...hub.gateways.map((entry) => ({ entry, from: hub.id, to: id, dest_site_id: id })),
    ]);
}

/** Includes the services of gateways that are no members any more. */
export function linkServices(views: Views): readonly LinkService[] {
  const hub = views.sites().layout?.hub_id;
  if (hub === undefined) return [];
  return views.services.list().flatMap((service) => {
    const entry = service.source_peer_id;
    const [from, to] = [entry, service.target_peer_id].map((peer) => views.peers.get(peer)?.site_id);
    if (from === undefined || to === undefined || (from === hub) === (to === hub)) return [];
    const dest_site_id = to === hub ? ALL_SITES : to;
    const route = views.routes
      .withPrefixes(service.id, null, null)
      .find(
        (one) => one.dest_site_id === dest_site_id && one.source_site_id === undefined && !isNarrowed(one),
      );
    return route ? { entry, from, to, dest_site_id, service, route } : [];
  });
}

/** An operator can delete such a service, and changes on both sides of a partition can leave one out. */
export function missingLinks(views: Views): readonly SiteLink[] {
  const present = new Set(linkServices(views).map(linkKey));
  return wantedLinks(views.sites()).filter((link) => !present.has(linkKey(link)));
}
