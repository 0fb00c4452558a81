import type Database from 'better-sqlite3';
import type { Hlc, Position } from '../brand.ts';
import type { RowQueries } from '../row-queries.ts';
import type { WaypointStore } from './contract.ts';

/** `state` comes last, so that listing the other columns does not read it. */
const TABLE = `
CREATE TABLE IF NOT EXISTS waypoints (
  position INTEGER PRIMARY KEY,
  fold_version INTEGER NOT NULL,
  oldest TEXT NOT NULL,
  newest TEXT NOT NULL,
  state BLOB NOT NULL
) STRICT`;

/** The table is created with its first row: most logs never grow long enough for one. */
export function createWaypointStore(
  db: Database.Database,
  queries: RowQueries,
  durably: (run: () => void) => void,
): WaypointStore {
  const exists = () => queries.get("SELECT 1 FROM sqlite_schema WHERE name = 'waypoints'") !== undefined;
  return {
    list: (foldVersion) =>
      exists()
        ? queries
            .all<[Position, Hlc, Hlc, number]>(
              'SELECT position, oldest, newest, length(state) FROM waypoints WHERE fold_version = ? ORDER BY position',
              foldVersion,
            )
            .map(([position, oldest, newest, bytes]) => ({ position, oldest, newest, bytes }))
        : [],
    state: (position) =>
      queries.get<[Buffer]>('SELECT state FROM waypoints WHERE position = ?', position)?.[0],
    put: (foldVersion, { position, oldest, newest }, state) =>
      durably(() => {
        db.exec(TABLE);
        db.prepare('INSERT INTO waypoints VALUES (?, ?, ?, ?, ?)').run(
          position,
          foldVersion,
          oldest,
          newest,
          state,
        );
      }),
    dropOne(keptVersion = -1) {
      const row =
        exists() &&
        queries.get<[number]>(
          'SELECT position FROM waypoints WHERE fold_version <> ? ORDER BY position DESC LIMIT 1',
          keptVersion,
        );
      if (row) durably(() => db.prepare('DELETE FROM waypoints WHERE position = ?').run(row));
      return Boolean(row);
    },
  };
}
