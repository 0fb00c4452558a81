import { atOnce, mapping, type Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import {
  type ClockStep,
  CORRECTIONS,
  type Correction,
  correctionAt,
  correctionsOf,
  countBefore,
  flattened,
  MAX_NOTICE_MS,
} from '../../src/vocabulary/time/clock-steps.ts';
import { MIN_STEP_MS } from '../../src/vocabulary/time/wall-time.ts';
import { BLOCK, blocksEnd, EARLIER_THAN_BEFORE, STARTED_EARLIER } from './blocks.ts';
import type { LogReader } from './contract.ts';
import { type KeyTerm, type Lookup, lookUp } from './keys.ts';
import { isFinished, metaOf, type RowQueries } from './row-queries.ts';

const ALL = Number.MAX_SAFE_INTEGER;
const BETWEEN = 'SELECT position FROM events WHERE position > ? AND position <= ?';
const FIRST_FROM = `${BETWEEN} AND recorded_at_ms >= ? ORDER BY position LIMIT 1`;
const LAST_UNTIL = `${BETWEEN} AND recorded_at_ms <= ? ORDER BY position DESC LIMIT 1`;
const BLOCKS = 'SELECT last FROM event_blocks WHERE last > ? AND last <= ?';
const LAST_BLOCK_UNTIL = `${BLOCKS} AND earliest_ms <= ? ORDER BY last DESC LIMIT 1`;
const FIRST_BLOCK_FROM = `${BLOCKS} AND latest_ms >= ? ORDER BY last LIMIT 1`;

const ofType = (type: string): readonly KeyTerm[] => [['type', '= ?', type]];
const IS_LOCAL = "body ->> 'stream' = 'local'";

const EARLIEST = 'SELECT min(recorded_at_ms) FROM events WHERE position > ? AND position <= ?';
const READINGS = 'SELECT position, recorded_at_ms FROM events WHERE position > ? AND position <= ?';
const STEPS_A_PAGE = 16;

/** Searches by the clock's own readings. */
function createReadings(queries: RowQueries) {
  const find = (sql: string, after: number, until: number, timeMs: number): number | undefined =>
    queries.get<[number]>(sql, after, until, timeMs)?.[0];
  return {
    readingAt: (position: number): number | undefined =>
      queries.get<[number]>('SELECT recorded_at_ms FROM events WHERE position = ?', position)?.[0],
    /** The newest position up to `until` that was recorded by a time; 0 when there is none. */
    lastBy(until: number, timeMs: number): number {
      const indexed = Math.min(blocksEnd(queries), until - (until % BLOCK));
      const recent = find(LAST_UNTIL, indexed, until, timeMs);
      if (recent !== undefined || indexed === 0) return recent ?? 0;
      return find(LAST_UNTIL, 0, find(LAST_BLOCK_UNTIL, 0, indexed, timeMs) ?? 0, timeMs) ?? 0;
    },
    /** The first position after `after` that was recorded at a time or later. */
    firstFrom(after: number, timeMs: number): number | undefined {
      const edge = after - (after % BLOCK) + BLOCK;
      const indexed = blocksEnd(queries);
      const block = indexed > edge ? find(FIRST_BLOCK_FROM, edge, indexed, timeMs) : undefined;
      const next = block === undefined ? Math.max(edge, indexed) : block - BLOCK;
      return find(FIRST_FROM, after, edge, timeMs) ?? find(FIRST_FROM, next, ALL, timeMs);
    },
  };
}

/** A report asks a finished log for millions of times, so its readings are kept in memory, 16 bytes for each event. */
function keptReadings(queries: RowQueries, head: number): ReturnType<typeof createReadings> {
  const stored = createReadings(queries);
  const readings = new Float64Array(head + 1);
  for (let after = 0; after < head; after += BLOCK)
    for (const [position, ms] of queries.all<[number, number]>(READINGS, after, after + BLOCK))
      readings[position] = ms;
  /** By position, the earliest reading from there on. It rises with the position. */
  const earliest = Float64Array.from(readings);
  for (let at = head - 1; at > 0; at -= 1) earliest[at] = Math.min(earliest[at] ?? 0, earliest[at + 1] ?? 0);
  return {
    ...stored,
    readingAt: (position) => (position >= 1 ? readings[position] : undefined),
    lastBy(until, timeMs) {
      let [low, high] = [0, head];
      while (low < high) {
        const middle = (low + high + 1) >> 1;
        if ((earliest[middle] ?? 0) <= timeMs) low = middle;
        else high = middle - 1;
      }
      return low <= until ? low : stored.lastBy(until, timeMs);
    },
  };
}

/** Gives the corrections for the log up to a head, in its order. Each call reads only the steps that are new. */
export function createCorrections(queries: RowQueries): (head: number) => Work<readonly Correction[]> {
  const { readingAt, lastBy, firstFrom } = createReadings(queries);
  let known = { head: 0, steps: [] as readonly ClockStep[], corrections: [] as readonly Correction[] };
  function startNear(range: Pick<Lookup, 'low' | 'high' | 'reverse'>) {
    const [start] = lookUp(queries, { terms: ofType('agent.started'), also: IS_LOCAL, ...range, limit: 1 });
    if (start === undefined) return undefined;
    // A starting agent first appends the summary that a crash has left open.
    const summary = { terms: ofType('flapping.summarised'), low: start[0] - 2, high: start[0] - 1, limit: 1 };
    const [first = start] = lookUp(queries, summary).filter(
      ([, ms]) => Math.abs(start[1] - ms) < MIN_STEP_MS,
    );
    const before = readingAt(first[0] - 1);
    return { position: first[0], ms: first[1], ...(before !== undefined && { downMs: first[1] - before }) };
  }
  /** A member can sign any step. One that claims events from before its own tick dates none of them. */
  function lastBeforeStep(position: number, ms: number, claimed: number): number {
    const last = position - 1;
    const isOfTick =
      claimed < last &&
      lastBy(last, ms - MAX_NOTICE_MS) <= claimed &&
      (firstFrom(claimed, ms + MAX_NOTICE_MS) ?? position) >= position;
    return isOfTick ? claimed : last;
  }
  function* stepsIn(after: number, high: number): Work<readonly ClockStep[]> {
    const steps: ClockStep[] = [];
    const filter = { terms: ofType('clock.stepped'), also: IS_LOCAL, high, limit: STEPS_A_PAGE };
    for (let low = after; ; yield) {
      const page = lookUp(queries, { ...filter, low });
      for (const [position, ms, , body] of page) {
        low = position;
        const { step_ms, after } = JSON.parse(body).data;
        if (!Number.isSafeInteger(step_ms) || !Number.isSafeInteger(after)) continue;
        const start = startNear({ high: position, reverse: true }) ?? { position: 1, ms };
        const runMs = ms - step_ms - start.ms;
        steps.push({ after: lastBeforeStep(position, ms, after), ms: step_ms, start, runMs });
      }
      if (page.length < STEPS_A_PAGE) return steps;
    }
  }
  return function* (high) {
    const low = known.head;
    const added = yield* stepsIn(low, high);
    const hasRestarted = known.steps.length > 0 && startNear({ low, high }) !== undefined;
    if (added.length === 0 && !hasRestarted) known = { ...known, head: high };
    else {
      const steps = yield* mapping([...known.steps, ...added], (step) => {
        if (step.restart !== undefined || (step.after < low && !hasRestarted)) return step;
        const restart = startNear({ low: step.after, high });
        return { ...step, restart: restart && { downMs: 0, ...restart } };
      });
      known = { head: high, steps, corrections: flattened(correctionsOf(steps)) };
    }
    return known.corrections;
  };
}

/** Positions by this host's wall clock, which is sometimes wrong. */
export function createTimes(
  queries: RowQueries,
  head: () => number,
): Pick<LogReader, 'recordedAt' | 'positionAt' | 'clockCorrection'> & { recordedAtSql(): string } {
  const { readingAt, lastBy, firstFrom } = isFinished(queries)
    ? keptReadings(queries, head())
    : createReadings(queries);
  const derive = createCorrections(queries);
  let known = { head: 0, corrections: [] as readonly Correction[] };
  function corrections(): readonly Correction[] {
    const high = head();
    if (high === known.head) return known.corrections;
    const given = known.head === 0 ? metaOf(queries, CORRECTIONS) : undefined;
    known = { head: high, corrections: given === undefined ? atOnce(derive(high)) : JSON.parse(given) };
    return known.corrections;
  }
  const clockCorrection = (position: Position): number =>
    correctionAt(corrections(), Math.floor(position))?.ms ?? 0;

  /**
   * What was recorded while the clock was behind, as positions from one up to another. A clock gets wrong while its host is off
   * and is set right while it runs: so an earlier time within one run of the agent is right, and with the first event of a run it
   * is wrong. Unless more events say it than contradict it: then the clock had been ahead, and was set while the agent was down.
   */
  const behind = (): (readonly [first: number, next: number])[] => {
    const end = lastBy(ALL, ALL) + 1;
    const terms = ofType('agent.started');
    return lookUp(queries, { terms, tag: STARTED_EARLIER, also: EARLIER_THAN_BEFORE, limit: ALL }).flatMap(
      ([first, startedAt]) => {
        const before = first - 1;
        if (correctionAt(corrections(), first) ?? correctionAt(corrections(), before)) return [];
        const next = firstFrom(first, readingAt(before) ?? 0) ?? end;
        const asMany = before - (next - first);
        const contradicted = asMany >= 0 && lastBy(before, startedAt) <= asMany;
        return contradicted ? [[first, next] as const] : [];
      },
    );
  };

  let behindAt = { head: 0, parts: [] as ReturnType<typeof behind> };

  /** By the ends of a short range of positions, its earliest reading. Thousands of steps would otherwise cost a search each. */
  const earliest = new Map<number, number>();
  function lastWithin(after: number, until: number, timeMs: number): number | undefined {
    if (after >= until) return undefined;
    if (until - after < BLOCK) {
      const key = after * BLOCK + until - after;
      if (!earliest.has(key))
        earliest.set(key, queries.get<[number | null]>(EARLIEST, after, until)?.[0] ?? 0);
      if ((earliest.get(key) ?? 0) > timeMs) return undefined;
    }
    const found = lastBy(until, timeMs);
    return found > after ? found : undefined;
  }

  /** Like `lastBy`, by the corrected times. */
  const lastCorrectedBy = (end: number, timeMs: number): number => {
    const all = corrections();
    let until = end;
    for (let at = countBefore(all, end) - 1; at >= 0; at -= 1) {
      const part = all[at] as Correction;
      const found =
        lastWithin(part.until, until, timeMs) ??
        lastWithin(part.after, Math.min(until, part.until), timeMs - part.ms);
      if (found !== undefined) return found;
      until = part.after;
    }
    return lastBy(until, timeMs);
  };

  /** SQL must not call back into the database, so it reads the corrections as of `recordedAtSql`. */
  let current: readonly Correction[] = [];
  queries.define('clock_correction', (position) => correctionAt(current, position)?.ms ?? 0);

  return {
    recordedAtSql() {
      current = corrections();
      return current.length === 0 ? 'recorded_at_ms' : 'recorded_at_ms + clock_correction(events.position)';
    },
    clockCorrection,
    recordedAt(position) {
      const reading = readingAt(position);
      return reading === undefined ? undefined : reading + clockCorrection(position);
    },
    positionAt(timeMs) {
      let found = lastCorrectedBy(ALL, timeMs);
      if (behindAt.head !== head()) behindAt = { head: head(), parts: behind().reverse() };
      for (const [first, next] of behindAt.parts)
        if (first <= found && found < next) found = lastCorrectedBy(first - 1, timeMs);
      return found as Position;
    },
  };
}
