import type Database from 'better-sqlite3';
import type { AnyEvent } from '../envelope.ts';
import { blocksEnd } from './blocks.ts';
import type { RowQueries } from './row-queries.ts';
import { COLUMNS, type EventRow, eventOf, type Statement } from './rows.ts';

/**
 * What events are looked up by, apart from their position. It is derived from `events`, can be built again at any time, and
 * is filled in batches: four indexes kept by every append would make it write four more pages, and a third slower. Behind
 * the newest entry there is a tail of events without one, which a lookup reads through.
 */
export const KEYS_TABLE = `
CREATE TABLE event_keys (
  position INTEGER PRIMARY KEY,
  id TEXT NOT NULL,
  origin TEXT NOT NULL,
  stream TEXT NOT NULL,
  seq INTEGER NOT NULL,
  type TEXT NOT NULL,
  entity TEXT NOT NULL
) STRICT;
CREATE UNIQUE INDEX event_keys_chain ON event_keys (origin, stream, seq);
CREATE INDEX event_keys_id ON event_keys (id);
CREATE INDEX event_keys_entity ON event_keys (entity, stream);
CREATE INDEX event_keys_type ON event_keys (type);
`;

/** Length of the tail without entries: a lookup reads through 64 rows in 0.1 ms, and a batch costs 6 us an event. */
const KEYS_BATCH = 64;
/** Events read at once when the entries have to catch up; held in memory meanwhile. */
const CATCH_UP = 10_000;

export const KEY_COLUMNS = ['position', 'id', 'origin', 'stream', 'seq', 'type', 'entity'] as const;
export type KeyColumn = Exclude<(typeof KEY_COLUMNS)[number], 'position'>;
/** One entry, in the order of KEY_COLUMNS. */
export type KeyRow = [
  position: number,
  id: string,
  origin: string,
  stream: string,
  seq: number,
  type: string,
  entity: string,
];

export const INSERT_KEY = `INSERT INTO event_keys (${KEY_COLUMNS.join(', ')}) VALUES (?, ?, ?, ?, ?, ?, ?)`;

export const keyOf = (
  event: Pick<AnyEvent, 'position' | 'id' | 'origin' | 'stream' | 'seq' | 'entity'> & {
    readonly type: string;
  },
): KeyRow => [event.position, event.id, event.origin, event.stream, event.seq, event.type, event.entity];

export interface KeyWriter {
  /** Whether these events make the batch full: then `statement` belongs in the transaction that stores them. */
  due(count: number): boolean;
  /** Writes the entries of all that have none yet, and of these. */
  statement(events: readonly AnyEvent[]): Statement;
  /** Call when the transaction is durable, with the same events and whether `statement` was part of it. */
  done(events: readonly AnyEvent[], written: boolean): void;
}

/**
 * Keeps the entries of a log that is open for writing; catches up first where they are far behind. `alongside` runs in the
 * transactions of that.
 */
export function createKeyWriter(
  db: Database.Database,
  queries: RowQueries,
  alongside: () => void,
): KeyWriter {
  const insert = db.prepare(INSERT_KEY);
  const after = (position: number): KeyRow[] =>
    queries
      .all<EventRow>(
        `SELECT ${COLUMNS} FROM events WHERE position > ? ORDER BY position LIMIT +?`,
        position,
        CATCH_UP,
      )
      .map((row) => keyOf(eventOf(row)));
  let pending = after(keysEnd(queries));
  while (pending.length >= KEYS_BATCH) {
    const keys = pending;
    db.transaction(() => {
      for (const key of keys) insert.run(key);
      alongside();
    }).immediate();
    pending = after(keysEnd(queries));
  }
  return {
    due: (count) => pending.length + count >= KEYS_BATCH,
    statement: (events) => [INSERT_KEY, pending.concat(events.map(keyOf))],
    done(events, written) {
      if (written) pending = [];
      else for (const event of events) pending.push(keyOf(event));
    },
  };
}

/** One condition: `seq`, `>= ?`, 7. */
export type KeyTerm = readonly [column: KeyColumn, test: string, value: string | number];

export interface Lookup {
  readonly terms: readonly KeyTerm[];
  /** A tag (blocks.ts) that every matching event has. It only makes the lookup faster. */
  readonly tag?: string | undefined;
  /** SQL on the row itself, for what has no entry; may name `body`. */
  readonly also?: string;
  readonly alsoValues?: readonly (string | number)[];
  /** Positions from after `low` up to `high`; default all. */
  readonly low?: number;
  readonly high?: number;
  /** Along a chain when its origin and stream are among the terms; default by position. */
  readonly order?: 'position' | 'seq';
  readonly reverse?: boolean;
  readonly limit: number;
}

/** The newest position that has an entry. */
export const keysEnd = (queries: RowQueries): number =>
  queries.get<[number | null]>('SELECT max(position) FROM event_keys')?.[0] ?? 0;

const row = (column: KeyColumn): string => `events.body ->> '${column}'`;

/** Columns whose indexes give what fits by position, the most telling first. */
const BY_POSITION: readonly KeyColumn[] = ['id', 'entity', 'type'];

/**
 * The columns as a lookup names them. By position SQLite must not search by one that gives another order: it would read and sort all
 * that fits for every page. A plus keeps it from that (https://sqlite.org/optoverview.html#disqualifying_terms_using_unary_).
 */
function namesOf({
  terms,
  order = 'position',
}: Pick<Lookup, 'terms' | 'order'>): (column: KeyColumn) => string {
  const leading = BY_POSITION.find((column) => terms.some(([one]) => one === column));
  const isSearched = (column: KeyColumn): boolean =>
    order === 'seq' || column === leading || (column === 'stream' && leading === 'entity');
  return (column) => (isSearched(column) ? `k.${column}` : `+k.${column}`);
}

