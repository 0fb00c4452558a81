/** Reads the events that the damper (src/agent/damper.ts) packed into summaries, as if the log held each of them. */
import type { EventId, Position } from '../../src/vocabulary/brand.ts';
import { formatHlc } from '../../src/vocabulary/time/hlc.ts';
import type { EventData } from '../catalogue.ts';
import type { AnyEvent } from '../envelope.ts';
import type { LogReader } from '../log/contract.ts';

/** The entity of the `flapping.*` events, and the key of the open summary in the log's `meta` table. */
export const FLAPPING = 'flapping';
/** Flapping has ended after this time without a transition. */
export const CALM_MS = 600_000;

export interface Summary {
  readonly id: EventId;
  readonly data: EventData['flapping.summarised'];
}

export type DampedLog = Pick<LogReader, 'origin' | 'pages' | 'recordedAt' | 'clockCorrection' | 'meta'>;

export interface DampedFilter {
  readonly entity?: string;
  readonly types?: readonly string[];
  readonly after?: Position;
  readonly until?: Position;
}

function* stored(log: DampedLog, range: DampedFilter, reverse: boolean): Generator<Summary, undefined> {
  for (const page of log.pages({ ...range, types: ['flapping.summarised'], limit: 1 }, { reverse }))
    for (const event of page) if (event.type === 'flapping.summarised') yield event;
}

/** The summary that is still being filled. Its row stays behind when it is appended. */
export function openSummary(log: DampedLog): Summary | undefined {
  const text = log.meta?.get(FLAPPING);
  const open = text === undefined ? undefined : (JSON.parse(text) as Summary);
  return open && open.id !== stored(log, {}, true).next().value?.id ? open : undefined;
}

/** Oldest first, the open one last. */
export function* summariesAfter(log: DampedLog, after: Position): Generator<Summary> {
  yield* stored(log, { after }, false);
  const open = openSummary(log);
  if (open !== undefined) yield open;
}

/** The time of a damped event, ms since the epoch. */
export const occurredAt = (
  log: DampedLog,
  { at_ms, after }: Summary['data']['occurrences'][number],
): number => at_ms + log.clockCorrection(after as Position);

/** Damped events get fractional positions between their neighbours in the log. Answers round them down. */
const placeOf = ({ data }: Summary, after: number, index: number) =>
  (after + (index + 1) / (data.occurrences.length + 1)) as Position;

/** The events of a summary, in order. They carry its id, and have no hash of their own. */
export function unpackSummary(log: DampedLog, summary: Summary, filter: DampedFilter): AnyEvent[] {
  const { types, after: low = 0, until = Number.POSITIVE_INFINITY } = filter;
  const wanted = summary.data.events.map(({ type, entities, data }) =>
    (types?.includes(type) === false ? [] : entities)
      .filter((entity) => entity === (filter.entity ?? entity))
      .map((entity) => ({ type, entity, data })),
  );
  return summary.data.occurrences.flatMap(({ event, at_ms, after }, index) => {
    const position = placeOf(summary, after, index);
    if (position <= low || position > until) return [];
    return (wanted[event] ?? []).map(
      (one) =>
        ({
          ...one,
          id: summary.id,
          position,
          origin: log.origin,
          stream: 'local',
          hlc: formatHlc(at_ms + log.clockCorrection(position), 0),
          version: 1,
          actor: { kind: 'system', id: null, address: null },
        }) as AnyEvent,
    );
  });
}

/** The damped events of one entity and the notices about its flapping, in pages of no particular order. */
export function* dampedOf(log: DampedLog, entity: string): Generator<readonly AnyEvent[]> {
  let first: AnyEvent | undefined;
  for (const page of log.pages({ types: ['flapping.started', 'flapping.ended'], limit: 16 })) {
    const own = page.filter(({ data }) => 'entities' in data && data.entities.includes(entity));
    first ??= own[0];
    yield own.map((event) => ({ ...event, data: { entities: [entity] } }) as AnyEvent);
  }
  if (first === undefined) return;
  for (const summary of summariesAfter(log, first.position)) yield unpackSummary(log, summary, { entity });
}

