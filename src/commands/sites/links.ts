/** Brings the services between the sites in line with the gateways and the layout. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { hubsOf, linkedWith } from '../../../projections/sites/layout.ts';
import {
  branchOf,
  type LinkService,
  linkBetween,
  linkKey,
  linkName,
  linkOf,
  linkPriority,
  linkServices,
  relaysOf,
  SITE_SERVICE_SETTINGS,
  type SiteLink,
  wantedLinks,
} from '../../../projections/sites/links.ts';
import type { RouteView, ServiceView, SitesView } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../vocabulary/brand.ts';
import { choiceOf, isNarrowed } from '../../vocabulary/net/route-choice.ts';
import { addedValues } from '../../vocabulary/service-settings.ts';
import { ALL_SITES } from '../../vocabulary/sites.ts';
import { freeName } from '../../vocabulary/text/free-name.ts';
import type { DecisionContext } from '../decision.ts';
import { isMember } from '../peers.ts';
import { decideAddRoutes, decideUpdateRoute } from '../routes.ts';
import { decideCreateService, decideUpdateService, type ServiceChange } from '../services.ts';
import type { Transaction } from '../staged-views.ts';

/** Deletes the route, or its service if that has nothing else to carry. */
export function* dropRoute({ views, add }: Transaction, { key, service_id }: RouteView): Work {
  if (views.routes.get(key) === undefined) return;
  const isLast =
    views.routes.countOf(service_id) === 1 && !views.services.get(service_id)?.requires_interface;
  yield* add([
    isLast
      ? { type: 'service.deleted', entity: service_id, data: {} }
      : { type: 'route.deleted', entity: key, data: { service_id } },
  ]);
}

export const markEvent = (entity: ServiceId, site_link: string | null): AnyNewEvent => ({
  type: 'service.site_link_set',
  entity,
  data: { site_link },
});

/** Marks the service, and gives it its route. A new service carries no more than the one that it follows. */
export function* makeLink(
  { views, add }: Transaction,
  service: ServiceId,
  { dest_site_id: dest_site, is_direct }: SiteLink,
  context: DecisionContext,
  predecessor?: LinkService,
): Work {
  const narrowed = (predecessor?.routes ?? []).flatMap(({ source_cidr, source_site_id, ...route }) =>
    source_site_id === undefined || views.sites().get(source_site_id)
      ? { ...choiceOf(route), source_cidr, source_site: source_site_id ?? null }
      : [],
  );
  const routes = (narrowed.length > 0 ? narrowed : [{}]).map((route) => ({
    ...route,
    priority: linkPriority({ is_direct }),
    dest_site,
  }));
  yield* add((yield* decideAddRoutes(views, service, routes, context)).events);
  if (views.services.get(service)?.site_link !== dest_site) yield* add([markEvent(service, dest_site)]);
}

/** Setup's one-way service would outrank the link, and go on hiding the clients' addresses. */
function* dropOneWayRoutes(transaction: Transaction, { entry, to, dest_site_id }: SiteLink): Work {
  const { base, views } = transaction;
  if (dest_site_id !== ALL_SITES || base.peers.get(entry)?.site_id !== undefined) return;
  for (const { id, source_peer_id, target_peer_id, keep_source, locked } of views.services.list()) {
    if (source_peer_id !== entry || keep_source || locked || views.peers.get(target_peer_id)?.site_id !== to)
      continue;
    for (const route of views.routes.withPrefixes(id, null, null))
      if (route.dest_site_id === to && route.source_site_id === undefined && !isNarrowed(route))
        yield* dropRoute(transaction, route);
  }
}

/** A second or new gateway, or a new hub, gets the settings that the operator chose for the site's service. */
function inherited(service: ServiceView | undefined): ServiceChange {
  if (service === undefined) return SITE_SERVICE_SETTINGS;
  const { transport_type, on_failure, bandwidth_limit_mbps } = service;
  return { transport_type, on_failure, bandwidth_limit_mbps, ...addedValues(service) };
}

/** The link between the same two sites, or else the one that served the same branch and direction before the hub moved. */
function predecessorOf(link: SiteLink, known: readonly LinkService[]): LinkService | undefined {
  const isToHub = ({ dest_site_id }: SiteLink): boolean => dest_site_id === ALL_SITES;
  return (
    known.find((one) => one.from === link.from && one.to === link.to && one.is_direct === link.is_direct) ??
    known.find((one) => !one.is_direct && isToHub(one) === isToHub(link) && branchOf(one) === branchOf(link))
  );
}

