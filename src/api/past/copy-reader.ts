/**
 * Reads a stretch of a member's record from the pages of its copy (src/audit/copies.ts), in memory. Building the whole log, as an audit
 * does, takes seconds for each member. The pages were verified when they arrived.
 */

import type { AnyEvent, StoredEvent } from '../../../events/envelope.ts';
import { checkForm, isChecked } from '../../../events/gate/gate.ts';
import { type CopyStore, type LogReader, RECORD_END, type ReadFilter } from '../../../events/log/contract.ts';
import { standingOf } from '../../../events/roles/standing.ts';
import { RUNNING } from '../../../events/time/gaps.ts';
import type { Stretch } from '../../../projections/history/stretches.ts';
import { provenTime, refutes } from '../../audit/held-times.ts';
import { createFlappingWatch } from '../../audit/log-builder.ts';
import type { Changes, LocalLine, Mark } from '../../audit/record-page.ts';
import type { Hlc, PeerId, Position } from '../../vocabulary/brand.ts';
import { type ClockStep, correctionAt, correctionsOf, flattened } from '../../vocabulary/time/clock-steps.ts';
import { MAX_SKEW_MS, timeOf } from '../../vocabulary/time/hlc.ts';
import type { SharedChanges } from './shared-changes.ts';

type Line = Changes | (Pick<LocalLine, 'kind' | 'recorded_ms'> & { readonly event: LocalLine['body'] });

interface Row {
  readonly event: StoredEvent;
  /** The member's clock when it stored the event. */
  readonly reading: number;
  /** By the holder's clock, it was stored between these times. */
  readonly window?: readonly [number, number] | undefined;
}

/** A restore begins a new version of a member's record, and the copy keeps the earlier ones. */
export interface Version {
  readonly member: PeerId;
  /** The number of its last page. By default the newest one. */
  readonly page?: number | undefined;
  /** The member had recorded nothing more by this time, ms since the epoch. Null if the copy keeps up with a running agent. */
  readonly until: number | null;
  /** The member's damper holds no event back. */
  readonly isFlushed?: boolean;
}

const START = '"type":"agent.started"';
const PAGE = 256;

/** Oldest first. A start of the agent ends every problem, so the pages reach from a start before the range to one after it. */
function pagesOver(
  copies: Pick<CopyStore, 'entry' | 'content'>,
  { member, page }: Version,
  { from, until }: Stretch,
) {
  const pages: { readonly text: string; readonly state: string; readonly until: number }[] = [];
  let isCut = false;
  for (let entry = copies.entry(member, page); entry;) {
    const { text } = copies.content(member, entry.number);
    const hasStart = text.includes(START);
    const parent = entry.parent > 0 ? copies.entry(member, entry.parent) : undefined;
    if (hasStart && pages.length > 0 && (parent?.until ?? 0) > until + MAX_SKEW_MS) {
      pages.length = 0;
      isCut = true;
    }
    pages.push({ ...entry, text });
    if (hasStart && entry.until < from) break;
    entry = parent;
  }
  return { pages: pages.reverse(), isCut };
}

/** Oldest first. */
export function earlierVersions(copies: Pick<CopyStore, 'entry'>, member: PeerId) {
  const found: (Version & { readonly until: number })[] = [];
  for (let entry = copies.entry(member); entry && JSON.parse(entry.state).versions > 1;) {
    const before = copies.entry(member, entry.number - 1);
    if (before && entry.parent !== before.number)
      found.unshift({ member, page: before.number, until: before.until });
    entry = before;
  }
  return found;
}