/** The end of a series repeats its last events for readers that know no summaries. Nothing happened at that time. */
function isRepeat(log: DampedLog, { position, type, stream, correlation_id }: AnyEvent): boolean {
  if (stream !== 'local' || type.startsWith('flapping.')) return false;
  const filter = { types: ['flapping.ended'], until: position, limit: 1 };
  const ended = log.pages(filter, { reverse: true }).next().value?.[0];
  return (
    ended?.correlation_id === correlation_id && log.recordedAt(ended.position) === log.recordedAt(position)
  );
}

/** For readers that also unpack the summaries. */
export function* withoutRepeats(
  log: DampedLog,
  pages: Iterable<readonly AnyEvent[]>,
): Generator<readonly AnyEvent[]> {
  const first = log.pages({ types: ['flapping.ended'], limit: 1 }).next().value?.[0]?.position ?? Infinity;
  for (const page of pages)
    if ((page.at(-1)?.position ?? 0) < first) yield page;
    else for (const event of page) yield isRepeat(log, event) ? [] : [event];
}

/** The log as seen from one moment, damped events included. */
export interface Surroundings {
  /** The events up to the moment, newest first. */
  before(filter: Omit<DampedFilter, 'until'>): Generator<AnyEvent, undefined>;
  /** The first event after the moment. */
  next(filter: Pick<DampedFilter, 'entity' | 'types'>): AnyEvent | undefined;
}

/** Bounds the summaries read in each direction when the clock has jumped. */
const MOST_NEARBY = 16;

/**
 * Reads only the nearby summaries. That suffices for the state at the moment and for its next change: flapping begins with
 * undamped events, has no pause longer than `CALM_MS`, and ends with the last event written again.
 */
export function surroundings(
  log: DampedLog,
  { position, ms }: { readonly position: Position; readonly ms?: number | undefined },
): Surroundings {
  const reached = log.recordedAt(Math.floor(position) as Position) ?? 0;
  const nearby: Summary[] = [];
  for (const summaries of [stored(log, { until: position }, true), summariesAfter(log, position)]) {
    let count = 0;
    for (const summary of summaries) {
      nearby.push(summary);
      const [first] = summary.data.occurrences;
      const distance = Math.abs((first ? occurredAt(log, first) : 0) - reached);
      if (++count === MOST_NEARBY || distance > 2 * CALM_MS) break;
    }
  }
  let moment = position;
  for (const summary of nearby)
    for (const [index, one] of summary.data.occurrences.entries())
      if (one.after === position && ms !== undefined && occurredAt(log, one) <= ms)
        moment = placeOf(summary, one.after, index);

  /** Continues with the original of a repeated event. The repeat stands in for one that is too many summaries away. */
  function* beforeRepeat(repeat: AnyEvent, filter: DampedFilter): Generator<AnyEvent, undefined> {
    const earlier = surroundings(log, { position: (repeat.position - 1) as Position }).before(filter);
    const { value: original } = earlier.next();
    if (original === undefined || Number.isInteger(original.position)) yield repeat;
    if (original !== undefined) yield original;
    yield* earlier;
  }

  function* merged(filter: DampedFilter, reverse: boolean): Generator<AnyEvent, undefined> {
    const order = (a: AnyEvent, b: AnyEvent) => (reverse ? -1 : 1) * (a.position - b.position);
    const damped = nearby.flatMap((summary) => unpackSummary(log, summary, filter)).sort(order);
    for (const page of log.pages({ ...filter, limit: 4 }, { reverse }))
      for (const event of page) {
        yield* damped.splice(0, damped.findLastIndex((one) => order(one, event) < 0) + 1);
        if (nearby.length === 0 || !isRepeat(log, event)) yield event;
        else if (reverse) return yield* beforeRepeat(event, filter);
      }
    yield* damped;
  }
  return {
    before: (filter) => merged({ ...filter, until: moment }, true),
    next: (filter) => merged({ ...filter, after: moment }, false).next().value,
  };
}
