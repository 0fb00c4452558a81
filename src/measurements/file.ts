/**
 * The SQLite file of the measurements. An interval is one row, and its clients are another, so a minute writes few pages.
 * SQLite never syncs here, because a sync on a flash card can take a second. `checkpoint` does that off the event loop.
 */
import { closeSync, fchmodSync, fdatasync, fstatSync, openSync, rmSync, statSync } from 'node:fs';
import { promisify } from 'node:util';
import Database from 'better-sqlite3';
import { createCodec } from './encoding.ts';
import {
  addInterval,
  emptyInterval,
  entryOf,
  type Interval,
  keepLargestClients,
  type Subject,
} from './interval.ts';

/** 'ARCM' */
const APPLICATION_ID = 0x4152434d;
/** An agent leaves a file with a higher number alone. */
const FORMAT = 1;
const OWNER_ONLY = 0o600;

export type Unit = 'minutes' | 'hours';
export type Table = Unit | `client_${Unit}`;
export const ROW_TABLES: readonly Table[] = ['minutes', 'hours', 'client_minutes', 'client_hours'];
/** A client takes 25 to 55 bytes, so a week of minutes takes 65 MB at most, and 90 days of hours 32 MB. */
export const MOST_CLIENTS: Readonly<Record<Unit, number>> = { minutes: 100, hours: 250 };

/** Times are milliseconds since the epoch. `begun` lists the hours in the order in which the agent first wrote to them. */
const TABLES = `
CREATE TABLE host (peer_id TEXT NOT NULL);
CREATE TABLE subjects (key TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE begun (number INTEGER PRIMARY KEY, hour INTEGER NOT NULL);
${ROW_TABLES.map((table) => `CREATE TABLE ${table} (start INTEGER PRIMARY KEY, data BLOB NOT NULL);`).join('\n')}
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${FORMAT};
`;

/** For the ledgers of routes and access rules. An older agent ignores them, so the format stays. */
const LEDGER_TABLES = `
CREATE TABLE IF NOT EXISTS access_uses (key TEXT PRIMARY KEY, connections INTEGER NOT NULL, last INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS access_log (id INTEGER PRIMARY KEY, rows TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS route_uses (key TEXT PRIMARY KEY, last INTEGER NOT NULL, days TEXT NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS route_spans (since INTEGER PRIMARY KEY, until INTEGER NOT NULL);
`;

/** Small, because each touched page is written whole. */
const PAGE_BYTES = 1_024;
/**
 * SQLite moves the start of a row between pages, and leaves old copies behind even with `secure_delete`. This padding puts all
 * addresses into overflow pages, which never move and are overwritten with the row's deletion.
 */
const paddingOf = (table: Table): number => (table.startsWith('client_') ? PAGE_BYTES : 0);

const PRAGMAS = [
  `page_size = ${PAGE_BYTES}`,
  'journal_mode = WAL',
  'synchronous = OFF',
  'wal_autocheckpoint = 0',
  // Overwrites expired addresses.
  'secure_delete = ON',
  // KiB. The kernel caches the rest.
  'cache_size = -500',
  'trusted_schema = OFF',
  'cell_size_check = ON',
];

const sync = promisify(fdatasync);

export const isDamage = (error: unknown): boolean =>
  error instanceof Database.SqliteError &&
  /^SQLITE_(CORRUPT|NOTADB|ERROR|IOERR_(SHORT_)?READ)/.test(error.code);

export function removeFile(path: string): void {
  for (const suffix of ['-wal', '-journal', '']) rmSync(path + suffix, { force: true });
}

export interface Selection {
  /** By default all. */
  readonly wanted?: ((subject: Subject) => boolean) | undefined;
  readonly clients: boolean;
}

export type MeasurementFile = ReturnType<typeof wrap>;

/** Creates a missing file. `unusable`: it is damaged, or belongs to another program or peer. Throws any other error. */
export function openFile(path: string, peerId: string): MeasurementFile | 'newer' | 'unusable' {
  const fd = openSync(path, 'a', OWNER_ONLY);
  let db: Database.Database | undefined;
  let file: MeasurementFile | undefined;
  try {
    fchmodSync(fd, OWNER_ONLY);
    db = new Database(path, { timeout: 0 });
    // No reader can hold up a checkpoint, and there is no mapped -shm file, which ends the process when its disk fails.
    db.pragma('locking_mode = EXCLUSIVE');
    const [id, format, changes] = ['application_id', 'user_version', 'schema_version'].map((name) =>
      Number(db?.pragma(name, { simple: true })),
    );
    if (changes !== 0 && id !== APPLICATION_ID) return 'unusable';
    if (Number(format) > FORMAT) return 'newer';
    for (const pragma of PRAGMAS) db.pragma(pragma);
    if (changes === 0) {
      db.exec(`BEGIN; ${TABLES}`).prepare('INSERT INTO host VALUES (?)').run(peerId);
      db.exec('COMMIT');
    }
    if (db.prepare('SELECT peer_id FROM host').pluck().get() !== peerId) return 'unusable';
    db.exec(LEDGER_TABLES);
    file = wrap(db, path, fd);
    return file;
  } catch (error) {
    if (isDamage(error)) return 'unusable';
    throw error;
  } finally {
    if (file === undefined) {
      db?.close();
      closeSync(fd);
    }
  }
}

