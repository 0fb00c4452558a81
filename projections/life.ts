/** The life of a thing or a network: its events in the order of time, each with the values it replaced. */
import ipaddr from 'ipaddr.js';
import type { Cidr, Position, RouteKey, ServiceId } from '../events/brand.ts';
import { familyOf, isCidr } from '../events/cidr.ts';
import { actorName, type NameOf } from '../events/describe.ts';
import type { AnyEvent } from '../events/envelope.ts';
import { happenedAt } from '../events/event-time.ts';
import { type DampedLog, dampedOf, withoutRepeats } from '../events/flapping.ts';
import { isoTime } from '../events/hlc.ts';
import type { LogReader, ReadFilter } from '../events/log/contract.ts';
import type { Moment } from '../events/moment.ts';
import { type FieldChange, narrate } from '../events/narration.ts';
import { sorting, type Work } from '../events/slices.ts';
import { applyChange } from './change.ts';
import { matchesTraffic } from './desired/precedence.ts';
import { isCarried } from './desired/relevant.ts';
import type { Thing } from './directory.ts';
import type { EventSummary } from './drift-history.ts';
import { Fold } from './fold.ts';
import type { RouteView, ServiceView, Views } from './views.ts';

export type History = Pick<LogReader, 'head' | 'pages' | 'read' | 'recordedAt' | 'forks'>;

export type LifeEvent = EventSummary & { readonly origin_name: string };

/** A route with the path that it opens, by names. */
export interface RoutePath {
  readonly service_id: string;
  readonly service: string;
  readonly route_id: number;
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
  readonly source_peer: string;
  readonly target_peer: string;
  readonly fallback_peers?: readonly string[];
}

/** A period in which a route led to a network. */
export interface Access extends RoutePath {
  readonly opened: LifeEvent;
  closed: LifeEvent | null;
}

export interface LifeQuestion {
  readonly of: readonly Pick<Thing, 'kind' | 'id'>[] | Cidr;
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
  /** Of the events, and of the periods of access, the newest so many. */
  readonly limit: number;
}

export interface Life {
  readonly events: readonly LifeEvent[];
  readonly event_count: number;
  readonly access: readonly Access[];
  readonly access_count: number;
  /** Ids of the services that led to the network at any time. */
  readonly leading: readonly string[];
}

/** Routine that would bury the changes. */
const ROUTINE = new Set(['credential.used', 'handshake.succeeded']);
/** These decide whether the ends of a service are members. */
const MEMBERSHIP = [
  'cluster.created',
  'license.installed',
  'peer.registered',
  'peer.admitted',
  'peer.left',
  'peer.removed',
];
/** Looking one entity up in the index takes about as long as reading so many rows in sequence. */
const ROWS_A_LOOKUP = 20;

export const lifeEvent = (
  log: History,
  event: AnyEvent,
  nameOf: NameOf,
  change: FieldChange = { before: null, after: null },
): LifeEvent => ({
  id: event.id,
  position: Math.floor(event.position) as Position,
  time: isoTime(happenedAt(log, event)),
  type: event.type,
  actor: event.actor,
  actor_name: actorName(event.actor, nameOf),
  origin_name: nameOf(event.origin) ?? event.origin,
  text: narrate(event, change, nameOf),
});

/** New routes get their default in an event of its own, which nobody chose. */
export function isDefaultOfNewRoutes(log: History, { type, data, correlation_id }: AnyEvent): boolean {
  if (type !== 'route.include_local_set' || data.include_local !== false) return false;
  const [added] = log.read({ entity: data.routes[0] ?? '', limit: 1 });
  return added?.correlation_id === correlation_id;
}

/** Undefined unless the route exists and can match. */
function pathOf(views: Views, key: RouteKey, nameOf: NameOf): RoutePath | undefined {
  const route = views.routes.get(key);
  const service = route && views.services.get(route.service_id);
  return route && service && matchesTraffic(route) ? pathThrough(route, service, nameOf) : undefined;
}

