/**
 * Damps the recording of local events that keep recurring. They go into one summary, which is saved after each of them and
 * appended every few minutes. Nothing that acts on an outage reads these events, so failover is not delayed.
 */

import type { EventType } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Log } from '../../events/log/contract.ts';
import { MAX_DATA_BYTES } from '../../events/schema-check.ts';
import { CALM_MS, type DampedLog, FLAPPING, openSummary, type Summary } from '../../events/time/flapping.ts';
import type { EventId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

const REVIEW_MS = 60_000;
/** 288 summaries a day, of about 8 KB for a peer with 50 services that flaps every minute. */
const SUMMARY_MS = 300_000;
/** Bounds the size of one event: 1,000 ids are 33 KB. */
const MOST_ENTITIES = 1_000;
/** Bounds the memory of the summaries that wait for room on the disk. */
const MOST_WAITING = 256;

interface Rule {
  /** Events of one entity and topic are counted together. */
  readonly topic: string;
  /** Events of a series that are written as usual. */
  readonly free: number;
  /** The state of the entity that the event sets. Its last damped event is written again when the series ends. */
  readonly sets?: string;
}

/** Three outages. */
const outage = (topic: string): Rule => ({ topic, free: 6, sets: topic });
/** One outage can take four passes of a reconciler. */
const pass = (topic: string): Rule => ({ topic, free: 20, sets: 'pass' });

/** One outage can take four switches, with those of a standby. */
const SWITCH: Rule = { topic: 'paths', free: 12, sets: 'paths' };

/** Each event has its own times, so none is written again. */
const SILENCE: Rule = { topic: 'silence', free: 6 };

const RULES: Partial<Record<EventType, Rule>> = {
  'peer.unreachable': outage('contact'),
  'peer.reachable': outage('contact'),
  'peer.silence_began': SILENCE,
  'peer.silence_ended': SILENCE,
  'service.unreachable': outage('contact'),
  'service.standby_only': outage('contact'),
  'service.reachable': outage('contact'),
  'service.tunnel_down': outage('tunnel'),
  'service.tunnel_standby_only': outage('tunnel'),
  'service.tunnel_up': outage('tunnel'),
  'tunnel.passed_by': outage('tunnel'),
  'tunnel.resumed': outage('tunnel'),
  'peer.path_failed': SWITCH,
  'peer.path_restored': SWITCH,
  'peer.standby_began': SWITCH,
  'peer.standby_ended': SWITCH,
  'site.way_changed': SWITCH,
  'handshake.succeeded': { topic: 'session', free: 6 },
  'handshake.failed': { topic: 'refusal', free: 6 },
  'clock.skew_detected': { topic: 'clock', free: 6 },
  'networks.changed': { topic: 'networks', free: 12, sets: 'networks' },
  'routing.rules_changed': { topic: 'rules', free: 12, sets: 'rules' },
  'reconcile.applied': pass('applied'),
  'reconcile.failed': pass('failed'),
  'drift.found': pass('found'),
  'drift.repaired': pass('repaired'),
};

const ruleOf = (event: AnyNewEvent): Rule | undefined => {
  if (event.type === 'peer.fallback_began' || event.type === 'peer.fallback_ended')
    return outage(event.data.fallback);
  return event.type === 'service.exit_changed' ? outage(event.data.plane) : RULES[event.type];
};

/** Damping begins with a recovery, so a program that knows no summaries sees one long outage. */
const beginsOutage = ({ type }: AnyNewEvent): boolean =>
  /\.(unreachable|silence_began|passed_by|tunnel_down|(tunnel_)?standby_only)$/.test(type);

/** Events of one entity and topic, with no pause of `CALM_MS` between them. */
interface Series {
  readonly entity: string;
  count: number;
  lastAt: number;
  damped: boolean;
}

export interface DamperDeps {
  readonly clock: Clock;
  readonly log: DampedLog & Pick<Log, 'head' | 'meta' | 'subscribe'>;
  readonly newId: () => EventId;
  readonly append: (events: readonly AnyNewEvent[]) => void;
  readonly onError: (error: unknown) => void;
}

const inChunks = <T>(all: readonly T[]): T[][] =>
  Array.from({ length: Math.ceil(all.length / MOST_ENTITIES) }, (_, n) =>
    all.slice(n * MOST_ENTITIES, (n + 1) * MOST_ENTITIES),
  );

const notices = (type: 'flapping.started' | 'flapping.ended', series: readonly Series[]): AnyNewEvent[] =>
  inChunks([...new Set(series.map(({ entity }) => entity))]).map((entities) => ({
    type,
    entity: FLAPPING,
    data: { entities },
  }));

type Packed = Summary['data']['events'][number];

function pack(events: readonly AnyNewEvent[]): Packed[] {
  const groups = new Map<string, Packed>();
  for (const { type, entity, data } of events) {
    const key = JSON.stringify([type, data]);
    const group: Packed = groups.get(key) ?? { type, entities: [], data: { ...data } };
    group.entities.push(entity);
    groups.set(key, group);
  }
  return [...groups.values()].flatMap((one) =>
    inChunks(one.entities).map((entities) => ({ ...one, entities })),
  );
}

function extended({ id, data }: Summary, packed: Packed, at_ms: number, after: number): Summary {
  const text = JSON.stringify(packed);
  const known = data.events.findIndex((one) => one.type === packed.type && JSON.stringify(one) === text);
  const events = known < 0 ? [...data.events, packed] : data.events;
  const event = known < 0 ? data.events.length : known;
  return { id, data: { events, occurrences: [...data.occurrences, { event, at_ms, after }] } };
}

/** Readers order the events of two summaries by their positions, so these must differ. */
const placedAfter = ({ id, data }: Summary, after: number): Summary => ({
  id,
  data: { ...data, occurrences: data.occurrences.map((one) => ({ ...one, after })) },
});

export function createDamper({ clock, log, newId, append, onError }: DamperDeps) {
  const allSeries = new Map<string, Series>();
  /** By entity and state: the newest event, if it was damped. */
  const unwritten = new Map<string, { readonly event: AnyNewEvent; readonly series: Series }>();
  /** By reconciler: the position of its last pass, unless a fault was written since. */
  const passes = new Map<string, number>();
  let lastChange = 0;
  let open: Summary | undefined;
  /** Closed summaries that could not be appended yet, oldest first. */
  const waiting: Summary[] = [];
  let isSaved = true;
  let summaryDue = 0;
  let cancelReview: (() => void) | undefined;
  let unsubscribe: (() => void) | undefined;

  /** On a full disk the summary stays in memory, and the next review tries again. */
  function attempt(write: () => void): void {
    try {
      write();
    } catch (error) {
      onError(error);
    }
  }

  function appendSummary(): void {
    // The oldest stays, because the saved row holds it.
    if (open !== undefined && waiting.push(open) > MOST_WAITING) waiting.splice(1, 1);
    open = undefined;
    appendWaiting();
    isSaved = true;
  }

  function appendWaiting(): void {
    for (let summary = waiting[0]; summary !== undefined; summary = waiting[0]) {
      append([{ type: 'flapping.summarised', entity: FLAPPING, ...summary }]);
      waiting.shift();
      if (waiting[0] !== undefined) waiting[0] = placedAfter(waiting[0], log.head);
      else open &&= placedAfter(open, log.head);
    }
  }

  /** The row has room for one summary, and a waiting one must not be overwritten. */
  function save(): void {
    isSaved = false;
    appendWaiting();
    log.meta.set(FLAPPING, JSON.stringify(open));
    isSaved = true;
  }

  function hold(packed: Packed): void {
    const longer = open && extended(open, packed, clock.now(), log.head);
    if (longer !== undefined && Buffer.byteLength(JSON.stringify(longer)) <= MAX_DATA_BYTES) {
      open = longer;
      return;
    }
    attempt(appendSummary);
    open = extended({ id: newId(), data: { events: [], occurrences: [] } }, packed, clock.now(), log.head);
    summaryDue = clock.monotonic() + SUMMARY_MS;
  }

  /** Ends the series that have had no event since a time. */
  function review(calmSince: number): void {
    const isOver = ({ lastAt }: Series): boolean => lastAt <= calmSince;
    const ended = [...allSeries.values()].filter((series) => series.damped && isOver(series));
    if (ended.length > 0 || !isSaved || clock.monotonic() >= summaryDue) appendSummary();
    const last = [...unwritten].filter(([, { series }]) => isOver(series));
    if (ended.length > 0)
      append([...notices('flapping.ended', ended), ...last.map(([, { event }]) => event)]);
    for (const [key] of last) unwritten.delete(key);
    for (const [key, series] of allSeries) if (isOver(series)) allSeries.delete(key);
  }

  function schedule(): void {
    if (allSeries.size === 0 && open === undefined && waiting.length === 0) return;
    cancelReview ??= clock.after(REVIEW_MS, () => {
      cancelReview = undefined;
      attempt(() => review(clock.monotonic() - CALM_MS));
      schedule();
    });
  }

  /** Undefined for a pass that follows a change of the configuration or a written fault: that is no repetition. */
  function count(event: AnyNewEvent, { topic }: Rule): Series | undefined {
    const { entity } = event;
    if (event.type === 'reconcile.applied') {
      const previous = passes.get(entity) ?? -1;
      passes.set(entity, event.data.position);
      if (previous < lastChange) return undefined;
    }
    const series = allSeries.get(`${entity} ${topic}`) ?? { entity, count: 0, lastAt: 0, damped: false };
    allSeries.set(`${entity} ${topic}`, series);
    series.count += 1;
    series.lastAt = clock.monotonic();
    return series;
  }

  return {
    /** Appends the summary that a crash left open. */
    start(): void {
      unsubscribe = log.subscribe((events) => {
        lastChange = events.findLast(({ stream }) => stream === 'config')?.position ?? lastChange;
      });
      attempt(() => {
        open = openSummary(log);
        appendSummary();
      });
    },

    /** Keeps the damped events, and returns those that the caller must append. Never throws. */
    damp(events: readonly AnyNewEvent[]): readonly AnyNewEvent[] {
      if (unsubscribe === undefined) return events;
      const written: AnyNewEvent[] = [];
      const held: AnyNewEvent[] = [];
      const begun: Series[] = [];
      for (const event of events) {
        const rule = ruleOf(event);
        const series = rule && count(event, rule);
        if (rule && series?.damped === false && series.count > rule.free && !beginsOutage(event)) {
          series.damped = true;
          begun.push(series);
        }
        const state = `${event.entity} ${rule?.sets}`;
        if (series?.damped) {
          held.push(event);
          if (rule?.sets !== undefined) unwritten.set(state, { event, series });
        } else {
          written.push(event);
          unwritten.delete(state);
          if (event.type !== 'reconcile.applied') passes.delete(event.entity);
        }
      }
      for (const packed of pack(held)) hold(packed);
      if (held.length > 0) attempt(save);
      schedule();
      return [...written, ...notices('flapping.started', begun)];
    },

    /** Appends the open summary now. The series stay damped. Never throws. */
    flush: (): void => attempt(appendSummary),

    /** False while a crash would lose damped events. */
    isSaved: (): boolean => isSaved,

    stop(): void {
      unsubscribe?.();
      unsubscribe = undefined;
      cancelReview?.();
      attempt(() => review(Number.POSITIVE_INFINITY));
    },
  };
}
