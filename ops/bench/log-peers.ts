/** The log's yardstick: the same bytes through bare better-sqlite3. */
import { closeSync, fstatSync, fsyncSync, openSync, writeSync } from 'node:fs';
import Database from 'better-sqlite3';
import { CHECKPOINT_PAGES, WAL_BYTES } from '../../events/log/schema.ts';

/** A row of the log but for its position: when, checksum, body, hash, signature. */
export type BareRow = readonly [number, number, string, string, string];

export interface BareTable {
  insert(row: BareRow): void;
  insertMany(rows: readonly BareRow[]): void;
  close(): void;
}

/**
 * The log's own table alone, with one prepared insert, the log's pragmas, and its -wal file laid out as the log's is: what
 * SQLite itself takes for a durable row.
 */
export function openBare(path: string): BareTable {
  const db = new Database(path);
  db.pragma('journal_mode = WAL');
  db.pragma('synchronous = FULL');
  db.pragma(`wal_autocheckpoint = ${CHECKPOINT_PAGES}`);
  db.pragma('foreign_keys = ON');
  db.pragma('trusted_schema = OFF');
  db.pragma('cell_size_check = ON');
  db.exec(
    'CREATE TABLE events (position INTEGER PRIMARY KEY, recorded_at_ms INTEGER NOT NULL, checksum INTEGER NOT NULL, ' +
      'body TEXT NOT NULL, hash TEXT NOT NULL, signature TEXT) STRICT',
  );
  const wal = openSync(`${path}-wal`, 'r+');
  const { size } = fstatSync(wal);
  writeSync(wal, Buffer.alloc(WAL_BYTES - size), 0, WAL_BYTES - size, size);
  fsyncSync(wal);
  closeSync(wal);
  const insert = db.prepare(
    'INSERT INTO events (recorded_at_ms, checksum, body, hash, signature) VALUES (?, ?, ?, ?, ?)',
  );
  const insertMany = db.transaction((rows: readonly BareRow[]) => {
    for (const row of rows) insert.run(row);
  });
  return {
    insert: (row) => void insert.run(row),
    insertMany: (rows) => insertMany.immediate(rows),
    close: () => db.close(),
  };
}