/** The corrections of the member's clock, without those that the holder's times refute. */
function correctionsIn(rows: readonly Row[]) {
  const starts = rows.flatMap(({ event: { type, position }, reading }, at) => {
    const before = rows[at - 1]?.reading;
    return type === 'agent.started' ? { position, reading, ...(before && { downMs: reading - before }) } : [];
  });
  const steps = rows.flatMap(({ event, reading }): ClockStep | [] => {
    const step = event.type === 'clock.stepped' ? checkForm(event) : undefined;
    if (step?.type !== 'clock.stepped') return [];
    const { step_ms: ms, after } = step.data;
    const start = starts.findLast(({ position }) => position < step.position) ?? { position: 1, reading };
    const restart = starts.find(({ position }) => position > step.position);
    return {
      ...{ after: Math.min(after, step.position - 1), ms, start, runMs: reading - ms - start.reading },
      restart: restart && { downMs: 0, ...restart },
    };
  });
  return flattened(correctionsOf(steps)).filter(
    ({ after, until, ms }) =>
      !rows.some(
        ({ event: { position }, reading, window: [earliest, latest] = [0, Number.POSITIVE_INFINITY] }) =>
          position > after && position <= until && refutes({ reading, earliest, latest }, ms),
      ),
  );
}

/** The index of the first item for which the test, which holds for a beginning of the list, fails. */
function countWhile<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param rows in the order of their positions, which may have holes */
function readerOf(
  origin: PeerId,
  rows: readonly Row[],
  changes: SharedChanges,
  end: number | null,
): LogReader {
  const events = rows.map(({ event }) => event);
  const byType = Map.groupBy(events, ({ type }) => type);
  const chains = Map.groupBy(events, (one) => `${one.origin} ${one.stream}`);
  const corrections = byType.has('clock.stepped') ? correctionsIn(rows) : [];
  const clockCorrection = (position: number) => correctionAt(corrections, Math.floor(position))?.ms ?? 0;
  const times = rows.map(({ event, reading }) => reading + clockCorrection(event.position));
  /** By index, the earliest time from there on. */
  const earliest = [...times];
  for (let at = times.length - 2; at >= 0; at -= 1)
    earliest[at] = Math.min(earliest[at] ?? 0, earliest[at + 1] ?? 0);
  const upTo = (all: readonly StoredEvent[], position: number) =>
    countWhile(all, (one) => one.position <= position);
  const checked = new Map<StoredEvent, ReturnType<LogReader['check']>>();
  const check = (event: StoredEvent) =>
    checked.getOrInsertComputed(event, event.stream === 'config' ? changes.check : checkForm);

  function select(filter: ReadFilter, reverse = false): readonly StoredEvent[] {
    const { after = 0, until = Number.POSITIVE_INFINITY, types, entity, stream, service } = filter;
    const found: StoredEvent[] = [];
    for (const all of types ? [...new Set(types)].map((type) => byType.get(type) ?? []) : [events])
      for (let at = upTo(all, after), last = upTo(all, until); at < last; at += 1) {
        const one = all[at] as StoredEvent;
        const isWanted =
          (entity ?? one.entity) === one.entity &&
          (stream ?? one.stream) === one.stream &&
          (service === undefined || Reflect.get(one.data, 'service_id') === service) &&
          (!filter.setsNetwork || 'dest_cidr' in one.data || 'source_cidr' in one.data);
        if (isWanted) found.push(one);
      }
    if (types) found.sort((a, b) => a.position - b.position);
    return reverse ? found.reverse() : found;
  }
  const inPages = <Item>(all: Iterable<Item>, size = PAGE) =>
    (function* () {
      let page: Item[] = [];
      for (const item of all)
        if (page.push(item) === size) {
          yield page;
          page = [];
        }
      if (page.length > 0) yield page;
    })();
  const pages: LogReader['pages'] = (filter, options) =>
    inPages<AnyEvent>(select(filter, options?.reverse).values().map(check).filter(isChecked), filter.limit);
  const lacks = (): never => {
    throw new TypeError('the reader of a copy serves only questions about the past');
  };

  return {
    origin,
    head: events.at(-1)?.position ?? (0 as Position),
    check,
    pages,
    stored: (filter, options) => inPages(select(filter, options?.reverse), filter.limit),
    read: (filter) => (filter.limit ? (pages(filter).next().value ?? []) : [...pages(filter)].flat()),
    get: (id) => events.find((one) => one.id === id),
    originsOf: (entity, until, limit) =>
      select({ entity, until, stream: 'config' }, true)
        .slice(0, limit)
        .map((one) => one.origin),
    chain(of, stream, fromSeq, limit) {
      const all = chains.get(`${of} ${stream}`) ?? [];
      const first = countWhile(all, ({ seq }) => seq < fromSeq);
      return all.slice(first, first + limit);
    },
    chains: () => [...chains.values()].map((all) => ({ ...(all.at(-1) as StoredEvent), publicKey: '' })),
    claims: () => changes.claims,
    forks: () => standingOf(changes.claims).forks,
    clockCorrection,
    // A damped event lies between two positions, and has its own time.
    recordedAt: (position) => (Number.isInteger(position) ? times[upTo(events, position) - 1] : undefined),
    positionAt: (ms) => events[countWhile(earliest, (one) => one <= ms) - 1]?.position ?? (0 as Position),
    meta: { get: (key) => (key === RECORD_END && end !== null ? String(end) : undefined) },
    ...(end === null && RUNNING),
    close() {},
    ...{ versionVector: lacks, range: lacks, chainRows: lacks, rows: lacks },
    ...{ countTypes: lacks, entityVersion: lacks, latestSnapshot: lacks },
  };
}

