/** Completes the services of a file with those that follow from its sites. Pure. */
import { ALL_SITES } from '../../../events/sites.ts';
import { freeName } from '../../../events/text/free-name.ts';
import { isAdoptable, isCopyOf, linkKey, type SiteLink } from '../../../projections/sites/links.ts';
import { networksReached } from '../../../projections/sites/matches.ts';
import { hasSite } from '../../text/route-sides.ts';
import type { RouteState, ServiceState, SiteState } from '../cluster-state.ts';
import { SERVICE_FIELDS, type ServiceSpec } from '../spec.ts';
import { isSameValue, type SitePlan } from './plan.ts';
import {
  hasEndsOf,
  isLinkRoute,
  type Link,
  linkRoute,
  linkService,
  linksOf,
  servesLink,
  sitesNamedBy,
  viewOf,
} from './spec.ts';

type Wanted = ServiceSpec & { readonly id?: string };

interface Services {
  readonly services: readonly Wanted[];
  readonly removable: (service: ServiceState) => boolean;
}

interface PresentLink extends SiteLink {
  readonly service: ServiceState;
  readonly route: RouteState;
}

/** The links as the agent lists them, which includes those of former gateways. */
function presentLinks(sites: readonly SiteState[], current: readonly ServiceState[]): readonly PresentLink[] {
  const hub = sites.find((site) => site.hub)?.name;
  return sites.flatMap(({ name, gateways, services }) =>
    current
      .filter(({ id }) => services.includes(id))
      .flatMap((service) => {
        const entry = service.source_peer;
        const isFromHub =
          !gateways.includes(entry) && service.routes.some((route) => isLinkRoute(route, name));
        const link = isFromHub
          ? { from: hub, to: name, dest_site_id: name }
          : { from: name, to: hub, dest_site_id: ALL_SITES };
        const route = service.routes.find((one) => isLinkRoute(one, link.dest_site_id));
        return route ? ({ ...link, entry, service, route } as PresentLink) : [];
      }),
  );
}

/** For a file without `sites`: every link stays, and a listed one keeps its route. */
export function keepLinks(
  { services, removable }: Services,
  current: readonly ServiceState[],
  { before }: SitePlan,
): Services {
  const unlisted = new Map(presentLinks(before, current).map((link) => [link.service.id, link]));
  const listed = services.map((service) => {
    const link = [...unlisted.values()].find((one) => one.service.name === service.name);
    if (link === undefined) return service;
    unlisted.delete(link.service.id);
    const hasRoute = service.routes.some((route) => isLinkRoute(route, link.dest_site_id));
    return hasRoute || service.source_peer !== link.entry
      ? service
      : { ...service, routes: [...service.routes, link.route] };
  });
  return { services: [...listed, ...[...unlisted.values()].map(({ service }) => service)], removable };
}

/** Takes away the routes of links that end, and those from and to deleted sites. Other services are returned as they are. */
function withoutStaleRoutes(
  services: readonly ServiceState[],
  stale: readonly PresentLink[],
  { before, after }: SitePlan,
) {
  const deleted = before.filter(({ id }) => !after.some((site) => site.id === id));
  return services.map((service) => {
    const isStale = (route: RouteState): boolean =>
      hasSite(route) &&
      (stale.some((link) => link.route === route) ||
        deleted.some(
          ({ name, gateways }) =>
            gateways.includes(service.source_peer) || sitesNamedBy(route).includes(name),
        ));
    return service.routes.some(isStale)
      ? { ...service, routes: service.routes.filter((route) => !isStale(route)) }
      : service;
  });
}

/** Exits that stay keep their order, and so do fallbacks that never belonged to the site. */
function withExits(
  service: Wanted,
  { exits, to }: Link,
  { before }: SitePlan,
  peers: ReadonlySet<string>,
): Wanted {
  const former = before.find(({ name }) => name === to)?.gateways ?? [];
  if (isSameValue(former, exits)) return service;
  const named = [service.target_peer, ...service.fallback_peers].filter((one) => peers.has(one));
  const [target_peer = service.target_peer, ...fallback_peers] = new Set([
    ...named.filter((one) => exits.includes(one)),
    ...exits,
    ...named.filter((one) => !former.includes(one)),
  ]);
  return { ...service, target_peer, fallback_peers };
}

