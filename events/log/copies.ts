/** Stores the pages of other members' records (src/audit/copies.ts). Backups include the table. */
import type Database from 'better-sqlite3';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { CopyStore, PageEntry } from './contract.ts';
import type { RowQueries } from './row-queries.ts';

/** `text` comes last, so that reading the other columns does not read it. */
export const COPIES_TABLE = `
CREATE TABLE IF NOT EXISTS copied_pages (
  origin TEXT NOT NULL,
  number INTEGER NOT NULL,
  parent INTEGER NOT NULL,
  until_ms INTEGER NOT NULL,
  state TEXT NOT NULL,
  signature TEXT NOT NULL,
  text TEXT NOT NULL,
  PRIMARY KEY (origin, number)
) STRICT`;

/** The table is created with its first row, so a limited member never has one. */
export function createCopyStore(
  db: Database.Database,
  queries: RowQueries,
  durably: (run: () => void) => void,
): CopyStore {
  let isCreated = false;
  const exists = () =>
    (isCreated ||= queries.get("SELECT 1 FROM sqlite_schema WHERE name = 'copied_pages'") !== undefined);
  return {
    entry(origin, upTo = Number.MAX_SAFE_INTEGER): PageEntry | undefined {
      if (!exists()) return undefined;
      const row = queries.get<[number, number, number, string]>(
        'SELECT number, parent, until_ms, state FROM copied_pages WHERE origin = ? AND number <= ? ORDER BY number DESC LIMIT 1',
        origin,
        upTo,
      );
      return row && { number: row[0], parent: row[1], until: row[2], state: row[3] };
    },
    content(origin, number) {
      const [text = '', signature = ''] =
        queries.get<[string, string]>(
          'SELECT text, signature FROM copied_pages WHERE origin = ? AND number = ?',
          origin,
          number,
        ) ?? [];
      return { text, signature };
    },
    add: (origin, { number, parent, until, state }, { text, signature }) =>
      durably(() => {
        db.exec(COPIES_TABLE);
        db.prepare('INSERT INTO copied_pages VALUES (?, ?, ?, ?, ?, ?, ?)').run(
          origin,
          number,
          parent,
          until,
          state,
          signature,
          text,
        );
      }),
    extend: (ends: readonly (readonly [PeerId, PageEntry])[]) =>
      durably(() => {
        const update = db.prepare('UPDATE copied_pages SET until_ms = ? WHERE origin = ? AND number = ?');
        for (const [origin, { number, until }] of ends) update.run(until, origin, number);
      }),
  };
}
