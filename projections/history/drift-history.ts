import type { EventData } from '../../events/catalogue.ts';
import type { AnyEvent, ArcticEvent, Entry } from '../../events/envelope.ts';
import { typeOf } from '../../events/gate/gate.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { actorName, describeEvent, type NameOf } from '../../events/text/describe.ts';
import { tellEvent } from '../../events/text/narration.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { type DampedLog, type Surroundings, surroundings } from '../../events/time/flapping.ts';
import {
  type Gap,
  gapAt,
  gapBetween,
  lastBoundary,
  nextBoundary,
  type RunLog,
} from '../../events/time/gaps.ts';
import type { EventId, PeerId, Position, ServiceId } from '../../src/vocabulary/brand.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { CAUSES } from '../../src/vocabulary/time/period.ts';
import type { DesiredName } from '../desired/contract.ts';
import { timeOf } from '../folds/stamp.ts';
import { namesIn } from '../names.ts';
import type { Views } from '../views.ts';
import { desiredThen } from './desired-then.ts';
import type { EventSource } from './past.ts';

/** The reconcilers, and the part of the desired state each of them follows. */
const FOLLOWS = {
  network: 'interfaces',
  firewall: 'firewall',
  tproxy: 'tproxy',
  iptun: 'iptun',
} as const satisfies Record<string, DesiredName>;
export type FollowerName = keyof typeof FOLLOWS;

type History = Pick<LogReader, 'chain' | 'chains' | 'stored' | 'head' | 'positionAt'> & DampedLog & RunLog;
type Passed = 'reconcile.applied' | 'drift.repaired';
type Transition = { [T in Passed | 'reconcile.failed' | 'drift.found']: ArcticEvent<T> }[
  | Passed
  | 'reconcile.failed'
  | 'drift.found'];

const TRANSITIONS = ['reconcile.applied', 'reconcile.failed', 'drift.found', 'drift.repaired'] as const;
export const PASSES: readonly Passed[] = ['reconcile.applied', 'drift.repaired'];
const AGENT = ['agent.started', 'agent.stopped'] as const;

export interface Culprit {
  readonly pid: number | null;
  readonly program: string | null;
}

export interface DriftSince {
  readonly time: string;
  /** False: not before this time, when a pass last found everything in place. */
  readonly exact: boolean;
  readonly event_id: EventId | null;
  readonly position: Position | null;
  /** Why it is not repaired. */
  readonly reason: string | null;
  readonly by: Culprit | null;
}

/** Since when a reconciler's part differs, given that it does now. `lastPass`: when a pass last ended. */
export function driftSince(log: History, reconciler: string, lastPass: string | null): DriftSince | null {
  let failed: ArcticEvent<'reconcile.failed'> | undefined;
  for (const event of latest(log, reconciler)) {
    if (event.type === 'reconcile.failed') {
      failed = event;
      continue;
    }
    if (event.type === 'drift.found') return { ...placed(log, event), reason: failed?.data.reason ?? null };
    break;
  }
  if (failed !== undefined) return { ...placed(log, failed), reason: failed.data.reason };
  if (lastPass === null) return null;
  return { time: lastPass, exact: false, event_id: null, position: null, reason: null, by: null };
}

/** When a difference was first found of all the passes since that have found it again, the newest included. */
export type ItemSince = Omit<DriftSince, 'exact' | 'reason'>;

/**
 * Since when each of these items differs, given that they do now. Without an entry: no pass has written it down yet, or the newest
 * event leaves it out, as one of many differences.
 */
export function itemsSince(
  log: History,
  reconciler: string,
  items: readonly string[],
): ReadonlyMap<string, ItemSince> {
  const found = new Map<string, ItemSince>();
  const open = new Set(items);
  for (const event of latest(log, reconciler)) {
    if (open.size === 0 || event.type === 'reconcile.applied' || event.type === 'drift.repaired') break;
    if (event.type !== 'drift.found') continue;
    const { exact: _, ...since } = placed(log, event);
    const { differences, total } = event.data;
    const listed = new Set(differences.map(({ item }) => item));
    for (const item of [...open]) {
      if (listed.has(item)) found.set(item, since);
      // Of more than are listed it cannot be told: what an older event says then counts.
      else if (differences.length === total) open.delete(item);
    }
  }
  return found;
}

/** A fight is over when so long nothing was undone: what was undone before is another story. */
const FIGHT_GAP_MS = 120_000;

export interface Undoing {
  /** A long fight is counted in part. */
  readonly times: number;
  /** Who did it last, where the kernel tells. */
  readonly by: Culprit | null;
}

