import type { Position } from '../brand.ts';
import { type ClockStep, type Correction, correctionsOf, flattened } from '../time/clock-steps.ts';
import { MIN_STEP_MS } from '../time/wall-time.ts';
import { BLOCK, blocksEnd, EARLIER_THAN_BEFORE, STARTED_EARLIER } from './blocks.ts';
import type { LogReader } from './contract.ts';
import { type KeyTerm, type Lookup, lookUp } from './keys.ts';
import type { RowQueries } from './row-queries.ts';
import type { EventRow } from './rows.ts';

const ALL = Number.MAX_SAFE_INTEGER;
const BETWEEN = 'SELECT position FROM events WHERE position > ? AND position <= ?';
const FIRST_FROM = `${BETWEEN} AND recorded_at_ms >= ? ORDER BY position LIMIT 1`;
const LAST_UNTIL = `${BETWEEN} AND recorded_at_ms <= ? ORDER BY position DESC LIMIT 1`;
const BLOCKS = 'SELECT last FROM event_blocks WHERE last > ? AND last <= ?';
const LAST_BLOCK_UNTIL = `${BLOCKS} AND earliest_ms <= ? ORDER BY last DESC LIMIT 1`;
const FIRST_BLOCK_FROM = `${BLOCKS} AND latest_ms >= ? ORDER BY last LIMIT 1`;

const ofType = (type: string): readonly KeyTerm[] => [['type', '= ?', type]];
const IS_LOCAL = "body ->> 'stream' = 'local'";

/** The corrections for the log up to its head, in its order. Each call reads only the steps that are new. */
function createCorrections(
  queries: RowQueries,
  head: () => number,
  readingAt: (position: number) => number | undefined,
) {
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
  function stepOf([position, ms, , body]: EventRow): ClockStep[] {
    const { step_ms, after } = JSON.parse(body).data;
    if (!Number.isSafeInteger(step_ms) || !Number.isSafeInteger(after)) return [];
    const start = startNear({ high: position, reverse: true }) ?? { position: 1, ms };
    return [{ after, ms: step_ms, start, runMs: ms - step_ms - start.ms }];
  }
  return (): readonly Correction[] => {
    const [low, high] = [known.head, head()];
    if (high === low) return known.corrections;
    const added = lookUp(queries, { terms: ofType('clock.stepped'), also: IS_LOCAL, low, high, limit: ALL });
    const hasRestarted = known.steps.length > 0 && startNear({ low, high }) !== undefined;
    known = { ...known, head: high };
    if (added.length === 0 && !hasRestarted) return known.corrections;
    const steps = [...known.steps, ...added.flatMap(stepOf)].map((step) => {
      if (step.restart !== undefined || (step.after < low && !hasRestarted)) return step;
      const restart = startNear({ low: step.after, high });
      return { ...step, restart: restart && { downMs: 0, ...restart } };
    });
    known = { head: high, steps, corrections: flattened(correctionsOf(steps)) };
    return known.corrections;
  };
}

/** Positions by this host's wall clock, which is sometimes wrong. */
export function createTimes(
  queries: RowQueries,
  head: () => number,
): Pick<LogReader, 'recordedAt' | 'positionAt' | 'clockCorrection'> & { recordedAtSql(): string } {
  const readingAt = (position: number): number | undefined =>
    queries.get<[number]>('SELECT recorded_at_ms FROM events WHERE position = ?', position)?.[0];
  const corrections = createCorrections(queries, head, readingAt);
  const correctionAt = (position: number, all = corrections()): Correction | undefined =>
    all.find(({ after, until }) => after < position && position <= until);
  const clockCorrection = (position: Position): number => correctionAt(Math.floor(position))?.ms ?? 0;
  const find = (sql: string, after: number, until: number, timeMs: number): number | undefined =>
    queries.get<[number]>(sql, after, until, timeMs)?.[0];

  /** The newest position up to `until` that was recorded by a time; 0 when there is none. */
  const lastBy = (until: number, timeMs: number): number => {
    const indexed = Math.min(blocksEnd(queries), until - (until % BLOCK));
    const recent = find(LAST_UNTIL, indexed, until, timeMs);
    if (recent !== undefined || indexed === 0) return recent ?? 0;
    return find(LAST_UNTIL, 0, find(LAST_BLOCK_UNTIL, 0, indexed, timeMs) ?? 0, timeMs) ?? 0;
  };

  /** The first position after `after` that was recorded at a time or later. */
  const firstFrom = (after: number, timeMs: number): number | undefined => {
    const edge = after - (after % BLOCK) + BLOCK;
    const indexed = blocksEnd(queries);
    const block = indexed > edge ? find(FIRST_BLOCK_FROM, edge, indexed, timeMs) : undefined;
    const next = block === undefined ? Math.max(edge, indexed) : block - BLOCK;
    return find(FIRST_FROM, after, edge, timeMs) ?? find(FIRST_FROM, next, ALL, timeMs);
  };

  /**
   * What was recorded while the clock was behind, as positions from one up to another. A clock gets wrong while its host is off
   * and is set right while it runs: so an earlier time within one run of the agent is right, and with the first event of a run it
   * is wrong. Unless more events say it than contradict it: then the clock had been ahead, and was set while the agent was down.
   */
  const behind = (): (readonly [first: number, next: number])[] => {
    const end = (find(LAST_UNTIL, 0, ALL, ALL) ?? 0) + 1;
    const terms = ofType('agent.started');
    return lookUp(queries, { terms, tag: STARTED_EARLIER, also: EARLIER_THAN_BEFORE, limit: ALL }).flatMap(
      ([first, startedAt]) => {
        const before = first - 1;
        if (correctionAt(first) ?? correctionAt(before)) return [];
        const next = firstFrom(first, readingAt(before) ?? 0) ?? end;
        const asMany = before - (next - first);
        const contradicted = asMany >= 0 && lastBy(before, startedAt) <= asMany;
        return contradicted ? [[first, next] as const] : [];
      },
    );
  };

  /** Like `lastBy`, by the corrected times. */
  const lastCorrectedBy = (end: number, timeMs: number): number => {
    let until = end;
    for (const part of corrections().toReversed()) {
      if (part.after >= until) continue;
      const later = lastBy(until, timeMs);
      if (later > part.until) return later;
      const within = lastBy(Math.min(until, part.until), timeMs - part.ms);
      if (within > part.after) return within;
      until = part.after;
    }
    return lastBy(until, timeMs);
  };

  /** SQL must not call back into the database, so it reads the corrections as of `recordedAtSql`. */
  let current: readonly Correction[] = [];
  queries.define('clock_correction', (position) => correctionAt(position, current)?.ms ?? 0);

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
      for (const [first, next] of behind().reverse())
        if (first <= found && found < next) found = lastCorrectedBy(first - 1, timeMs);
      return found as Position;
    },
  };
}
