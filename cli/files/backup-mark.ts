/** Records that a backup of this peer exists, for `doctor`. It holds the peer's id, because a host may get a new identity. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { asOwner } from '../../events/log/owner.ts';
import { errorCode } from '../failure.ts';

const NAME = 'backup.mark';

export function markBackup(dataDir: string, peer: string): void {
  try {
    asOwner(dataDir, () => writeFileSync(join(dataDir, NAME), `${peer}\n`, { mode: 0o600 }));
  } catch {
    // A full or read-only disk is a reason to make a backup, and must not fail it.
  }
}

/** Undefined: this user cannot tell. */
export function hasBackup(dataDir: string, peer: string): boolean | undefined {
  try {
    return asOwner(dataDir, () => readFileSync(join(dataDir, NAME), 'utf8')).trim() === peer;
  } catch (error) {
    return errorCode(error) === 'ENOENT' ? false : undefined;
  }
}