/** Several lookups can share these, because an older end only makes the tail longer. */
export const endsOf = (queries: RowQueries) => ({ tags: blocksEnd(queries), keys: keysEnd(queries) });

/** The types of the events in a range. It reads each of them. */
export const typesIn = (queries: RowQueries, low: number, high: number): ReadonlySet<unknown> =>
  new Set(
    queries.all(`SELECT ${row('type')} FROM events WHERE position > ? AND position <= ?`, low, high).flat(),
  );

/** The matching rows: by their tag as far as tags are written, then by their entries, then from the tail without entries. */
export function lookUp(queries: RowQueries, lookup: Lookup, ends?: ReturnType<typeof endsOf>): EventRow[] {
  const { terms, tag, also = '', alsoValues = [], low = 0, high = Number.MAX_SAFE_INTEGER, limit } = lookup;
  const tagged = tag === undefined ? 0 : (ends?.tags ?? blocksEnd(queries));
  const listed = Math.max(tagged, ends?.keys ?? keysEnd(queries));
  const joined = (table: string) => `${table} AS k CROSS JOIN events ON events.position = k.position WHERE`;
  const sources = [
    {
      after: 0,
      until: tagged,
      from: `${joined('event_tags')} tag = ? AND`,
      given: [tag],
      by: 'k',
      name: row,
    },
    {
      after: tagged,
      until: listed,
      from: joined('event_keys'),
      by: 'k',
      name: namesOf(lookup),
      order: lookup.order,
    },
    { after: listed, until: high, from: 'events WHERE', by: 'events', name: row },
  ];
  let found: EventRow[] = [];
  for (const source of lookup.reverse === true ? sources.reverse() : sources) {
    const { from, given = [], by, name, order = 'position' } = source;
    const [after, until] = [Math.max(low, source.after), Math.min(high, source.until)];
    if (after >= until || found.length >= limit) continue;
    const tests = [
      ...terms.map(([column, test]) => `${name(column)} ${test}`),
      ...(also === '' ? [] : [also]),
    ];
    const rows = queries.all<EventRow>(
      `SELECT events.${COLUMNS} FROM ${from} ${by}.position > ? AND ${by}.position <= ? AND ${tests.join(' AND ')} ` +
        `ORDER BY ${by}.${order} ${lookup.reverse === true ? 'DESC' : 'ASC'} LIMIT +?`,
      ...given,
      after,
      until,
      ...terms.map(([, , value]) => value),
      ...alsoValues,
      limit - found.length,
    );
    found = found.concat(rows);
  }
  return found;
}

export function originsOf(
  queries: RowQueries,
  entity: string,
  until: number,
  limit: number,
): readonly string[] {
  const end = keysEnd(queries);
  const last = (table: string, name: (column: KeyColumn) => string, after: number, high: number) =>
    after >= high
      ? []
      : queries.all<[string]>(
          `SELECT ${name('origin')} FROM ${table} WHERE ${name('entity')} = ? AND ${name('stream')} = ? ` +
            'AND position > ? AND position <= ? ORDER BY position DESC LIMIT +?',
          entity,
          'config',
          after,
          high,
          limit,
        );
  return [...last('events', row, end, until), ...last('event_keys', String, 0, Math.min(end, until))]
    .slice(0, limit)
    .map(([origin]) => origin);
}

/** How many fit. */
export function countOf(queries: RowQueries, terms: readonly KeyTerm[]): number {
  const values = terms.map(([, , value]) => value);
  const count = (sql: string, ...more: readonly number[]): number =>
    queries.get<[number]>(sql, ...values, ...more)?.[0] ?? 0;
  const end = keysEnd(queries);
  const where = (name: (column: KeyColumn) => string): string =>
    terms.map(([column, test]) => `${name(column)} ${test}`).join(' AND ');
  return (
    count(
      `SELECT count(*) FROM event_keys AS k WHERE ${where(namesOf({ terms }))} AND k.position <= ?`,
      end,
    ) + count(`SELECT count(*) FROM events WHERE ${where(row)} AND position > ?`, end)
  );
}

export function countTypes(
  queries: RowQueries,
  after: number,
  until: number,
): [type: string, count: number][] {
  const end = keysEnd(queries);
  const count = (type: string, table: string, low: number, high: number) =>
    queries.all<[string, number]>(
      `SELECT ${type}, count(*) FROM ${table} WHERE position > ? AND position <= ? GROUP BY 1`,
      low,
      high,
    );
  return [
    ...count('+type', 'event_keys', after, Math.min(until, end)),
    ...count(row('type'), 'events', Math.max(after, end), until),
  ];
}

export interface KeyChecks {
  /** Reads the entries of the events that follow a position. */
  page(after: number, count: number): void;
  /** What is wrong with the entry of an event of that page, in words; undefined when nothing is, or none is due yet. */
  fault(event: AnyEvent): string | undefined;
}

/** Compares entries with the events they are of; SQLite's own check compares the indexes with the entries. */
export function createKeyChecks(queries: RowQueries): KeyChecks {
  const end = keysEnd(queries);
  let entries = new Map<number, KeyRow>();
  return {
    page(after, count) {
      const rows = queries.all<KeyRow>(
        `SELECT ${KEY_COLUMNS.join(', ')} FROM event_keys WHERE position > ? ORDER BY position LIMIT +?`,
        after,
        count,
      );
      entries = new Map(rows.map((row) => [row[0], row]));
    },
    fault(event) {
      if (event.position > end) return undefined;
      const entry = entries.get(event.position);
      if (entry === undefined) return 'it is missing among the keys events are looked up by';
      const due = keyOf(event);
      return due.every((value, i) => value === entry[i])
        ? undefined
        : 'the keys it is looked up by are not its own';
    },
  };
}