/** `fd` stays open, because closing any descriptor of a file releases SQLite's lock on it. */
function wrap(db: Database.Database, path: string, fd: number) {
  const statements = new Map<string, Database.Statement>();
  const sql = (text: string) => entryOf(statements, text, () => db.prepare<unknown[]>(text));
  const column = (text: string, ...values: number[]) => sql(text).pluck().all(values);
  const codec = createCodec();
  const storedKeys = new Set(column('SELECT key FROM subjects').map(String));
  storedKeys.forEach(codec.learn);
  let hours = column('SELECT hour FROM begun ORDER BY number').map(Number);
  const wal = openSync(`${path}-wal`, 'a', OWNER_ONLY);

  function rowOf(table: Table, start: number): Buffer | undefined {
    const [data] = column(`SELECT data FROM ${table} WHERE start = ?`, start);
    return Buffer.isBuffer(data) ? data.subarray(paddingOf(table)) : undefined;
  }

  function putRow(table: Table, start: number, row: Buffer): void {
    const data = Buffer.concat([Buffer.alloc(paddingOf(table)), row]);
    sql(`INSERT OR REPLACE INTO ${table} VALUES (?, ?)`).run(start, data);
  }

  function addKey(key: string): void {
    if (storedKeys.has(key)) return;
    sql('INSERT OR IGNORE INTO subjects VALUES (?)').run(key);
    storedKeys.add(key);
    codec.learn(key);
  }

  /** Undefined if the row is missing or damaged. */
  function read(unit: Unit, start: number, { wanted, clients }: Selection): Interval | undefined {
    const from = (table: Table) => codec.decode(`${table} ${start}`, rowOf(table, start), wanted);
    const interval = from(unit);
    if (interval !== undefined && clients) interval.clients = from(`client_${unit}`)?.cells;
    return interval;
  }

  function add(unit: Unit, start: number, interval: Interval): void {
    const sum = addInterval(read(unit, start, { clients: true }) ?? emptyInterval(), interval);
    keepLargestClients(sum, MOST_CLIENTS[unit]);
    for (const [table, cells] of [
      [unit, sum.cells],
      [`client_${unit}`, sum.clients],
    ] as const) {
      if (cells === undefined) continue;
      for (const { subject } of cells.values()) addKey(subject.key);
      putRow(table, start, codec.encode(`${table} ${start}`, sum, [...cells.values()]));
    }
  }

  return {
    sql,
    rowOf,
    putRow,
    addKey,
    keys: codec.keys,
    read,
    /** Adds to the row's earlier figures. Call it in a transaction. */
    add,
    /** In the order in which they were begun. */
    hours: (): readonly number[] => hours,
    /** Call it in a transaction. Forgets the hours before the last `most`. */
    begin(hour: number, most: number): void {
      const { lastInsertRowid } = sql('INSERT INTO begun (hour) VALUES (?)').run(hour);
      sql('DELETE FROM begun WHERE number <= ?').run(Number(lastInsertRowid) - most);
      hours = [...hours, hour].slice(-most);
    },
    starts: (table: Table, since: number, until: number, most = -1): number[] =>
      column(`SELECT start FROM ${table} WHERE start >= ? AND start < ? LIMIT ?`, since, until, most).map(
        Number,
      ),
    remove(table: Table, since: number, until: number): void {
      sql(`DELETE FROM ${table} WHERE start >= ? AND start < ?`).run(since, until);
    },
    transaction(write: () => void): void {
      const before = hours;
      try {
        db.transaction(write)();
      } catch (error) {
        hours = before;
        storedKeys.clear();
        throw error;
      }
    },
    bytes: (): number => fstatSync(fd).size,
    walBytes: (): number => fstatSync(wal).size,
    /** Empties the WAL into the file, in the order that outlasts a power cut. Nothing may write meanwhile. */
    async checkpoint(): Promise<void> {
      await sync(wal);
      db.pragma('wal_checkpoint(PASSIVE)');
      await sync(fd);
      db.pragma('wal_checkpoint(TRUNCATE)');
      await sync(wal);
    },
    /** The path names no file, or another one. */
    isLost: (): boolean => statSync(path, { throwIfNoEntry: false })?.ino !== fstatSync(fd).ino,
    close(): void {
      db.close();
      closeSync(fd);
      closeSync(wal);
    },
  };
}