/** Exits that stay keep their order, and so do fallbacks that never belonged to the link. */
function exitsFor({ base, views }: Transaction, link: SiteLink, service: ServiceView | undefined) {
  const gateways = views.sites().get(link.to)?.gateways ?? [];
  const before = service && base.services.get(service.id);
  const former = [link.to, ...((before && linkBetween(base, before))?.via ?? [])];
  const named = service ? namedExits(service) : [];
  const isUsable = (id: PeerId) => isMember(views.peers.get(id));
  const own = [...named.filter((id) => gateways.includes(id)), ...gateways].filter(isUsable);
  const others = named.filter((id) => !former.some((site) => site === base.peers.get(id)?.site_id));
  const more = [...relaysOf(views.sites(), link), ...others].filter(isUsable);
  const [target_peer_id, ...fallback_peer_ids] = own.length === 0 ? [] : new Set([...own, ...more]);
  return target_peer_id && { target_peer_id, fallback_peer_ids };
}

/** The links whose gateways the transaction has changed, or that it has made or ended. A new hub or standby changes all. */
function changedLinks({ base, views }: Transaction): (link: SiteLink) => boolean {
  const [before, after] = [base.sites(), views.sites()];
  const termsIn = ({ layout, get }: SitesView, { from, to, via }: SiteLink): string =>
    JSON.stringify([
      hubsOf(layout),
      linkedWith(layout, to).includes(from),
      [from, to, ...via].map((site) => get(site)?.gateways),
    ]);
  return (link) => termsIn(before, link) !== termsIn(after, link);
}

/** Run it last in a transaction. Unless it `repairs`, a service that an operator has deleted stays deleted. */
export function* relink(transaction: Transaction, context: DecisionContext, repairs = false): Work {
  const { base, views, events, add } = transaction;
  const isDue = repairs ? () => true : changedLinks(transaction);
  const wanted = new Map(
    wantedLinks(views.sites())
      .filter(isDue)
      .map((link) => [linkKey(link), link]),
  );
  // A service whose exit has just left the site is known only from the state before.
  const known = [
    ...new Map(
      [...linkServices(base), ...linkServices(views)]
        .filter(isDue)
        .map((one) => [`${one.service.id} ${one.dest_site_id}`, one]),
    ).values(),
  ];
  // The service of a site without a gateway keeps its settings for the next one.
  const isStale = (one: LinkService): boolean =>
    !wanted.has(linkKey(one)) &&
    (views.sites().get(one.from)?.gateways.length !== 0 ||
      linkBetween(views, one.service)?.dest_site_id !== one.dest_site_id);
  for (const { routes } of known.filter(isStale))
    for (const route of routes) yield* dropRoute(transaction, route);

  const present = Map.groupBy(
    known.filter(({ service }) => views.services.get(service.id)),
    linkKey,
  );
  for (const [key, link] of wanted) {
    yield;
    const entry = views.peers.get(link.entry);
    for (const { service, routes } of present.get(key) ?? []) {
      const old = base.services.get(service.id);
      // The hub has moved to its entry's site, or away from it.
      if (old && linkOf(base, old)?.is_direct === !link.is_direct)
        for (const { id } of routes)
          yield* add(
            decideUpdateRoute(views, service.id, id, { priority: linkPriority(link) }, context).events,
          );
      const exits = exitsFor(transaction, link, service);
      const isAdopted = link.is_direct && old && !linkOf(base, old);
      if (exits)
        yield* add(
          decideUpdateService(
            views,
            service.id,
            { ...exits, ...(isAdopted && { on_failure: 'reject' }) },
            context,
          ).events,
        );
      if (repairs && views.routes.countOf(service.id) === 0)
        yield* makeLink(transaction, service.id, link, context);
    }
    const exits = exitsFor(transaction, link, undefined);
    if (present.has(key) || exits === undefined || !isMember(entry)) continue;
    yield* dropOneWayRoutes(transaction, link);
    const name = freeName(
      linkName(entry?.name, views.sites().nameOf(link.to)),
      views.services.list().map((one) => one.name),
    );
    const predecessor = predecessorOf(link, known);
    // Interfaces are named by the time in a service's id, so each service gets a millisecond of its own.
    const at = { ...context, now: context.now + events.length };
    const created = decideCreateService(
      views,
      { ...inherited(predecessor?.service), ...exits, name, source_peer_id: link.entry },
      at,
      predecessor !== undefined,
    );
    yield* add(created.events);
    yield* makeLink(transaction, created.result, link, context, predecessor);
  }
}