function adopted(service: ServiceState, link: Link, { after }: SitePlan): Wanted {
  const networks = networksReached(viewOf(after), link.dest_site_id, link.entry);
  const routes = service.routes.filter((route) => hasSite(route) || !isCopyOf(networks, route));
  return { ...service, on_failure: 'reject', routes: [...routes, linkRoute(link)] };
}

const INHERITED = SERVICE_FIELDS.filter(({ field, setting }) =>
  setting.added
    ? field !== 'fallback_peers'
    : ['transport_type', 'on_failure', 'qos_bandwidth_limit_mbps'].includes(field),
);

/** A second or new gateway gets the settings that the operator chose for the site's service. */
function created(link: Link, present: readonly PresentLink[], taken: readonly Wanted[]): Wanted {
  const model = present.find(({ from, to }) => from === link.from && to === link.to)?.service;
  const service = linkService(link);
  return {
    ...service,
    ...(model && Object.fromEntries(INHERITED.map(({ field }) => [field, model[field]]))),
    name: freeName(
      service.name,
      taken.map(({ name }) => name),
    ),
  };
}

/**
 * For a file with `sites`. Each link is the listed service, or else the present one, an adopted one, or a new one.
 * @param peers the names of all members
 */
export function deriveLinks(
  file: Services,
  current: readonly ServiceState[],
  sites: SitePlan,
  peers: ReadonlySet<string>,
): Services {
  const links = linksOf(sites.after);
  const present = presentLinks(sites.before, current);
  const keys = new Set(links.map(linkKey));
  const keepsHub = sites.before.find(({ hub }) => hub)?.name === sites.after.find(({ hub }) => hub)?.name;
  // The service of a site without a gateway keeps its settings for the next one.
  const stays = (link: PresentLink): boolean =>
    keys.has(linkKey(link)) ||
    (keepsHub && sites.after.some(({ name, gateways }) => name === link.from && gateways.length === 0));
  const written = new Set(file.services.map(({ name }) => name));
  const unlisted = withoutStaleRoutes(
    current.filter(({ name }) => !written.has(name)),
    present.filter((link) => !stays(link)),
    sites,
  );
  const trimmed = unlisted.filter((service) => !current.includes(service));
  const emptied = new Set(
    trimmed.filter((one) => one.routes.length === 0 && !one.interface_enabled).map(({ id }) => id),
  );
  const keptKeys = new Map(present.filter(stays).map((link) => [link.service.id, linkKey(link)]));
  const removable = (service: ServiceState) =>
    emptied.has(service.id) || (!keptKeys.has(service.id) && file.removable(service));

  /** Each service of the file or the cluster, with the form that it will have. */
  const wanted = new Map<Wanted, Wanted>(
    [
      ...file.services,
      ...unlisted.filter((one) => !removable(one) && (keptKeys.has(one.id) || trimmed.includes(one))),
    ].map((one) => [one, one]),
  );
  const missing: Link[] = [];
  for (const link of links) {
    const own = unlisted.filter((one) => keptKeys.get(one.id) === linkKey(link) || servesLink(link, one));
    for (const service of own) wanted.set(service, withExits(service, link, sites, peers));
    const listed = file.services.find((one) => servesLink(link, one));
    const [old] = own;
    // A link that is listed under a new name is renamed.
    if (listed && old && !current.some(({ name }) => name === listed.name)) {
      wanted.delete(old);
      wanted.set(listed, { ...listed, id: old.id, locked: listed.locked || (old.locked && !listed.unlocks) });
    }
    if (listed || old || link.exits.length === 0) continue;
    const spare = unlisted.find(
      (one) =>
        hasEndsOf(link, one) &&
        !keptKeys.has(one.id) &&
        isAdoptable({ ...one, traffic_class: one.qos_class }),
    );
    if (spare) wanted.set(spare, withExits(adopted(spare, link, sites), link, sites, peers));
    else missing.push(link);
  }
  const services = [...wanted.values()];
  const others = unlisted.filter((one) => !removable(one));
  for (const link of missing) services.push(created(link, present, [...services, ...others]));
  return { services, removable };
}
