/** The life of a thing or a network: its events in the order of time, each with the values it replaced. */
import ipaddr from 'ipaddr.js';
import type { Cidr, Position, RouteKey, ServiceId } from '../events/brand.ts';
import { isCidr } from '../events/cidr.ts';
import { actorName, type NameOf } from '../events/describe.ts';
import type { AnyEvent } from '../events/envelope.ts';
import { happenedAt } from '../events/event-time.ts';
import { isoTime } from '../events/hlc.ts';
import type { LogReader, ReadFilter } from '../events/log/contract.ts';
import type { Moment } from '../events/moment.ts';
import { type FieldChange, narrate } from '../events/narration.ts';
import { applyChange } from './change.ts';
import { matchesTraffic } from './desired/precedence.ts';
import { isCarried } from './desired/relevant.ts';
import { eachEvent, type Thing } from './directory.ts';
import type { EventSummary } from './drift-history.ts';
import { Fold } from './fold.ts';
import { turn } from './past.ts';
import type { Views } from './views.ts';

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
/** Events or routes handled between two turns of the event loop: about 10 ms. */
const STEPS_A_TURN = 200;
/** Looking one entity up in the index takes about as long as reading so many rows in sequence. */
const ROWS_A_LOOKUP = 20;

export const lifeEvent = (
  log: History,
  event: AnyEvent,
  nameOf: NameOf,
  change: FieldChange = { before: null, after: null },
): LifeEvent => ({
  id: event.id,
  position: event.position,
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
export function pathOf(views: Views, key: RouteKey, nameOf: NameOf): RoutePath | undefined {
  const route = views.routes.get(key);
  const service = route && views.services.get(route.service_id);
  if (route === undefined || service === undefined || !matchesTraffic(route)) return undefined;
  const name = (id: string): string => nameOf(id) ?? id;
  return {
    service_id: service.id,
    service: name(service.id),
    route_id: Number(nameOf(key) ?? route.id),
    source_cidr: route.source_cidr,
    dest_cidr: route.dest_cidr,
    source_peer: name(service.source_peer_id),
    target_peer: name(service.target_peer_id),
    ...(service.fallback_peer_ids && { fallback_peers: service.fallback_peer_ids.map(name) }),
  };
}

/** Folds only the events that concern the question, and yields to other work meanwhile. */
export async function lifeOf(log: History, nameOf: NameOf, question: LifeQuestion): Promise<Life> {
  const { of, since, until, limit } = question;
  const { entities, routesOf } = await concerned(log, of);
  // The outages of a service belong to its own life, not to that of its routes and networks.
  const own = new Set(typeof of === 'string' ? [] : of.map(({ id }) => id));
  const isTold = (event: AnyEvent): boolean =>
    event.type === 'route.include_local_set'
      ? event.data.routes.some((key) => entities.has(key)) && !isDefaultOfNewRoutes(log, event)
      : !ROUTINE.has(event.type) && (event.stream === 'config' ? entities : own).has(event.entity);
  const matters = (event: AnyEvent): boolean => MEMBERSHIP.includes(event.type) || isTold(event);
  const filters: readonly ReadFilter[] =
    entities.size * ROWS_A_LOOKUP > log.head
      ? [{}]
      : [
          { types: [...MEMBERSHIP, 'route.include_local_set'] },
          ...[...entities].map((entity) => ({ entity })),
        ];
  const fold = new Fold(log.forks());
  const events: LifeEvent[] = [];
  const periods: Access[] = [];
  const open = new Map<RouteKey, { readonly path: string; readonly period: Access }>();
  let count = 0;
  let steps = 0;

  const review = (key: RouteKey, network: Cidr, event: LifeEvent): void => {
    const path = pathOf(fold, key, nameOf);
    const service = path && fold.services.get(path.service_id as ServiceId);
    const now = service && isCarried(fold, service) && leadsTo(path, network) ? path : undefined;
    const before = open.get(key);
    if (before?.path === JSON.stringify(now)) return;
    if (before !== undefined) before.period.closed = event;
    open.delete(key);
    if (now === undefined) return;
    const period = { ...now, opened: event, closed: null };
    open.set(key, { path: JSON.stringify(now), period });
    periods.push(period);
  };

  for (const position of await inOrderOfTime(log, filters, matters)) {
    if (++steps % STEPS_A_TURN === 0) await turn();
    const [event] = log.read({ after: (position - 1) as Position, limit: 1 });
    if (event === undefined) continue;
    const told = lifeEvent(log, event, nameOf, applyChange(fold, event));
    if (isTold(event) && !isBefore(told, since) && !isAfter(told, until)) {
      count += 1;
      if (events.push(told) >= 2 * limit) events.splice(0, limit);
    }
    if (typeof of !== 'string') continue;
    const affected = entities.has(event.entity)
      ? [routesOf.get(event.entity) ?? [event.entity as RouteKey]]
      : routesOf.values();
    for (const keys of affected)
      for (const key of keys) {
        review(key, of, told);
        if (++steps % STEPS_A_TURN === 0) await turn();
      }
  }
  const access = periods.filter(
    ({ opened, closed }) => !isAfter(opened, until) && !(closed && hasEnded(closed, since)),
  );
  return {
    events: events.slice(-limit),
    event_count: count,
    access: access.slice(-limit),
    access_count: access.length,
  };
}

const isBefore = ({ position, time }: LifeEvent, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? position < since.position : Date.parse(time) < since.first);
const isAfter = ({ position, time }: LifeEvent, until: Moment | undefined): boolean =>
  until !== undefined && ('position' in until ? position > until.position : Date.parse(time) > until.last);
/** The state at a moment includes the event at that moment. */
const hasEnded = ({ position, time }: LifeEvent, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? position <= since.position : Date.parse(time) <= since.first);

/** A service comes with its routes and a route with its service. A network comes with every route that ever touched it. */
async function concerned(log: History, of: LifeQuestion['of']) {
  const asked = new Set(typeof of === 'string' ? [] : of.map(({ id }) => id));
  const entities = new Set(asked);
  const routesOf = new Map<string, Set<RouteKey>>();
  const hasRoutes = typeof of === 'string' || of.some(({ kind }) => kind === 'service' || kind === 'route');
  const types = typeof of === 'string' ? ['route.added', 'route.updated'] : ['route.added'];
  for await (const { type, entity, data } of eachEvent(hasRoutes ? log.pages({ types }) : [])) {
    if (type !== 'route.added' && type !== 'route.updated') continue;
    const wanted =
      typeof of === 'string'
        ? data.dest_cidr === null || overlaps(data.dest_cidr, of) || overlaps(data.source_cidr, of)
        : asked.has(entity) || asked.has(data.service_id);
    if (!wanted) continue;
    entities.add(entity).add(data.service_id);
    routesOf.set(
      data.service_id,
      (routesOf.get(data.service_id) ?? new Set<RouteKey>()).add(entity as RouteKey),
    );
  }
  return { entities, routesOf };
}

/** Positions, not events: a long life must fit into memory. After a partition the order of arrival is not the order of time. */
async function inOrderOfTime(
  log: History,
  filters: readonly ReadFilter[],
  matters: (event: AnyEvent) => boolean,
): Promise<readonly number[]> {
  const times = new Map<number, number>();
  for (const filter of filters)
    for await (const event of eachEvent(log.pages(filter)))
      if (matters(event)) times.set(event.position, happenedAt(log, event));
  return [...times.keys()].sort((a, b) => (times.get(a) ?? 0) - (times.get(b) ?? 0) || a - b);
}

/** A route without a destination leads to every network of its address family. */
const leadsTo = ({ source_cidr, dest_cidr }: RoutePath, network: Cidr): boolean =>
  dest_cidr === null ? source_cidr?.includes(':') === network.includes(':') : overlaps(dest_cidr, network);

function overlaps(cidr: string | null | undefined, network: Cidr): boolean {
  if (cidr == null || !isCidr(cidr)) return false;
  const [one, length] = ipaddr.parseCIDR(cidr);
  const [other, otherLength] = ipaddr.parseCIDR(network);
  return one.kind() === other.kind() && one.match(other, Math.min(length, otherLength));
}
