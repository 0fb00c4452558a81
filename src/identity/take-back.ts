/**
 * Root takes the agent's directories back from the unit's user before it writes in them, so that this user can redirect no write.
 * The next start of the unit gives them to that user again (ops/systemd/account.sh).
 * An interrupted run leaves a directory that is root's and still has the user's links, so every call checks every entry.
 */

import {
  chmodSync,
  chownSync,
  existsSync,
  lchownSync,
  lstatSync,
  readdirSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import { LogError } from '../../events/log/errors.ts';
import { lockLog } from '../../events/log/lock.ts';
import { accountBehind, accountOver, asOwner } from '../../events/log/owner.ts';
import { ArcticError } from '../vocabulary/errors.ts';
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

/** Paths are bytes, because the user's names need not be UTF-8. */
function takeTree(directory: Buffer, uid: number, group = -1): void {
  const { uid: owner, mode, dev } = statSync(directory);
  // From here on the user can change no entry.
  if (owner === uid) chownSync(directory, 0, group);
  if (owner === uid || (mode & 0o022) !== 0) chmodSync(directory, mode & 0o7755);
  for (const name of readdirSync(directory, 'buffer')) {
    const path = Buffer.concat([directory, Buffer.from('/'), name]);
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found === undefined) continue;
    if (found.isDirectory()) {
      // An interrupted run leaves the user's entries in a directory of root.
      if (found.uid === uid || (found.uid === 0 && found.dev === dev)) takeTree(path, uid);
    } else if (found.uid === uid && !found.isFile()) unlinkSync(path);
    else if (found.nlink > 1)
      throw new ArcticError(
        'UNAVAILABLE',
        `cannot take back ownership of ${directory} from the user ${uid}: ${JSON.stringify(`${name}`)} is a hard link, which may lead to a file of ` +
          'another program. Delete it, or replace it with a copy if it is your own, and try again.',
      );
    else if (found.uid === uid) {
      // The mode comes first: a later run skips a file that is root's.
      chmodSync(path, found.mode & 0o755);
      lchownSync(path, 0, 0);
    }
  }
}

function takeDirectory(directory: string, uid: number | undefined, group?: number): void {
  // Another account could point this path at any directory.
  if (uid === undefined || !existsSync(directory) || (accountOver(directory)?.uid ?? uid) !== uid) return;
  try {
    takeTree(Buffer.from(directory), uid, group);
  } catch (error) {
    throw fileRefusal('write', directory, error);
  }
}

/** Does nothing unless root calls it. @throws LogError while the unit's agent runs, ArcticError if a link may remain */
export function takeBack({
  dataDir,
  configDir,
}: {
  readonly dataDir: string;
  readonly configDir: string;
}): void {
  if (accountOver(dataDir) !== undefined) requireNoAgent(dataDir);
  const guard = join(configDir, GUARD_DIRECTORY);
  const account = accountBehind(dataDir);
  takeDirectory(dataDir, account?.uid, account?.gid);
  // The group of this directory is root's, so only DATA_DIR still names the user after an interruption.
  takeDirectory(guard, (accountBehind(guard) ?? account)?.uid);
}
