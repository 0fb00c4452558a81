/** The life of a thing or a network: its events in the order of time, each with the values it replaced. */

import ipaddr from 'ipaddr.js';
import { RULE_ADDED } from '../../events/access-rules.ts';
import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { reasonOf } from '../../events/explanation.ts';
import { isChecked, typeOf } from '../../events/gate/gate.ts';
import type { LogReader, ReadFilter } from '../../events/log/contract.ts';
import { lossesIn } from '../../events/log/lost-events.ts';
import { ADDS_ROUTE, addsRoute } from '../../events/log/outline.ts';
import { actorName, type NameOf } from '../../events/text/describe.ts';
import { type FieldChange, tellEvent } from '../../events/text/narration.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { type DampedLog, dampedOf, withoutRepeats } from '../../events/time/flapping.ts';
import { tellLate } from '../../events/time/late-changes.ts';
import { ORDINARY_DELAY_MS, refetchedIn } from '../../events/time/refetched.ts';
import { endOf, inForceFrom, joinedAt, lateAround, lateIn, startOf } from '../../events/time/two-times.ts';
import { forEachOf, mapping, sorting, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, Position, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { familyOf, isCidr } from '../../src/vocabulary/net/cidr.ts';
import {
  type Choice,
  choiceOf,
  destinationOf,
  isExcepted,
  isWithin,
} from '../../src/vocabulary/net/route-choice.ts';
import { setsRoutes } from '../../src/vocabulary/route-settings.ts';
import { ALL_SITES, SITE_TYPES } from '../../src/vocabulary/sites.ts';
import type { LateChanges } from '../../src/vocabulary/text/late-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import { listedRules, type ShownRule } from '../access/listing.ts';
import { accessPolicy, dependsOnRoutes } from '../access/policy.ts';
import { matchesTraffic } from '../desired/precedence.ts';
import { isCarried, namedExits } from '../desired/relevant.ts';
import { Fold } from '../fold.ts';
import { matchesOfRoute } from '../sites/matches.ts';
import type { RouteView, ServiceView, Views } from '../views.ts';
import { type Ruled, rulesAbout, underPolicy } from './access-paths.ts';
import { applyChange } from './change.ts';
import type { Thing } from './directory.ts';
import type { EventSummary } from './drift-history.ts';
import { contestedFields } from './explain.ts';
import { createInviters } from './inviter.ts';
import { createJoinSeries } from './join-series.ts';
import { lossesOf } from './losses.ts';
import { createRemarks, type RemarkedLog, type StoryRemarks } from './remarks.ts';
import { rewindsAbout } from './rewinds.ts';
import { crashesAsExit } from './service-ends.ts';
import { CONNECTION_TYPES, impliedPages, servicePages } from './service-events.ts';
import { sitesAbout } from './sites-about.ts';

export type History = RemarkedLog & Pick<LogReader, 'head' | 'read' | 'stored' | 'claims'>;

export type LifeEvent = EventSummary &
  StoryRemarks & { readonly origin_name: string; readonly reason?: string };

/** A route with the path that it opens, by names. */
export interface RoutePath extends Partial<Choice<string>> {
  readonly service_id: string;
  readonly service: string;
  readonly route_id: number;
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
  readonly source_peer: string;
  readonly target_peer: string;
  readonly fallback_peers?: readonly string[];
}

/** An access rule, with the event that added it. A derived rule has none. */
export interface AuthoredRule extends ShownRule {
  readonly added: LifeEvent | null;
}

/** A period in which a route led to a network, and the access rules let the traffic pass. */
export interface Access extends RoutePath {
  /** The first of the `deny` rules that took parts of it away. */
  readonly denied_by?: readonly AuthoredRule[];
  readonly denied_by_count?: number;
  /** The `allow` rule that opened it. */
  readonly allowed_by?: AuthoredRule;
  readonly opened: LifeEvent;
  /** Set if a branch has opened it: the decision that let the branch join. */
  readonly invited?: { readonly peer: string; readonly event: LifeEvent };
  readonly closed: LifeEvent | null;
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
  readonly late: LateChanges | null;
}

const MAX_DENIES = 10;
/** Routine that would bury the changes. */
const isRoutine = ({ type, data }: AnyEvent): boolean =>
  type === 'credential.used' ||
  type === 'handshake.succeeded' ||
  ('traffic' in data && data.traffic?.outcome === 'bypassed');
/** These decide whether the ends of a service are members. */
const MEMBERSHIP = [
  'cluster.created',
  'license.installed',
  'peer.registered',
  'peer.admitted',
  'peer.left',
  'peer.removed',
];
const FOLDED = [...new Set([...MEMBERSHIP, ...SITE_TYPES, ...CONNECTION_TYPES])];
/** Looking one entity up in the index takes about as long as reading so many rows in sequence. */
const ROWS_A_LOOKUP = 20;
/** A clock reading has 48 bits of milliseconds. */
const AFTER_ANY_TIME = 2 ** 48;

export function lifeEvent(
  log: History,
  stored: StoredEvent,
  nameOf: NameOf,
  change: FieldChange = { before: null, after: null },
): LifeEvent {
  const event = log.check(stored);
  return {
    id: event.id,
    position: Math.floor(event.position) as Position,
    time: isoTime(happenedAt(log, event)),
    type: typeOf(event),
    actor: event.actor,
    actor_name: actorName(event.actor, nameOf),
    origin_name: nameOf(event.origin) ?? event.origin,
    text: tellEvent(event, nameOf, change),
    ...reasonOf(log, event),
  };
}

export const eventAt = (log: History, position: number): StoredEvent | undefined =>
  log.stored({ after: (position - 1) as Position, limit: 1 }).next().value?.[0];

export function withAuthor(log: History, nameOf: NameOf, rule: ShownRule): AuthoredRule {
  const [event] = rule.id === null ? [] : log.read({ entity: rule.key, types: RULE_ADDED, limit: 1 });
  return { ...rule, added: event ? lifeEvent(log, event, nameOf) : null };
}

/** New routes get their default in an event of its own, which nobody chose. */
export function isDefaultOfNewRoutes(log: History, stored: StoredEvent): boolean {
  const event = setsRoutes(stored) ? log.check(stored) : undefined;
  if (!event || !isChecked(event) || !setsRoutes(event) || !Object.values(event.data).includes(false))
    return false;
  const [added] = log.read({ entity: event.data.routes[0] ?? '', limit: 1 });
  return added?.correlation_id === event.correlation_id;
}

/** The paths that a route of a running service opens. */
function pathsOf(views: Views, key: RouteKey, nameOf: NameOf): readonly RoutePath[] {
  const route = views.routes.get(key);
  const service = route && views.services.get(route.service_id);
  if (route === undefined || service === undefined || !isCarried(views, service)) return [];
  return matchesOfRoute(views, route)
    .filter(matchesTraffic)
    .map((one) => pathThrough(one, service, nameOf));
}

export function pathThrough(route: RouteView, service: ServiceView, nameOf: NameOf): RoutePath {
  const name = (id: string): string => nameOf(id) ?? id;
  return {
    service_id: service.id,
    service: name(service.id),
    route_id: Number(nameOf(route.key) ?? route.id),
    source_cidr: route.source_cidr,
    dest_cidr: route.dest_cidr,
    ...choiceOf(route),
    source_peer: name(service.source_peer_id),
    target_peer: name(service.target_peer_id),
    ...(service.fallback_peer_ids && { fallback_peers: service.fallback_peer_ids.map(name) }),
  };
}

/** An event with its time. Only those that reach the answer are put into words. */
interface Entry {
  readonly event: StoredEvent;
  readonly ms: number;
  readonly change?: FieldChange;
}

/** A period of access. Its ends are dated by when they took effect. */
interface Period {
  readonly path: RoutePath & Ruled;
  /** The rules that the path names, as they were then. */
  readonly rules: readonly ShownRule[];
  readonly opened: Entry;
  closed?: Entry;
}

const isRule = ({ entity }: StoredEvent): boolean => entity.startsWith('rule_');
const inOrder = (a: Entry, b: Entry): number => a.ms - b.ms || a.event.position - b.event.position;

/** Folds only the events that concern the question: those of a thing as they were made, those of a network as they took effect. */
export function* lifeOf(log: History & DampedLog, nameOf: NameOf, question: LifeQuestion): Work<Life> {
  const { of, since, until, limit } = question;
  const { entities, routesOf, losses } = yield* concerned(log, of);
  const isTold = (stored: StoredEvent): boolean => {
    const event = setsRoutes(stored) ? log.check(stored) : undefined;
    return event && isChecked(event) && setsRoutes(event)
      ? event.data.routes.some((key) => entities.has(key)) && !isDefaultOfNewRoutes(log, event)
      : stored.stream === 'config' && (entities.has(stored.entity) || losses.has(stored.position));
  };
  const matters = (event: StoredEvent): boolean => FOLDED.includes(event.type) || isTold(event);
  const filters: readonly ReadFilter[] =
    entities.size * ROWS_A_LOOKUP > log.head
      ? [{}]
      : [
          { types: FOLDED },
          ...[...routesOf.keys()].map((service) => ({ entity: `routes:${service}`, limit: 16 })),
          ...[...entities].map((entity) => ({ entity, stream: 'config' as const })),
        ];
  const fold = new Fold(log.claims());
  const [joined, inForce, isRefetched] = [joinedAt(log), inForceFrom(log), refetchedIn(log)];
  const periods: Period[] = [];
  const open = new Map<RouteKey, ReadonlyMap<string, Period>>();
  const reviewed = new Map<RouteKey, readonly unknown[]>();
  const overlapping = new Map<Cidr, boolean>();
  let newest: Entry[] = [];
  let count = 0;

  const keep = (entry: Entry): void => {
    if (isBefore(entry, since) || isAfter(entry, until)) return;
    count += 1;
    if (newest.push(entry) >= 2 * limit) newest = newest.sort(inOrder).slice(-limit);
  };

  /** @param joined by gateway, the cause of its own routes */
  function* review(
    keys: readonly Iterable<RouteKey>[],
    network: Cidr,
    last: Entry,
    joined?: ReadonlyMap<string, Entry>,
  ): Work {
    const policy = accessPolicy(fold);
    const shown = new Map(listedRules(fold).map((rule) => [rule.key, rule]));
    const touches = (cidr: Cidr) => overlapping.getOrInsertComputed(cidr, () => overlaps(cidr, network));
    const owners = fold
      .sites()
      .all.flatMap(({ id, networks }) => networks.filter(touches).map((cidr) => `${id} ${cidr}`))
      .join();
    const isOfSite =
      owners !== '' && fold.sites().all.some((site) => site.networks.some((cidr) => isWithin(network, cidr)));
    for (const key of keys.flatMap((some) => [...some])) {
      // Each of hundreds of branches has a route to all sites, and few events change its way to this network.
      const route = fold.routes.get(key);
      const service =
        route?.is_derived && route.source_site_id == null && fold.services.get(route.service_id);
      const inputs =
        service && policy.rules.length === 0 && isCarried(fold, service) ? [route, service, owners] : [];
      const isSame = inputs.length > 0 && inputs.every((one, at) => one === reviewed.get(key)?.[at]);
      reviewed.set(key, inputs);
      if (isSame) continue;
      const cause = (service && joined?.get(service.source_peer_id)) || last;
      const before = open.get(key);
      const now = new Map<string, Period>();
      // The table of sites keeps the traffic to a site from the connection to the internet.
      const isSpared = isOfSite && route?.is_derived && route.dest_cidr !== null;
      for (const routed of isSpared ? [] : pathsOf(fold, key, nameOf).filter((one) => leadsTo(one, network)))
        for (const path of policy.rules.length === 0
          ? [routed]
          : yield* underPolicy(fold, policy, routed, network)) {
          const text = JSON.stringify(path);
          const named: RoutePath & Ruled = path;
          const rules = (named.deniedBy?.slice(0, MAX_DENIES) ?? [named.allowedBy ?? '']).flatMap(
            (one) => shown.get(one) ?? [],
          );
          const period = before?.get(text) ?? now.get(text) ?? { path, rules, opened: cause };
          if (!before?.has(text) && !now.has(text)) periods.push(period);
          now.set(text, period);
        }
      for (const [text, period] of before ?? []) if (!now.has(text)) period.closed = cause;
      open.set(key, now);
      yield;
    }
  }

  const joins = createJoinSeries<Entry>(fold);
  function* reviewJoins(): Work {
    const causes = joins.take();
    const last = [...causes.values()].at(-1);
    if (last && typeof of === 'string') yield* review([...routesOf.values()], of, last, causes);
  }

  const rankOf = (event: StoredEvent): number => {
    const made = happenedAt(log, event);
    if (typeof of !== 'string' || made < joined) return made - AFTER_ANY_TIME;
    const lost = isRefetched(event);
    // Between the last position before the restore and the next one.
    return lost
      ? log.positionAt(lost.until - 1) +
          1 -
          (lost.until - made) / (lost.until - lost.from + 2 * ORDINARY_DELAY_MS)
      : event.position;
  };
  const positions = yield* ranked(log, filters, matters, rankOf);
  for (const [at, position] of positions.entries()) {
    const event = eventAt(log, position);
    if (event === undefined) continue;
    const isJoin = typeof of === 'string' && joins.isPart(log.check(event), isTold(event));
    if (!isJoin) yield* reviewJoins();
    // The former values cost as much as there are sites.
    const isNamed = isTold(event) || (typeof of === 'string' && !isJoin);
    const entry = { event, ms: happenedAt(log, event), ...(isNamed && { change: applyChange(fold, event) }) };
    if (!isNamed) fold.apply(event);
    if (isTold(event)) keep(entry);
    if (isJoin && event.type === 'peer.site_set') joins.add(event.entity, { ...entry, ms: inForce(event) });
    yield;
    if (typeof of !== 'string' || isJoin || setsRoutes(event) || !isChecked(log.check(event))) continue;
    // The rules of one request take effect together.
    const next = isRule(event) ? eventAt(log, positions[at + 1] ?? log.head + 1) : undefined;
    if (next && isRule(next) && next.correlation_id === event.correlation_id) continue;
    // A route can be the exception that opens the other routes of its entry.
    const isAlone = entities.has(event.entity) && !isRule(event) && !dependsOnRoutes(fold.sites());
    const affected = isAlone
      ? [routesOf.get(event.entity) ?? [event.entity as RouteKey]]
      : [...routesOf.values()];
    yield* review(affected, of, { ...entry, ms: inForce(event) });
  }
  yield* reviewJoins();
  // The outages of a service belong to its own life, not to that of its routes and networks.
  // A gateway's life also has the ways of this host's traffic to its site.
  const observed =
    typeof of === 'string'
      ? []
      : [...of.map(({ id }) => id), ...entities.values().filter((id) => id.startsWith('site_'))];
  for (const entity of new Set(observed))
    for (const pages of [withoutRepeats(log, log.pages({ entity, stream: 'local' })), dampedOf(log, entity)])
      for (const page of pages) {
        for (const event of page) if (!isRoutine(event)) keep({ event, ms: happenedAt(log, event) });
        yield;
      }
  for (const { kind, id } of typeof of === 'string' ? [] : of)
    if (kind === 'service')
      for (const event of yield* crashesAsExit(log, id)) keep({ event, ms: happenedAt(log, event) });
  // The lost events may have been about anything. The life of the host itself has the record already.
  if (entities.size > 0 && !entities.has(log.origin))
    for (const event of lossesIn(log)) keep({ event, ms: happenedAt(log, event) });
  for (const event of rewindsAbout(log, entities)) keep({ event, ms: happenedAt(log, event) });
  const { inStory } = createRemarks(log, nameOf);
  const tell = ({ event, change }: Entry): LifeEvent => ({
    ...lifeEvent(log, event, nameOf, change),
    ...inStory(event, contestedFields(fold, event)),
  });
  const authored = (rule: ShownRule) => withAuthor(log, nameOf, rule);
  const invitationBehind = createInviters(log);
  function invited({ event }: Entry): Pick<Access, 'invited'> {
    const found = invitationBehind(event);
    return found
      ? { invited: { peer: nameOf(found.peer) ?? found.peer, event: lifeEvent(log, found.event, nameOf) } }
      : {};
  }
  const isAsked = ({ opened, closed }: Period): boolean =>
    !isAfter(opened, until) && !(closed && hasEnded(closed, since));
  const asked: Period[] = [];
  yield* forEachOf(periods, (period) => {
    if (isAsked(period)) asked.push(period);
  });
  const ends = new Set<string>(
    [...routesOf.keys()].flatMap((id) => endsOf(fold.services.get(id as ServiceId))),
  );
  const late = (typeof of === 'string' ? lateAround : lateIn)(log, startOf(since), endOf(until));
  const concerns = (event: AnyEvent): boolean =>
    isTold(event) || (typeof of === 'string' && MEMBERSHIP.includes(event.type) && ends.has(event.entity));
  return {
    leading: [...new Set(periods.map(({ path }) => path.service_id))],
    events: yield* mapping(newest.sort(inOrder).slice(-limit), tell),
    event_count: count,
    access: yield* mapping(
      asked.slice(-limit),
      ({ path: { deniedBy, allowedBy, ...path }, rules, opened, closed }) => ({
        ...path,
        ...(deniedBy && { denied_by: rules.map(authored), denied_by_count: deniedBy.length }),
        ...(allowedBy !== undefined && rules[0] && { allowed_by: authored(rules[0]) }),
        opened: tell(opened),
        ...invited(opened),
        closed: closed ? tell(closed) : null,
      }),
    ),
    access_count: asked.length,
    late: (yield* tellLate(log, late, nameOf, concerns)) ?? null,
  };
}

/** The entry and the exits of a service. */
export const endsOf = (service: ServiceView | undefined): readonly string[] =>
  service ? [service.source_peer_id, ...namedExits(service)] : [];

/** A damped event lies between two positions. */
const placeOf = ({ event }: Entry): number => Math.floor(event.position);
const isBefore = (entry: Entry, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? placeOf(entry) < since.position : entry.ms < since.first);
const isAfter = (entry: Entry, until: Moment | undefined): boolean =>
  until !== undefined && ('position' in until ? placeOf(entry) > until.position : entry.ms > until.last);
/** The state at a moment includes the event at that moment. */
const hasEnded = (entry: Entry, since: Moment | undefined): boolean =>
  since !== undefined && ('position' in since ? placeOf(entry) <= since.position : entry.ms <= since.first);

/** A service comes with its routes and the loss of its peers, and a route with its service. A network comes with every route and access rule that ever touched it. */
export function* concerned(log: History, of: LifeQuestion['of']) {
  const entities = new Set(typeof of === 'string' ? [] : of.map(({ id }) => id));
  const routesOf = new Map<string, Set<RouteKey>>();
  const types = ADDS_ROUTE;
  const { sites, changes } = yield* sitesAbout(
    log,
    typeof of === 'string' ? (cidr) => overlaps(cidr, of) : entities,
  );
  for (const id of typeof of === 'string' ? yield* rulesAbout(log, of, sites) : sites) entities.add(id);
  const isNamed = (site: string | null) => (site === ALL_SITES ? sites.size > 0 : sites.has(site ?? ''));
  const filters: readonly ReadFilter[] =
    typeof of === 'string'
      ? [{ types }, { types: ['route.updated'], setsNetwork: true }]
      : of.map(({ kind, id }) => (kind === 'service' ? { types, service: id } : { types, entity: id }));
  for (const filter of filters)
    for (const page of servicePages(log, filter)) {
      for (const event of page) {
        if (!addsRoute(event) && event.type !== 'route.updated') continue;
        const { entity, data } = event;
        const { source_site_id = null, dest_site_id = null } =
          event.type === 'route.site_added' ? event.data : {};
        const wanted =
          typeof of !== 'string' ||
          ((data.dest_cidr ?? dest_site_id) === null && 'dest_cidr' in data) ||
          isNamed(dest_site_id) ||
          isNamed(source_site_id) ||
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
  const losses = new Set<number>(changes);
  for (const { kind, id } of typeof of === 'string' ? [] : of)
    if (kind === 'service') for (const { position } of yield* lossesOf(log, id)) losses.add(position);
  // A connection begins and ends with a change of the sites.
  for (const page of impliedPages(log, {
    types: ['service.created', 'service.deleted', 'route.site_added'],
  })) {
    for (const { entity, position } of page) if (entities.has(entity)) losses.add(position);
    yield;
  }
  return { entities, routesOf, losses };
}

/** Positions, not events: a long life must fit into memory. */
function* ranked(
  log: History,
  filters: readonly ReadFilter[],
  matters: (event: StoredEvent) => boolean,
  rankOf: (event: StoredEvent) => number,
): Work<readonly number[]> {
  const until = log.head;
  const positions: number[] = [];
  // The kernel maps only the pages that are written.
  const times = new Float64Array(until + 1);
  for (const filter of filters)
    for (const page of log.stored({ ...filter, until })) {
      for (const event of page) {
        if (times[event.position] !== 0 || !matters(event)) continue;
        times[event.position] = rankOf(event);
        positions.push(event.position);
      }
      yield;
    }
  return yield* sorting(positions, (a, b) => (times[a] ?? 0) - (times[b] ?? 0) || a - b);
}

/** A route without a destination leads to every network of its address family. */
const leadsTo = (path: RoutePath, network: Cidr): boolean =>
  overlaps(destinationOf(path), network) && !isExcepted(path, network);

function overlaps(cidr: string | null | undefined, network: Cidr): boolean {
  if (cidr == null || !isCidr(cidr) || familyOf(cidr as Cidr) !== familyOf(network)) return false;
  // The parser for both families throws and catches an error for every IPv4 network.
  const family = familyOf(network) === 'ipv4' ? ipaddr.IPv4 : ipaddr.IPv6;
  const [one, length] = family.parseCIDR(cidr);
  const [other, otherLength] = family.parseCIDR(network);
  return one.match(other, Math.min(length, otherLength));
}