export function pathThrough(route: RouteView, service: ServiceView, nameOf: NameOf): RoutePath {
  const name = (id: string): string => nameOf(id) ?? id;
  return {
    service_id: service.id,
    service: name(service.id),
    route_id: Number(nameOf(route.key) ?? route.id),
    source_cidr: route.source_cidr,
    dest_cidr: route.dest_cidr,
    source_peer: name(service.source_peer_id),
    target_peer: name(service.target_peer_id),
    ...(service.fallback_peer_ids && { fallback_peers: service.fallback_peer_ids.map(name) }),
  };
}

/** An event with its time. Only those that reach the answer are put into words. */
interface Entry {
  readonly event: AnyEvent;
  readonly ms: number;
  readonly change?: FieldChange;
}

const inOrder = (a: Entry, b: Entry): number => a.ms - b.ms || a.event.position - b.event.position;

/** Folds only the events that concern the question. */
export function* lifeOf(log: History & DampedLog, nameOf: NameOf, question: LifeQuestion): Work<Life> {
  const { of, since, until, limit } = question;
  const { entities, routesOf } = yield* concerned(log, of);
  const isTold = (event: AnyEvent): boolean =>
    event.type === 'route.include_local_set'
      ? event.data.routes.some((key) => entities.has(key)) && !isDefaultOfNewRoutes(log, event)
      : event.stream === 'config' && entities.has(event.entity);
  const matters = (event: AnyEvent): boolean => MEMBERSHIP.includes(event.type) || isTold(event);
  const filters: readonly ReadFilter[] =
    entities.size * ROWS_A_LOOKUP > log.head
      ? [{}]
      : [
          { types: MEMBERSHIP },
          ...[...routesOf.keys()].map((service) => ({ entity: `routes:${service}`, limit: 16 })),
          ...[...entities].map((entity) => ({ entity, stream: 'config' as const })),
        ];
  const fold = new Fold(log.forks());
  const periods: Access[] = [];
  const open = new Map<RouteKey, { readonly path: string; readonly period: Access }>();
  let newest: Entry[] = [];
  let count = 0;

  const tell = ({ event, change }: Entry) => lifeEvent(log, event, nameOf, change);
  const keep = (entry: Entry): void => {
    const at = { position: Math.floor(entry.event.position), ms: entry.ms };
    if (isBefore(at, since) || isAfter(at, until)) return;
    count += 1;
    if (newest.push(entry) >= 2 * limit) newest = newest.sort(inOrder).slice(-limit);
  };

  const review = (key: RouteKey, network: Cidr, cause: () => LifeEvent): void => {
    const path = pathOf(fold, key, nameOf);
    const service = path && fold.services.get(path.service_id as ServiceId);
    const now = service && isCarried(fold, service) && leadsTo(path, network) ? path : undefined;
    const before = open.get(key);
    if (before?.path === JSON.stringify(now)) return;
    if (before !== undefined) before.period.closed = cause();
    open.delete(key);
    if (now === undefined) return;
    const period = { ...now, opened: cause(), closed: null };
    open.set(key, { path: JSON.stringify(now), period });
    periods.push(period);
  };

  for (const position of yield* inOrderOfTime(log, filters, matters)) {
    const [event] = log.read({ after: (position - 1) as Position, limit: 1 });
    if (event === undefined) continue;
    const entry = { event, ms: happenedAt(log, event), change: applyChange(fold, event) };
    if (isTold(event)) keep(entry);
    yield;
    if (typeof of !== 'string' || event.type === 'route.include_local_set') continue;
    const affected = entities.has(event.entity)
      ? [routesOf.get(event.entity) ?? [event.entity as RouteKey]]
      : routesOf.values();
    let told: LifeEvent | undefined;
    for (const keys of affected)
      for (const key of keys) {
        review(key, of, () => (told ??= tell(entry)));
        yield;
      }
  }
  // The outages of a service belong to its own life, not to that of its routes and networks.
  for (const { id: entity } of typeof of === 'string' ? [] : of)
    for (const pages of [withoutRepeats(log, log.pages({ entity, stream: 'local' })), dampedOf(log, entity)])
      for (const page of pages) {
        for (const event of page) if (!ROUTINE.has(event.type)) keep({ event, ms: happenedAt(log, event) });
        yield;
      }
  const events: LifeEvent[] = [];
  for (const entry of newest.sort(inOrder).slice(-limit)) {
    events.push(tell(entry));
    yield;
  }
  const access: Access[] = [];
  for (const period of periods) {
    const { opened, closed } = period;
    if (!isAfter(whenOf(opened), until) && !(closed && hasEnded(whenOf(closed), since))) access.push(period);
    yield;
  }
  const leading = [...new Set(periods.map(({ service_id }) => service_id))];
  return { leading, events, event_count: count, access: access.slice(-limit), access_count: access.length };
}

