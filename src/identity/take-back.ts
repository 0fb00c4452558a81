/**
 * Root takes the agent's directories back from the unit's user before it writes in them, so that this user can redirect no write.
 * The next start of the unit gives them to that user again (ops/systemd/account.sh).
 */

import { chmodSync, chownSync, lchownSync, lstatSync, readdirSync, statSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import { LogError } from '../../events/log/errors.ts';
import { lockLog } from '../../events/log/lock.ts';
import { accountOver, asOwner } from '../../events/log/owner.ts';
import { fileRefusal } from './private-file.ts';

/** In CONFIG_DIR. It holds the saved guard of an agent that cannot write CONFIG_DIR. */
const GUARD_DIRECTORY = 'guard';

function requireNoAgent(dataDir: string): void {
  // Loads SQLite's binary, which may be closed to the owner.
  new Database(':memory:').close();
  try {
    asOwner(dataDir, () => lockLog(join(dataDir, 'arctic.db')).release());
  } catch (error) {
    if (!(error instanceof LogError) || error.trouble === 'in-use') throw error;
  }
}

function takeTree(directory: string, uid: number): void {
  // From here on the user can change no entry. The group stays, as the sign that the directory was the user's.
  chownSync(directory, 0, -1);
  chmodSync(directory, statSync(directory).mode & 0o7755);
  for (const path of readdirSync(directory).map((name) => join(directory, name))) {
    const found = lstatSync(path);
    if (found.uid !== uid) continue;
    if (found.isDirectory()) takeTree(path, uid);
    else if (found.isFile()) lchownSync(path, 0, 0);
    else unlinkSync(path);
  }
}

function takeDirectory(directory: string): void {
  const uid = accountOver(directory)?.uid;
  try {
    if (uid !== undefined && statSync(directory, { throwIfNoEntry: false })?.uid === uid)
      takeTree(directory, uid);
  } catch (error) {
    throw fileRefusal('write', directory, error);
  }
}

/** Does nothing unless root calls it. @throws LogError while the unit's agent runs */
export function takeBack({
  dataDir,
  configDir,
}: {
  readonly dataDir: string;
  readonly configDir: string;
}): void {
  if (accountOver(dataDir) !== undefined) requireNoAgent(dataDir);
  takeDirectory(dataDir);
  takeDirectory(join(configDir, GUARD_DIRECTORY));
}