/** How often each of these items was changed back after its repair, until now and with no long peace between. */
export function undoings(
  log: History,
  reconciler: string,
  items: readonly string[],
): ReadonlyMap<string, Undoing> {
  const undone = new Map<string, Undoing>();
  const wanted = new Set(items);
  let findings = 0;
  let laterMs = Number.POSITIVE_INFINITY;
  for (const event of latest(log, reconciler, ['drift.found'])) {
    if (event.type !== 'drift.found') continue;
    const ms = happenedAt(log, event);
    findings += 1;
    if (findings > 1 && laterMs - ms > FIGHT_GAP_MS) break;
    laterMs = ms;
    for (const { item } of event.data.differences) {
      if (!wanted.has(item)) continue;
      const known = undone.get(item);
      undone.set(item, { times: (known?.times ?? 0) + 1, by: known ? known.by : culpritOf(event) });
    }
  }
  return undone;
}

const placed = (log: Pick<LogReader, 'recordedAt'>, event: Transition): Omit<DriftSince, 'reason'> => ({
  time: isoTime(happenedAt(log, event)),
  exact: true,
  event_id: event.id,
  position: Math.floor(event.position) as Position,
  by: culpritOf(event),
});

const culpritOf = (event: Transition): Culprit | null =>
  event.type === 'drift.found' && (event.data.pid !== null || event.data.program !== null)
    ? { pid: event.data.pid, program: event.data.program }
    : null;

/** An event as much as a person asks for, and in one line. */
export interface EventSummary {
  readonly id: EventId;
  readonly position: Position;
  readonly time: string;
  readonly type: string;
  readonly actor: AnyEvent['actor'];
  readonly actor_name: string;
  readonly text: string;
}

/** The last event about the route or service behind a difference; null where nothing in the log stands behind it. */
export function lastEventBehind(
  log: Pick<LogReader, 'pages'>,
  views: Views,
  difference: { readonly service_id?: ServiceId | undefined; readonly route?: number | undefined },
): EventSummary | null {
  const { service_id: service, route: number } = difference;
  if (service === undefined) return null;
  const route = number === undefined ? undefined : views.routes.byNumber(service, number);
  for (const entity of route === undefined ? [service] : [route.key, service]) {
    const [event] = log.pages({ entity, limit: 1 }, { reverse: true }).next().value ?? [];
    if (event !== undefined) return summaryOf(event, namesIn(views));
  }
  return null;
}

export const summaryOf = (event: Entry, nameOf: NameOf): EventSummary => ({
  id: event.id,
  position: event.position,
  time: timeOf(event.hlc),
  type: typeOf(event),
  actor: event.actor,
  actor_name: actorName(event.actor, nameOf),
  text: tellEvent(event, nameOf),
});

export interface StateThen {
  readonly reconciler: FollowerName;
  readonly state: 'matched' | 'drifted' | 'pending' | 'failed' | 'stopped' | 'unknown';
  readonly text: string;
  readonly desired_digest: string | null;
  readonly applied_digest: string | null;
  /** The event that says so. */
  readonly event_id: EventId | null;
  /** When that ended, where it has. */
  readonly until: { readonly time: string; readonly event_id: EventId } | null;
  readonly by: Culprit | null;
  readonly differences: EventData['drift.found']['differences'];
}

export interface DriftThen {
  readonly at: string;
  readonly position: Position;
  readonly drift: boolean;
  readonly reconcilers: readonly StateThen[];
}

/**
 * Whether the kernel and the engines matched what was desired at a moment of the past, from what this host wrote down
 * then: each pass left the digest of what it applied, and the log, folded up to the moment, has the digest of what was desired.
 * A position past the end of the log is its end, as for a replay.
 */
export async function driftAt(
  log: History,
  local: PeerId,
  moment: { readonly position: Position } | { readonly ms: number },
  source: EventSource = log,
): Promise<DriftThen> {
  const position =
    'position' in moment ? (Math.min(moment.position, log.head) as Position) : log.positionAt(moment.ms);
  // Before the first event there is no time but the one at which that ended.
  const ms = 'ms' in moment ? moment.ms : (log.recordedAt(Math.max(position, 1) as Position) ?? 0);
  const [agent] = log
    .pages({ types: AGENT, until: position, origin: local, limit: 1 }, { reverse: true })
    .next().value ?? [undefined];
  const names = Object.keys(FOLLOWS) as FollowerName[];
  const around = surroundings(log, { ...moment, position });
  const gap = gapAt(log, { position, ms });
  const last = new Map(names.map((name) => [name, newest(around, name)]));
  const passes = names.flatMap((name) => {
    const event = last.get(name);
    return event?.type === 'reconcile.applied' ? [{ part: FOLLOWS[name], ...event.data }] : [];
  });
  const { digests, outdated } = await desiredThen(source, local, position, passes);
  const reconcilers = names.map((name) =>
    stateThen(log, {
      name,
      position,
      gap,
      around,
      last: last.get(name),
      agent: agent as AnyEvent | undefined,
      desired: digests.get(FOLLOWS[name]) ?? null,
      isOutdated: outdated.has(FOLLOWS[name]),
    }),
  );
  return {
    at: new Date(ms).toISOString(),
    position,
    drift: reconcilers.some(({ state }) => state !== 'matched'),
    reconcilers,
  };
}

