import type Database from 'better-sqlite3';
import type { Hlc, Position } from '../../src/vocabulary/brand.ts';
import { ZERO_HLC } from '../../src/vocabulary/time/hlc.ts';
import type { WaypointStore } from './contract.ts';
import type { RowQueries } from './row-queries.ts';

/** `state` comes last, so that listing the other columns does not read it. Only 1.5 reads `oldest`, to skip stretches; zero skips none. */
const tableNamed = (name: string): string => `
CREATE TABLE IF NOT EXISTS ${name} (
  position INTEGER PRIMARY KEY,
  fold_version INTEGER NOT NULL,
  oldest TEXT NOT NULL,
  newest TEXT NOT NULL,
  state BLOB NOT NULL
) STRICT`;

/** The table is created with its first row: most logs never grow long enough for one. */
export function createWaypointStore(
  name: 'waypoints' | 'time_waypoints',
  db: Database.Database,
  queries: RowQueries,
  durably: (run: () => void) => void,
): WaypointStore {
  const exists = () => queries.get(`SELECT 1 FROM sqlite_schema WHERE name = '${name}'`) !== undefined;
  return {
    list: (foldVersion) =>
      exists()
        ? queries
            .all<[Position, Hlc, number]>(
              `SELECT position, newest, length(state) FROM ${name} WHERE fold_version = ? ORDER BY position`,
              foldVersion,
            )
            .map(([position, newest, bytes]) => ({ position, newest, bytes }))
        : [],
    state: (position) => queries.get<[Buffer]>(`SELECT state FROM ${name} WHERE position = ?`, position)?.[0],
    put: (foldVersion, { position, newest }, state) =>
      durably(() => {
        db.exec(tableNamed(name));
        db.prepare(`INSERT INTO ${name} VALUES (?, ?, ?, ?, ?)`).run(
          position,
          foldVersion,
          ZERO_HLC,
          newest,
          state,
        );
      }),
    dropOne(keptVersion = -1) {
      const row =
        exists() &&
        queries.get<[number]>(
          `SELECT position FROM ${name} WHERE fold_version <> ? ORDER BY position DESC LIMIT 1`,
          keptVersion,
        );
      if (row) durably(() => db.prepare(`DELETE FROM ${name} WHERE position = ?`).run(row));
      return Boolean(row);
    },
  };
}