/** The changes outside the pages that were read count from the time of their making. So do those that a running agent has not confirmed yet. */
export function readCopy(
  copies: Pick<CopyStore, 'entry' | 'content'>,
  version: Version,
  changes: SharedChanges,
  range: Stretch,
): LogReader {
  const { member, until } = version;
  const { pages, isCut } = pagesOver(copies, version, range);
  const rows: Row[] = [];
  const flapping = createFlappingWatch();
  /** By origin, the numbers of its first and its last change in the pages. */
  const met = new Map<string, { readonly first: number; last: number }>();
  let [first, position, reading] = [[0, 0, ''] as Mark, 0, 0];
  let previous: Hlc | undefined;
  for (const [at, page] of pages.entries()) {
    const [head, ...lines] = JSON.parse(`[${page.text.trimEnd().replaceAll('\n', ',')}]`) as [
      { readonly after: Mark },
      ...Line[],
    ];
    const { window } = JSON.parse(page.state) as Pick<Row, 'window'>;
    if (at === 0) first = head.after;
    [position] = head.after;
    for (const line of lines)
      if (line.kind === 'event') {
        reading = provenTime(line.recorded_ms, line.event.hlc, previous);
        previous = line.event.hlc;
        const event = Object.assign(line.event, { position: ++position, hash: '', signature: null });
        rows.push({ event: event as StoredEvent, reading, window });
        flapping.take({ body: line.event, recordedAt: reading });
      } else {
        const { origin, first_seq, count } = line;
        reading = line.recorded_ms;
        met.getOrInsert(origin, { first: first_seq, last: 0 }).last = first_seq + count - 1;
        for (const one of changes.run(line))
          rows.push({
            event: { ...one, position: (position + 1 + one.seq - first_seq) as Position },
            reading,
          });
        position += count;
      }
  }

  const isEarlier = ({ origin, seq, hlc }: StoredEvent): boolean =>
    met.has(origin) ? seq < (met.get(origin)?.first ?? 0) : timeOf(hlc) <= first[1];
  const earlier = changes.events.filter(isEarlier).slice(0, first[0]);
  const later =
    isCut || until === null
      ? changes.events.filter((one) => !isEarlier(one) && one.seq > (met.get(one.origin)?.last ?? 0))
      : [];
  const placed = (after: number, bounded: (ms: number) => number) => (one: StoredEvent, at: number) => ({
    event: { ...one, position: (after + at + 1) as Position },
    reading: bounded(timeOf(one.hlc)),
  });
  // The events that the damper still holds would date the later ones.
  const damped = isCut || version.isFlushed ? undefined : flapping.unknownFrom();
  const isKnown = (one: Row) =>
    damped === undefined || one.reading <= damped || one.event.stream === 'config';
  return readerOf(
    member,
    [
      ...earlier.map(placed(0, (ms) => Math.min(ms, first[1]))),
      ...rows.filter(isKnown),
      ...later.map(placed(position, (ms) => Math.max(ms, reading))),
    ],
    changes,
    // The holder's clock dates the end, and the member's its events.
    damped ?? (until !== null && reading - until < MAX_SKEW_MS ? Math.max(until, reading) : until),
  );
}