const newest = (around: Surroundings, reconciler: string) =>
  around.before({ entity: entityOf(reconciler), types: TRANSITIONS }).next().value as Transition | undefined;

interface Then {
  readonly name: FollowerName;
  readonly position: Position;
  readonly gap: Gap | undefined;
  readonly desired: string | null;
  /** The desired state has changed since the last pass. */
  readonly isOutdated: boolean;
  readonly around: Surroundings;
  readonly last: Transition | undefined;
  readonly agent: AnyEvent | undefined;
}

function stateThen(
  log: History,
  { name: reconciler, position, gap, around, last, agent, desired, isOutdated }: Then,
): StateThen {
  const whenOf = (event: AnyEvent): string => isoTime(happenedAt(log, event));
  const nothing = { by: null, differences: [], until: null };
  const digests = { desired_digest: desired, applied_digest: null };
  if (gap !== undefined) {
    const { cause, from, end } = gap;
    return {
      reconciler,
      state: 'unknown',
      text: `${CAUSES[cause]}: no record exists ${end ? `between ${isoTime(from)} and ${whenOf(end)}` : `after ${isoTime(from)}`}`,
      ...digests,
      desired_digest: null,
      event_id: end?.id ?? null,
      ...nothing,
    };
  }
  if (agent?.type === 'agent.stopped') {
    const text = `the agent had stopped at ${whenOf(agent)}`;
    return { reconciler, state: 'stopped', text, ...digests, event_id: agent.id, ...nothing };
  }
  if (last === undefined) {
    const text = 'no pass is recorded by then';
    return { reconciler, state: 'unknown', text, ...digests, event_id: null, ...nothing };
  }
  if (agent !== undefined && last.position < agent.position) {
    const text = `the agent had started at ${whenOf(agent)} and had completed no pass`;
    return { reconciler, state: 'pending', text, ...digests, event_id: agent.id, ...nothing };
  }
  const end = nextBoundary(log, position);
  const next = (types: readonly Transition['type'][]) => {
    const event = around.next({ entity: entityOf(reconciler), types }) as Transition | undefined;
    return event && end && event.position > end.position ? undefined : event;
  };
  /** No state is known to outlast its run of the agent. */
  const ended = (event: Transition | undefined): StateThen['until'] => {
    if (event !== undefined) return { time: whenOf(event), event_id: event.id };
    if (end === undefined) return null;
    const from = gapBetween(log, lastBoundary(log, position), end)?.from;
    return { time: from === undefined ? whenOf(end) : isoTime(from), event_id: end.id };
  };
  const told = { reconciler, desired_digest: desired, event_id: last.id, by: culpritOf(last) };
  const at = whenOf(last);
  switch (last.type) {
    case 'drift.found': {
      const text = `${describeEvent(last)}; found at ${at}`;
      const { differences } = last.data;
      return {
        ...told,
        state: 'drifted',
        text,
        applied_digest: null,
        until: ended(next(PASSES)),
        differences,
      };
    }
    case 'reconcile.failed': {
      const text = `${describeEvent(last)}; since ${at}`;
      return {
        ...told,
        state: 'failed',
        text,
        applied_digest: null,
        until: ended(next(PASSES)),
        differences: [],
      };
    }
    default: {
      const { digest } = last.data;
      if (!isOutdated) {
        const broken = next(['reconcile.failed', 'drift.found']);
        const by = broken === undefined ? null : culpritOf(broken);
        const text = `applied at ${at}${broken === undefined ? '' : `; ${describeEvent(broken)} at ${whenOf(broken)}`}`;
        return {
          ...told,
          by,
          state: 'matched',
          text,
          applied_digest: digest,
          until: ended(broken),
          differences: [],
        };
      }
      const later = next(['reconcile.applied']);
      const text = `the desired state was not applied yet: the last pass was at ${at}${later === undefined ? '' : `, the next at ${whenOf(later)}`}`;
      return {
        ...told,
        state: 'pending',
        text,
        applied_digest: digest,
        until: ended(later),
        differences: [],
      };
    }
  }
}

const entityOf = (reconciler: string): string => `reconciler:${reconciler}`;

/** Bounds the cost of a fault that has lasted for months. */
const MOST_LATEST = 500;

/** The latest events of a reconciler, newest first. */
function* latest(
  log: History,
  reconciler: string,
  types: readonly Transition['type'][] = TRANSITIONS,
): Generator<Transition> {
  const now = surroundings(log, { position: log.head, ms: Number.POSITIVE_INFINITY });
  let count = 0;
  for (const event of now.before({ entity: entityOf(reconciler), types })) {
    yield event as Transition;
    if (++count === MOST_LATEST) return;
  }
}
