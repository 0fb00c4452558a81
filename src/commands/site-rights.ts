/** What the operator of a limited member may change: on that host its own facts, and through a full member its own services. */

import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { sharedRowOf } from '../../events/shared-settings.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import { connectionOf, countServices } from '../../projections/sites/stored-connections.ts';
import type { Views } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { PeerId, RouteKey, ServiceId } from '../vocabulary/brand.ts';
import { destinationOf, isExcepted, isWithin } from '../vocabulary/net/route-choice.ts';
import { ALL_SITES, type RouteSites } from '../vocabulary/sites.ts';
import { looksReserved, shapeOf } from '../vocabulary/text/free-name.ts';
import { limitedRefusal, requireLicense } from './gate.ts';
import { requiringUnlocked, serviceOf } from './locks.ts';
import { requirePeer } from './peers.ts';
import { requiringFairUse } from './site-fair-use.ts';
import { wayBackEvents } from './site-way-back.ts';
import { unusedGrant } from './sites/grant.ts';
import { transactionOn } from './staged-views.ts';

/** Linux connects these addresses to its own loopback. An exit dials them only for a route that names them. */
const UNSPECIFIED = ['0.0.0.0/8', '::/128'];

/** Refuses what the other members would refuse. */
export function requireOwnFacts(views: Views, local: PeerId, events: readonly AnyNewEvent[]): void {
  const roles = views.roles();
  const terms = roles.terms.get(local);
  if (terms === undefined) return;
  const shared = events.filter(({ type }) => CATALOGUE[type].stream === 'config');
  const seq = roles.lastSeqOf(local) + shared.length;
  if (shared.length > 0 && seq > terms.lastSeq)
    throw limitedRefusal(
      views,
      local,
      'has used up its quota of events',
      `arctic peers update ${local} --role limited`,
    );
  const refused = shared.find((event) => roles.ignores({ ...event, origin: local, seq }));
  if (refused !== undefined)
    throw limitedRefusal(
      views,
      local,
      'may change only its own addresses, credentials and services',
      commandFor(refused),
    );
}

/** Undefined where an event does not tell the command. */
function commandFor(event: AnyNewEvent): string | undefined {
  const { entity } = event;
  switch (event.type) {
    case 'peer.removed':
      return `arctic peers delete ${entity}`;
    case 'peer.raised':
      return `arctic peers update ${entity} --role full`;
    case 'peer.limited':
      return `arctic peers update ${entity} --role limited --reach ${event.data.reach.join(',') || "''"}`;
    case 'peer.client_networks_set':
      return `arctic peers update ${entity} --client-networks ${event.data.client_networks.join(',') || "''"}`;
    case 'peer.forward_rules_set':
      return `arctic peers update ${entity} --forward-rules ${event.data.forward_rules}`;
    case 'invitation.created':
      return 'arctic peers invite';
    case 'invitation.revoked':
      return `arctic peers uninvite ${entity}`;
    case 'credential.revoked':
      return `arctic credentials revoke ${entity}`;
    default:
      return undefined;
  }
}

/** A site holds no more services than the license has left, so all sites together leave the last ones to the full members. */
function requireShare(views: Views, site: PeerId): void {
  const own = views.services
    .list()
    .filter((one) => one.source_peer_id === site && !connectionOf(views, one)).length;
  const free = requireLicense(views).max_services - countServices(views);
  if (own >= free)
    throw limitedRefusal(
      views,
      site,
      `has used its share of the license: it may add a service only while it has fewer services (${own}) than the license has left (${free})`,
    );
}

/** Operators choose a service by its name, its id or the beginning of its id. */
function requireOwnName(views: Views, site: PeerId, id: string, name: string): void {
  if (name === id) return;
  const shape = shapeOf(name);
  const other = views.services
    .list()
    .find(
      (one) => one.id !== id && (one.locked || one.source_peer_id !== site) && shapeOf(one.name) === shape,
    );
  if (other !== undefined)
    throw limitedRefusal(views, site, `may not choose a name that looks like that of service ${other.name}`);
  if (looksReserved(name))
    throw limitedRefusal(
      views,
      site,
      'may not choose a name that begins like an id or has invisible characters',
    );
}

