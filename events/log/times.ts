import type { Position } from '../brand.ts';
import { BLOCK, blocksEnd, EARLIER_THAN_BEFORE, STARTED_EARLIER } from './blocks.ts';
import type { LogReader } from './contract.ts';
import { type KeyTerm, lookUp } from './keys.ts';
import type { RowQueries } from './row-queries.ts';

const ALL = Number.MAX_SAFE_INTEGER;
const BETWEEN = 'SELECT position FROM events WHERE position > ? AND position <= ?';
const FIRST_FROM = `${BETWEEN} AND recorded_at_ms >= ? ORDER BY position LIMIT 1`;
const LAST_UNTIL = `${BETWEEN} AND recorded_at_ms <= ? ORDER BY position DESC LIMIT 1`;
const BLOCKS = 'SELECT last FROM event_blocks WHERE last > ? AND last <= ?';
const LAST_BLOCK_UNTIL = `${BLOCKS} AND earliest_ms <= ? ORDER BY last DESC LIMIT 1`;
const FIRST_BLOCK_FROM = `${BLOCKS} AND latest_ms >= ? ORDER BY last LIMIT 1`;

/** Positions by this host's wall clock, which is sometimes wrong. */
export function createTimes(queries: RowQueries): Pick<LogReader, 'recordedAt' | 'positionAt'> {
  const recordedAt = (position: Position): number | undefined =>
    queries.get<[number]>('SELECT recorded_at_ms FROM events WHERE position = ?', position)?.[0];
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
    const terms: readonly KeyTerm[] = [['type', '= ?', 'agent.started']];
    return lookUp(queries, { terms, tag: STARTED_EARLIER, also: EARLIER_THAN_BEFORE, limit: ALL }).flatMap(
      ([first, startedAt]) => {
        const before = (first - 1) as Position;
        const next = firstFrom(first, recordedAt(before) ?? 0) ?? end;
        const asMany = before - (next - first);
        const contradicted = asMany >= 0 && lastBy(before, startedAt) <= asMany;
        return contradicted ? [[first, next] as const] : [];
      },
    );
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
