/** Brings the services between the sites in line with the gateways and the layout. */
import type { PeerId, ServiceId } from '../../../events/brand.ts';
import { groupBy } from '../../../events/group-by.ts';
import { addedValues } from '../../../events/service-settings.ts';
import { ALL_SITES } from '../../../events/sites.ts';
import type { Work } from '../../../events/slices.ts';
import { freeName } from '../../../events/text/free-name.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import {
  type LinkService,
  linkKey,
  linkName,
  linkServices,
  SITE_ROUTE_PRIORITY,
  SITE_SERVICE_SETTINGS,
  type SiteLink,
  wantedLinks,
} from '../../../projections/sites/links.ts';
import type { RouteView, ServiceView } from '../../../projections/views.ts';
import type { DecisionContext } from '../decision.ts';
import { isMember } from '../peers.ts';
import { decideAddRoutes } from '../routes.ts';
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

export function* addLinkRoute(
  { views, add }: Transaction,
  service: ServiceId,
  link: SiteLink,
  context: DecisionContext,
): Work {
  const route = { priority: SITE_ROUTE_PRIORITY, dest_site: link.dest_site_id };
  yield* add((yield* decideAddRoutes(views, service, [route], context)).events);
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
  const end = isToHub(link) ? 'from' : 'to';
  return (
    known.find(({ from, to }) => from === link.from && to === link.to) ??
    known.find((one) => isToHub(one) === isToHub(link) && one[end] === link[end])
  );
}

/** Exits that stay keep their order, and so do fallbacks that never belonged to the site. */
function exitsFor({ base, views }: Transaction, { to }: SiteLink, service: ServiceView | undefined) {
  const gateways = views.sites().get(to)?.gateways ?? [];
  const named = service ? namedExits(service) : [];
  const isUsable = (id: PeerId) => isMember(views.peers.get(id));
  const own = [...named.filter((id) => gateways.includes(id)), ...gateways].filter(isUsable);
  const others = named.filter((id) => base.peers.get(id)?.site_id !== to && isUsable(id));
  const [target_peer_id, ...fallback_peer_ids] = own.length === 0 ? [] : new Set([...own, ...others]);
  return target_peer_id && { target_peer_id, fallback_peer_ids };
}

/** The sites whose gateways the transaction has changed. A new hub changes all. */
function changedSites({ base, views }: Transaction): (site: string) => boolean {
  const [before, after] = [base.sites(), views.sites()];
  return (id) =>
    before.layout?.hub_id !== after.layout?.hub_id ||
    before.get(id)?.gateways.join() !== after.get(id)?.gateways.join();
}

/** Run it last in a transaction. Unless it `repairs`, a service that an operator has deleted stays deleted. */
export function* relink(transaction: Transaction, context: DecisionContext, repairs = false): Work {
  const { base, views, events, add } = transaction;
  const hasChanged = changedSites(transaction);
  const isDue = ({ from, to }: SiteLink): boolean => repairs || hasChanged(from) || hasChanged(to);
  const wanted = new Map(
    wantedLinks(views.sites())
      .filter(isDue)
      .map((link) => [linkKey(link), link]),
  );
  // A service whose exit has just left the site is known only from the state before.
  const known = [
    ...new Map(
      [...linkServices(base), ...linkServices(views)].filter(isDue).map((one) => [one.route.key, one]),
    ).values(),
  ];
  // The service of a site without a gateway keeps its settings for the next one.
  const isStale = (one: LinkService): boolean =>
    !wanted.has(linkKey(one)) &&
    (views.sites().get(one.from)?.gateways.length !== 0 ||
      base.sites().layout?.hub_id !== views.sites().layout?.hub_id);
  for (const { route } of known.filter(isStale)) yield* dropRoute(transaction, route);

  const present = groupBy(
    known.filter(({ route }) => views.routes.get(route.key)),
    linkKey,
  );
  for (const [key, link] of wanted) {
    yield;
    const entry = views.peers.get(link.entry);
    for (const { service } of present.get(key) ?? []) {
      const exits = exitsFor(transaction, link, service);
      if (exits) yield* add(decideUpdateService(views, service.id, exits, context).events);
    }
    const exits = exitsFor(transaction, link, undefined);
    if (present.has(key) || exits === undefined || !isMember(entry)) continue;
    const name = freeName(
      linkName(entry?.name, views.sites().nameOf(link.to)),
      views.services.list().map((one) => one.name),
    );
    const settings = inherited(predecessorOf(link, known)?.service);
    // Interfaces are named by the time in a service's id, so each service gets a millisecond of its own.
    const at = { ...context, now: context.now + events.length };
    const created = decideCreateService(
      views,
      { ...settings, ...exits, name, source_peer_id: link.entry },
      at,
    );
    yield* add(created.events);
    yield* addLinkRoute(transaction, created.result, link, context);
  }
}