/** Judges the events that a full member has decided on for a site. */
export function* requiringSiteRights(
  views: Views,
  site: PeerId,
  events: readonly AnyNewEvent[],
  now = Number.POSITIVE_INFINITY,
): Work {
  const { name, reach = [], site_id } = requirePeer(views, site);
  const refuse = (why: string, remedy?: string) => limitedRefusal(views, site, why, remedy);
  const after = transactionOn(views);
  yield* after.add(events.filter(({ type }) => type.startsWith('service.')));
  /** Through the hub, a branch reaches what the layout allows. A new host whose subnet is taken reaches the hub. */
  const requireSiteReached = (named: string, id: string): void => {
    const hub = views.sites().get(views.sites().layout?.hub_id);
    const service = after.views.services.get(id as ServiceId);
    const allowed = site_id ? [ALL_SITES, hub?.id] : unusedGrant(views, site, now) ? [hub?.id] : [];
    if (
      allowed.includes(named) &&
      service &&
      namedExits(service).every((exit) => hub?.gateways.includes(exit))
    )
      return;
    throw refuse(
      site_id
        ? 'may route only to the hub or to all sites, and only through the hub'
        : 'may not route to that site',
    );
  };
  const requireReached = (
    route: Parameters<typeof destinationOf>[0] & RouteSites & { readonly service_id: string },
  ): void => {
    if (route.source_site_id != null && (route.dest_site_id ?? route.dest_cidr) == null)
      throw refuse('may not add a route from a site without a destination');
    if (route.dest_site_id != null) {
      requireSiteReached(route.dest_site_id, route.service_id);
      return;
    }
    const destination = destinationOf(route);
    if (UNSPECIFIED.some((network) => isWithin(destination, network)))
      throw refuse(`may not route to ${destination}, which leads to the exit's loopback`);
    const covers = (dest_cidr: string) =>
      isWithin(destination, dest_cidr) && !isExcepted({ dest_cidr }, destination);
    if (reach.some(covers)) return;
    throw refuse(
      `may not route to ${destination}: its reach is ${reach.join(', ') || 'empty'}`,
      `arctic peers update ${site} --reach ${[...reach, destination].join(',')}`,
    );
  };
  const created = new Set(events.flatMap(({ type, entity }) => (type === 'service.created' ? entity : [])));
  const requireOwn = (id: string): void => {
    const service = views.services.get(id as ServiceId);
    if (created.has(id) || service?.source_peer_id === site) return;
    throw refuse(
      `may change only the services whose entry is ${name}, which excludes ${service?.name ?? id}`,
    );
  };

  /** The server of a transparent service sees the source that the entry states. */
  function* requireNamedSource(id: string, source: string | null | undefined): Work {
    const service = views.services.get(id as ServiceId);
    if (!service?.fully_transparent) return;
    let isNamed = false;
    yield* forEachOf(matchesOf(views, service.id), ({ source_cidr: named }) => {
      isNamed ||= named === null || (source != null && isWithin(source, named));
    });
    if (!isNamed)
      throw refuse(
        `may use only source networks that the routes of the transparent service ${service.name} already cover`,
      );
  }

  const wayBack = yield* wayBackEvents(views, site, events);
  for (const event of events) {
    yield;
    if (wayBack.has(event)) {
      if (event.type === 'service.created') requireOwnName(views, site, event.entity, event.data.name);
      if (event.type === 'service.created') requireShare(views, site);
      continue;
    }
    if (addsRoute(event)) {
      requireOwn(event.data.service_id);
      requireReached(event.data);
      yield* requireNamedSource(event.data.service_id, event.data.source_cidr);
      continue;
    }
    switch (event.type) {
      case 'service.created':
      case 'service.updated':
      case 'service.fallbacks_set': {
        requireOwn(event.entity);
        const data: Readonly<Record<string, unknown>> = event.data;
        if ((data['source_peer_id'] ?? site) !== site)
          throw refuse(`may have only services whose entry is ${name}`);
        if (event.type === 'service.created') requireShare(views, site);
        if (typeof data['name'] === 'string') requireOwnName(views, site, event.entity, data['name']);
        const service = views.services.get(event.entity as ServiceId);
        // Behind another exit the same addresses are other hosts, to which no full member has granted a route.
        const moves = 'target_peer_id' in data || 'fallback_peer_ids' in data;
        const opens =
          moves || 'fully_transparent' in data || 'desired_ipv4_cidr' in data || 'desired_ipv6_cidr' in data;
        if (data['requires_interface'] ?? (opens && service?.requires_interface))
          throw refuse(
            'may not set up an interface for a service, because an interface gives access to any destination',
          );
        if (moves && service !== undefined) yield* forEachOf(views.routes.eachOf(service.id), requireReached);
        break;
      }
      case 'route.updated':
      case 'route.choice_set':
        requireOwn(event.data.service_id);
        requireReached({ ...views.routes.get(event.entity as RouteKey), ...event.data });
        if ('source_cidr' in event.data)
          yield* requireNamedSource(event.data.service_id, event.data.source_cidr);
        break;
      case 'route.include_local_set':
      case 'route.include_site_set':
      case 'route.deleted':
        requireOwn(event.data.service_id);
        break;
      case 'service.keep_source_set':
      case 'service.class_set':
      case 'service.standby_use_set':
      case 'service.deleted':
      case 'service.flows_reset':
      case 'service.chosen_flows_reset':
        requireOwn(event.entity);
        break;
      case 'service.settings_set':
      case 'route.settings_set': {
        requireOwn(serviceOf(event));
        const row = sharedRowOf(event);
        if (!row?.forLimited) throw refuse(`may not change the setting ${row?.field}`);
        break;
      }
      case 'peer.forward_rules_set':
        if (event.entity !== site) throw refuse('may change only its own forward rules');
        break;
      case 'service.lock_set':
        throw refuse('may neither lock nor unlock a service');
      default:
        throw refuse('may change only its own services');
    }
  }
  yield* requiringUnlocked(views, site, events);
  yield* requiringFairUse(views, site, events);
}
