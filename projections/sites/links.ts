/**
 * The services that connect the sites: one from each gateway of a branch to the hub, and one from each gateway of the hub to each
 * branch. They are ordinary services with a stored mark, so an operator may narrow their routes. Pure.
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
  /** Its route to the whole far side, or else the narrower ones that name that side. */
  readonly routes: readonly RouteView[];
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

/** The link that a service could be, by its two ends. */
export function linkBetween(views: Views, service: ServiceView): SiteLink | undefined {
  const hub = views.sites().layout?.hub_id;
  const entry = service.source_peer_id;
  const [from, to] = [entry, service.target_peer_id].map((peer) => views.peers.get(peer)?.site_id);
  if (from === undefined || to === undefined || (from === hub) === (to === hub)) return undefined;
  return { entry, from, to, dest_site_id: to === hub ? ALL_SITES : to };
}

/** Version 1.10 writes no mark, so a route to the whole far side counts as one. */
export function linkOf(views: Views, service: ServiceView): LinkService | undefined {
  const link = linkBetween(views, service);
  if (link === undefined) return undefined;
  const leadsThere = ({ dest_site_id }: RouteView): boolean => dest_site_id === link.dest_site_id;
  const whole = views.routes
    .withPrefixes(service.id, null, null)
    .find((one) => leadsThere(one) && one.source_site_id === undefined && !isNarrowed(one));
  if (whole !== undefined) return { ...link, service, routes: [whole] };
  if (service.site_link !== link.dest_site_id) return undefined;
  return { ...link, service, routes: views.routes.ofService(service.id).filter(leadsThere) };
}

/** Whether a service is one of the two that connect a branch and the hub. */
export const isSiteService = (views: Views, service: ServiceView): boolean =>
  linkOf(views, service) !== undefined;

/** Includes the services of gateways that are no members any more. */
export const linkServices = (views: Views): readonly LinkService[] =>
  views.sites().layout ? views.services.list().flatMap((service) => linkOf(views, service) ?? []) : [];

/** An operator can delete such a service or its last route, and changes on both sides of a partition can leave one out. */
export function missingLinks(views: Views): readonly SiteLink[] {
  const routed = linkServices(views).filter(({ service }) => views.routes.countOf(service.id) > 0);
  const present = new Set(routed.map(linkKey));
  return wantedLinks(views.sites()).filter((link) => !present.has(linkKey(link)));
}
