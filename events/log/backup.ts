import { chmodSync } from 'node:fs';
import { logError } from './errors.ts';
import { openDatabaseReadOnly } from './schema.ts';

const PAGES_A_STEP = 4_096;

/**
 * Copies a log, a running agent's too, by SQLite's online backup: a whole and consistent log of one moment, readable by
 * its owner only. Never copies the file itself, whose newest pages may still be in the -wal.
 */
export async function backUpLog(
  path: string,
  to: string,
  onProgress?: (pages: number, totalPages: number) => void,
): Promise<void> {
  const db = openDatabaseReadOnly(path);
  try {
    // Without a transaction around its steps, the copy would start again after each write of the agent.
    db.exec('BEGIN');
    db.pragma('schema_version');
    await db.backup(to, {
      progress({ totalPages, remainingPages }) {
        onProgress?.(totalPages - remainingPages, totalPages);
        return PAGES_A_STEP;
      },
    });
    chmodSync(to, 0o600);
  } catch (error) {
    throw logError(path, 'read', error);
  } finally {
    db.close();
  }
}
