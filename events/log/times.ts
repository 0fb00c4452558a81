import type { Position } from '../brand.ts';
import type { RowQueries } from '../row-queries.ts';
import type { LogReader } from './contract.ts';
import { type KeyTerm, lookUp } from './keys.ts';

const ALL = Number.MAX_SAFE_INTEGER;
const BETWEEN = 'SELECT position FROM events WHERE position > ? AND position <= ?';
const FIRST_FROM = `${BETWEEN} AND recorded_at_ms >= ? ORDER BY position LIMIT 1`;
const LAST_UNTIL = `${BETWEEN} AND recorded_at_ms <= ? ORDER BY position DESC LIMIT 1`;
/** SQL on an event: the one before it was recorded at a later time. */
const EARLIER_THAN_BEFORE =
  'events.recorded_at_ms < (SELECT b.recorded_at_ms FROM events AS b WHERE b.position = events.position - 1)';

/** Events that share one row of `event_times`; a search reads the events of one block at most, in 0.5 ms. */
export const TIME_BLOCK = 1_024;

/** Brings the index of times up to date: the earliest time of each full block, by the block's last position. */
export const INDEX_TIMES = `
CREATE TABLE IF NOT EXISTS event_times (last INTEGER PRIMARY KEY, earliest_ms INTEGER NOT NULL) STRICT;
WITH RECURSIVE blocks (last) AS (
  SELECT coalesce(max(last), 0) + ${TIME_BLOCK} FROM event_times
  UNION ALL SELECT last + ${TIME_BLOCK} FROM blocks WHERE last < (SELECT max(position) FROM events)
)
INSERT INTO event_times
SELECT last, (SELECT min(recorded_at_ms) FROM events WHERE position > last - ${TIME_BLOCK} AND position <= last)
FROM blocks WHERE last <= (SELECT max(position) FROM events);
`;
const LAST_BLOCK =
  'SELECT last FROM event_times WHERE last > ? AND last <= ? AND earliest_ms <= ? ORDER BY last DESC LIMIT 1';

/** Positions by this host's wall clock, which is sometimes wrong. */
export function createTimes(queries: RowQueries): Pick<LogReader, 'recordedAt' | 'positionAt'> {
  const recordedAt = (position: Position): number | undefined =>
    queries.get<[number]>('SELECT recorded_at_ms FROM events WHERE position = ?', position)?.[0];
  const find = (sql: string, after: number, until: number, timeMs: number): number | undefined =>
    queries.get<[number]>(sql, after, until, timeMs)?.[0];

  /** The newest position up to `until` that was recorded by a time; 0 when there is none. */
  const lastBy = (until: number, timeMs: number): number => {
    const isIndexed = queries.get("SELECT 1 FROM sqlite_schema WHERE name = 'event_times'") !== undefined;
    const indexed = isIndexed ? (find(LAST_BLOCK, 0, until, ALL) ?? 0) : 0;
    const recent = find(LAST_UNTIL, indexed, until, timeMs);
    if (recent !== undefined || indexed === 0) return recent ?? 0;
    return find(LAST_UNTIL, 0, find(LAST_BLOCK, 0, indexed, timeMs) ?? 0, timeMs) ?? 0;
  };

  /**
   * What was recorded while the clock was behind, as positions from one up to another. A clock gets wrong while its host is off
   * and is set right while it runs: so an earlier time within one run of the agent is right, and with the first event of a run it
   * is wrong. Unless more events say it than contradict it: then the clock had been ahead, and was set while the agent was down.
   */
  const behind = (): (readonly [first: number, next: number])[] => {
    const end = (find(LAST_UNTIL, 0, ALL, ALL) ?? 0) + 1;
    const terms: readonly KeyTerm[] = [['type', '= ?', 'agent.started']];
    return lookUp(queries, { terms, also: EARLIER_THAN_BEFORE, limit: ALL }).flatMap(([first, startedAt]) => {
      const before = (first - 1) as Position;
      const next = find(FIRST_FROM, first, ALL, recordedAt(before) ?? 0) ?? end;
      const asMany = before - (next - first);
      const contradicted = asMany >= 0 && find(LAST_UNTIL, asMany, before, startedAt) === undefined;
      return contradicted ? [[first, next] as const] : [];
    });
  };

  return {
    recordedAt,
    positionAt(timeMs) {
      let found = lastBy(ALL, timeMs);
      for (const [first, next] of behind().reverse())
        if (first <= found && found < next) found = lastBy(first - 1, timeMs);
      return found as Position;
    },
  };
}
