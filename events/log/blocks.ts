/**
 * A second index, written a block of events at a time in the background: the range of times in each block, and tags for the
 * searches that `event_keys` cannot serve. SQLite's own indexes are built in one statement, which would stall the first start
 * on a long log. Older agents ignore these tables.
 */
import type Database from 'better-sqlite3';
import { nextSlice } from '../../src/scheduling/slices.ts';
import type { Hlc } from '../../src/vocabulary/brand.ts';
import type { Stream } from '../../src/vocabulary/stream.ts';
import type { ReadFilter } from './contract.ts';
import { LogError } from './errors.ts';
import type { RowQueries } from './row-queries.ts';

/** A search reads one block in 0.5 ms. */
export const BLOCK = 1_024;

const TABLES = `
CREATE TABLE IF NOT EXISTS event_blocks (
  last INTEGER PRIMARY KEY,
  earliest_ms INTEGER NOT NULL,
  latest_ms INTEGER NOT NULL,
  newest_hlc TEXT NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS event_tags (
  tag TEXT NOT NULL,
  position INTEGER NOT NULL,
  PRIMARY KEY (tag, position)
) STRICT, WITHOUT ROWID`;

/** SQL on an event: the one before it was recorded at a later time. */
export const EARLIER_THAN_BEFORE =
  'events.recorded_at_ms < (SELECT b.recorded_at_ms FROM events AS b WHERE b.position = events.position - 1)';
export const SETS_NETWORK = "coalesce(body -> '$.data.source_cidr', body -> '$.data.dest_cidr') IS NOT NULL";
export const STARTED_EARLIER = 'started earlier';

/** SQL on an event: its tag, or null. */
const TAG = `CASE body ->> 'type'
  WHEN 'route.added' THEN 'route.added ' || (body ->> '$.data.service_id')
  WHEN 'route.updated' THEN iif(${SETS_NETWORK}, 'network set', NULL)
  WHEN 'agent.started' THEN iif(${EARLIER_THAN_BEFORE}, '${STARTED_EARLIER}', NULL)
  ELSE iif(body ->> 'stream' = 'local', (body ->> 'type') || ' ' || (body ->> 'entity'), NULL)
END`;
const IN_RANGE = 'FROM events WHERE position > ? AND position <= ?';

/** The tag of all events of a type and stream that match a filter, if they share one. */
export function tagOf(type: string, stream: Stream | undefined, filter: ReadFilter): string | undefined {
  if (type === 'route.added') return filter.service && `${type} ${filter.service}`;
  if (type === 'route.updated') return filter.setsNetwork && 'network set';
  return stream === 'local' && type !== 'agent.started'
    ? filter.entity && `${type} ${filter.entity}`
    : undefined;
}

/** The last indexed position. */
export const blocksEnd = (queries: RowQueries): number =>
  queries.get("SELECT 1 FROM sqlite_schema WHERE name = 'event_blocks'") === undefined
    ? 0
    : (queries.get<[number | null]>('SELECT max(last) FROM event_blocks')?.[0] ?? 0);

/** Skips the blocks at the start of a range whose events are all older than a clock reading. */
export function lastOlderThan(queries: RowQueries, after: number, until: number, hlc: Hlc): number {
  const end = Math.min(until, blocksEnd(queries));
  if (after >= end) return after;
  const [last = end + BLOCK] =
    queries.get<[number]>(
      'SELECT last FROM event_blocks WHERE last > ? AND last <= ? AND newest_hlc >= ? ORDER BY last LIMIT 1',
      after,
      end + BLOCK,
      hlc,
    ) ?? [];
  return Math.max(after, last - BLOCK);
}

/** For verification: an event without its tag would be missing from answers. */
export function firstUntagged(queries: RowQueries): number | undefined {
  const end = blocksEnd(queries);
  if (end === 0) return undefined;
  return queries.get<[number]>(
    `SELECT position FROM (SELECT position, ${TAG} AS due ${IN_RANGE}) AS e WHERE due IS NOT NULL ` +
      'AND NOT EXISTS (SELECT 1 FROM event_tags AS t WHERE t.tag = due AND t.position = e.position) LIMIT 1',
    0,
    end,
  )?.[0];
}

export interface IndexerDeps {
  readonly db: Database.Database;
  readonly queries: RowQueries;
  readonly head: () => number;
  /** Runs one transaction. */
  readonly write: (run: () => void) => Promise<void> | void;
  readonly onError: (error: unknown) => void;
}

/** The returned function indexes the full blocks, one a slice. It never rejects. */
export function createIndexer({ db, queries, head, write, onError }: IndexerDeps): () => Promise<void> {
  let end = blocksEnd(queries);
  let due = end + BLOCK;
  let running: Promise<void> | undefined;

  function writeBlock(): void {
    if (end === 0) db.exec(TABLES);
    // IGNORE skips the events without a tag.
    db.prepare(`INSERT OR IGNORE INTO event_tags SELECT ${TAG}, position ${IN_RANGE}`).run(end, end + BLOCK);
    db.prepare(
      `INSERT OR REPLACE INTO event_blocks SELECT max(position), min(recorded_at_ms), max(recorded_at_ms), max(body ->> 'hlc') ${IN_RANGE}`,
    ).run(end, end + BLOCK);
  }

  async function catchUp(): Promise<void> {
    try {
      for (await nextSlice(); db.open && end + BLOCK <= head(); await nextSlice()) {
        await write(writeBlock);
        end += BLOCK;
      }
      due = end + BLOCK;
    } catch (error) {
      // The index only saves time, so a full disk postpones it.
      due = head() + BLOCK;
      if (db.open && !(error instanceof LogError)) onError(error);
    }
    running = undefined;
  }

  return async () => {
    if (head() >= due) running ??= catchUp();
    await running;
  };
}
