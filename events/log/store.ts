import type Database from 'better-sqlite3';
import type { Work } from '../../src/scheduling/slices.ts';
import type { AnyEvent } from '../envelope.ts';
import type { PinnedChain } from './contract.ts';
import { logError } from './errors.ts';
import { chainKey, headStatement, readHeads } from './heads.ts';
import { createKeyWriter } from './keys.ts';
import type { RowQueries } from './row-queries.ts';
import { type EventRow, INSERT_EVENT, type Statement } from './rows.ts';
import { WAL_BYTES } from './schema.ts';
import { createWalLayout } from './wal.ts';
import type { WriteThread } from './write-thread.ts';

export interface Transaction {
  readonly events: readonly AnyEvent[];
  readonly rows: readonly EventRow[];
  /** The ends of the chains after these events. */
  readonly changed: readonly PinnedChain[];
  readonly also: readonly Statement[];
}

/** The tables an append writes, and what of them is kept in memory. */
export interface Store {
  /** Of the newest event; 0 when there is none. */
  readonly position: number;
  /** Where each chain ends, by `chainKey`. */
  readonly heads: ReadonlyMap<string, PinnedChain>;
  /** Runs in one durable transaction, or not at all; whatever SQLite refuses becomes a sentence. */
  durably(run: () => void): void;
  /** Writes durably, on the thread if one is given. Reads show the events from the tick in which `publish` is called. */
  putting(transaction: Transaction, publish: () => void, thread: WriteThread | undefined): Work;
  /** Writes what lags behind, so that the next start reads no tail. What cannot be written now is read off the events then. */
  settle(): void;
}

/** `preparing` runs when the thread has committed, before reads show the events. */
export function createStore(
  db: Database.Database,
  queries: RowQueries,
  path: string,
  preparing: (events: readonly AnyEvent[]) => Work,
): Store {
  const insertEvent = db.prepare(INSERT_EVENT);
  const prepared = new Map<string, Database.Statement>();
  const execute = (statements: readonly Statement[]): void => {
    for (const [sql, rows] of statements) {
      const statement = prepared.get(sql) ?? db.prepare(sql);
      prepared.set(sql, statement);
      for (const row of rows) statement.run(row);
    }
  };
  // Made once: better-sqlite3 builds four functions for each.
  const transaction = db.transaction((run: () => void) => run());
  const layout = createWalLayout(path, WAL_BYTES, (run) => transaction.immediate(run));
  const heads = new Map<string, PinnedChain>();
  for (const head of readHeads(queries)) heads.set(chainKey(head.origin, head.stream), head);
  /** Heads that may be further than `chain_heads` says. */
  const ahead = new Map(heads);
  const keys = createKeyWriter(db, queries, () => execute([headStatement([...heads.values()])]));
  let position = queries.get<[number | null]>('SELECT max(position) FROM events')?.[0] ?? 0;

  const durably = (run: () => void): void => {
    try {
      transaction.immediate(run);
    } catch (error) {
      throw logError(path, 'write to', error);
    }
    layout.committed();
  };
  /** For one event and nothing else: a statement is a transaction by itself, and a quicker one. */
  const durablyOne = (row: EventRow): void => {
    try {
      insertEvent.run(row);
    } catch (error) {
      throw logError(path, 'write to', error);
    }
    layout.committed();
  };

  function* committingOn(
    thread: WriteThread,
    statements: readonly Statement[],
    events: readonly AnyEvent[],
  ): Work {
    try {
      // A read transaction hides the thread's commit from this connection until the projections follow.
      db.exec('BEGIN; SELECT max(position) FROM events');
      yield* thread.committing(statements);
      yield* preparing(events);
    } catch (error) {
      throw logError(path, 'write to', error);
    } finally {
      if (db.inTransaction) db.exec('ROLLBACK');
    }
  }

  return {
    get position() {
      return position;
    },
    heads,
    durably,
    *putting({ events, rows, changed, also }, publish, thread) {
      const full = keys.due(events.length);
      const born = changed.some((head) => !heads.has(chainKey(head.origin, head.stream)));
      const statements: Statement[] = [[INSERT_EVENT, rows], ...also];
      if (full) statements.push(keys.statement(events), headStatement([...ahead.values()]));
      if (full || born) statements.push(headStatement(changed));
      const [only] = rows;
      if (thread !== undefined) yield* committingOn(thread, statements, events);
      else if (rows.length === 1 && only !== undefined && statements.length === 1) durablyOne(only);
      else durably(() => execute(statements));
      // In memory only after the commit.
      keys.done(events, full);
      if (full) ahead.clear();
      for (const head of changed) {
        const key = chainKey(head.origin, head.stream);
        heads.set(key, head);
        if (!full) ahead.set(key, head);
      }
      position += rows.length;
      publish();
      if (thread !== undefined) yield* thread.checkpointing();
    },
    settle() {
      try {
        transaction.immediate(() => execute([keys.statement([]), headStatement([...ahead.values()])]));
      } catch {
        return;
      }
    },
  };
}
