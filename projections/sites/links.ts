/**
 * The services that connect the sites: one from each gateway of a branch to the hub, and one from each gateway of the hub to each
 * branch. The standby hub and the ends of a direct link have one to the far branch too. They are ordinary services with a stored mark,
 * so an operator may narrow their routes. Pure.
 *
 * Fallback exits lead one way: from a branch to the hub, and from both to the standby, which has none. So no packet can loop.
 */
import type { PeerId, SiteId } from '../../src/vocabulary/brand.ts';
import { type AnyChoice, isNarrowed, isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import type { RouteView, ServiceView, SiteLayout, SitesView, Views } from '../views.ts';
import { hubsOf, linkedWith } from './layout.ts';

export const SITE_SERVICE_SETTINGS = {
  transport_type: 'auto',
  keep_source: true,
  on_failure: 'reject',
} as const;
/** The lowest, so that an operator's route to the same network wins. A direct route outranks the one to all sites. */
export const linkPriority = ({ is_direct }: Pick<SiteLink, 'is_direct'>): number => (is_direct ? 1 : 0);

export interface SiteLink {
  readonly entry: PeerId;
  readonly from: SiteId;
  readonly to: SiteId;
  /** The destination of its route. */
  readonly dest_site_id: string;
  /** Neither end is the hub. */
  readonly is_direct: boolean;
  /** The sites that pass its traffic on while `to` cannot be reached, in order of preference. */
  readonly via: readonly SiteId[];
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

/** The branch that a link serves. */
export const branchOf = ({ from, to, dest_site_id }: SiteLink): SiteId =>
  dest_site_id === ALL_SITES ? from : to;

function linkIn(layout: SiteLayout, entry: PeerId, from: SiteId, to: SiteId): SiteLink {
  const hubs = hubsOf(layout);
  return {
    entry,
    from,
    to,
    dest_site_id: to === layout.hub_id ? ALL_SITES : to,
    is_direct: from !== layout.hub_id && to !== layout.hub_id,
    via: hubs.slice(hubs.indexOf(from) + 1).filter((hub) => hub !== to),
  };
}

/** The sites that have a service to this branch. */
const sendersTo = (layout: SiteLayout, branch: SiteId): readonly SiteId[] =>
  [...new Set([...hubsOf(layout), ...linkedWith(layout, branch)])].filter((site) => site !== branch);

/** The standby's service to a branch comes before the hub's, which falls back to it. */
export function wantedLinks({ layout, all, get }: SitesView): readonly SiteLink[] {
  if (layout === undefined) return [];
  const between = (from: SiteId, to: SiteId) =>
    (get(from)?.gateways ?? []).map((entry) => linkIn(layout, entry, from, to));
  return all
    .filter(({ id }) => id !== layout.hub_id)
    .flatMap(({ id }) => [
      ...between(id, layout.hub_id),
      ...sendersTo(layout, id)
        .toReversed()
        .flatMap((from) => between(from, id)),
    ]);
}

/** The gateways that pass a link's traffic on. */
export const relaysOf = (sites: SitesView, { via }: SiteLink): readonly PeerId[] =>
  via.flatMap((site) => sites.get(site)?.gateways ?? []);

/** The link that a service could be, by its two ends. */
export function linkBetween(views: Views, service: ServiceView): SiteLink | undefined {
  const { layout } = views.sites();
  const entry = service.source_peer_id;
  const [from, to] = [entry, service.target_peer_id].map((peer) => views.peers.get(peer)?.site_id);
  if (layout === undefined || from === undefined || to === undefined || from === to) return undefined;
  const link = linkIn(layout, entry, from, to);
  // An operator may have other services between two branches.
  const isLink = !link.is_direct || (isAdoptable(service) && sendersTo(layout, to).includes(from));
  return isLink ? link : undefined;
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

/** Whether a service is one of those that connect the sites. */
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