interface When {
  readonly position: number;
  readonly ms: number;
}

const whenOf = ({ position, time }: LifeEvent): When => ({ position, ms: Date.parse(time) });
const isBefore = ({ position, ms }: When, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? position < since.position : ms < since.first);
const isAfter = ({ position, ms }: When, until: Moment | undefined): boolean =>
  until !== undefined && ('position' in until ? position > until.position : ms > until.last);
/** The state at a moment includes the event at that moment. */
const hasEnded = ({ position, ms }: When, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? position <= since.position : ms <= since.first);

/** A service comes with its routes and a route with its service. A network comes with every route that ever touched it. */
function* concerned(log: History, of: LifeQuestion['of']) {
  const entities = new Set(typeof of === 'string' ? [] : of.map(({ id }) => id));
  const routesOf = new Map<string, Set<RouteKey>>();
  const types = ['route.added'];
  const filters: readonly ReadFilter[] =
    typeof of === 'string'
      ? [{ types }, { types: ['route.updated'], setsNetwork: true }]
      : of.map(({ kind, id }) => (kind === 'service' ? { types, service: id } : { types, entity: id }));
  for (const filter of filters)
    for (const page of log.pages(filter)) {
      for (const { type, entity, data } of page) {
        if (type !== 'route.added' && type !== 'route.updated') continue;
        const wanted =
          typeof of !== 'string' ||
          data.dest_cidr === null ||
          overlaps(data.dest_cidr, of) ||
          overlaps(data.source_cidr, of);
        if (!wanted) continue;
        entities.add(entity).add(data.service_id);
        routesOf.set(
          data.service_id,
          (routesOf.get(data.service_id) ?? new Set<RouteKey>()).add(entity as RouteKey),
        );
      }
      yield;
    }
  return { entities, routesOf };
}

/** Positions, not events: a long life must fit into memory. After a partition the order of arrival is not the order of time. */
function* inOrderOfTime(
  log: History,
  filters: readonly ReadFilter[],
  matters: (event: AnyEvent) => boolean,
): Work<readonly number[]> {
  const until = log.head;
  const positions: number[] = [];
  // The kernel maps only the pages that are written.
  const times = new Float64Array(until + 1);
  for (const filter of filters)
    for (const page of log.pages({ ...filter, until })) {
      for (const event of page) {
        if (times[event.position] !== 0 || !matters(event)) continue;
        times[event.position] = happenedAt(log, event);
        positions.push(event.position);
      }
      yield;
    }
  return yield* sorting(positions, (a, b) => (times[a] ?? 0) - (times[b] ?? 0) || a - b);
}

/** A route without a destination leads to every network of its address family. */
const leadsTo = ({ source_cidr, dest_cidr }: RoutePath, network: Cidr): boolean =>
  dest_cidr === null ? source_cidr?.includes(':') === network.includes(':') : overlaps(dest_cidr, network);

function overlaps(cidr: string | null | undefined, network: Cidr): boolean {
  if (cidr == null || !isCidr(cidr) || familyOf(cidr as Cidr) !== familyOf(network)) return false;
  // The parser for both families throws and catches an error for every IPv4 network.
  const family = familyOf(network) === 'ipv4' ? ipaddr.IPv4 : ipaddr.IPv6;
  const [one, length] = family.parseCIDR(cidr);
  const [other, otherLength] = family.parseCIDR(network);
  return one.match(other, Math.min(length, otherLength));
}
