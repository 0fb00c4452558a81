import type Database from 'better-sqlite3';
import { RECORD_END } from './contract.ts';
import { logError } from './errors.ts';

/** Typed raw queries. `all` and `get` give arrays of columns; errors become sentences that name the file. */
export interface RowQueries {
  all<Row>(sql: string, ...parameters: readonly unknown[]): Row[];
  get<Row>(sql: string, ...parameters: readonly unknown[]): Row | undefined;
  /** Gives SQL a function `name(position)`. */
  define(name: string, of: (position: number) => boolean | number): void;
}

export const metaOf = (queries: RowQueries, key: string): string | undefined =>
  queries.get<[string]>('SELECT value FROM meta WHERE key = ?', key)?.[0];

/** A log that was built from an export or a copy gets no further event. */
export const isFinished = (queries: RowQueries): boolean => metaOf(queries, RECORD_END) !== undefined;

/**
 * Statements are compiled once by their text. Write `LIMIT +?`: with a bare parameter SQLite compiles again at every run.
 * @param beforeQuery may throw, and so end the work that reads
 */
export function createRowQueries(db: Database.Database, path: string, beforeQuery?: () => void): RowQueries {
  const prepared = new Map<string, Database.Statement>();
  const statement = (sql: string): Database.Statement => {
    let found = prepared.get(sql);
    if (found === undefined) {
      found = db.prepare(sql).raw();
      prepared.set(sql, found);
    }
    return found;
  };
  const guarded = <T>(run: () => T): T => {
    beforeQuery?.();
    try {
      return run();
    } catch (error) {
      throw logError(path, 'read', error);
    }
  };
  return {
    define: (name, of) => void db.function(name, (position) => Number(of(position as number))),
    all: <Row>(sql: string, ...parameters: readonly unknown[]) =>
      guarded(() => statement(sql).all(...parameters) as Row[]),
    get: <Row>(sql: string, ...parameters: readonly unknown[]) =>
      guarded(() => statement(sql).get(...parameters) as Row | undefined),
  };
}

/** Every search first asks for the end of the log and of its indexes. A finished log answers each query without parameters only once. */
export function rememberEnds(queries: RowQueries): RowQueries {
  if (!isFinished(queries)) return queries;
  const known = new Map<string, unknown>();
  return {
    ...queries,
    get<Row>(sql: string, ...parameters: readonly unknown[]) {
      if (parameters.length > 0) return queries.get<Row>(sql, ...parameters);
      if (!known.has(sql)) known.set(sql, queries.get(sql));
      return known.get(sql) as Row | undefined;
    },
  };
}
