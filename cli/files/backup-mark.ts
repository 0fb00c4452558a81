/** Records that a backup of this peer exists, for `doctor`. It holds the peer's id, because a host may get a new identity. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { asOwner } from '../../events/log/owner.ts';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { errorCode } from '../failure.ts';

const NAME = 'backup.mark';

export function markBackup(dataDir: string, peer: string): void {
  try {
    asOwner(dataDir, () => writePrivateFile(join(dataDir, NAME), `${peer}\n`, { replace: true }));
  } catch {
    // A full or read-only disk is a reason to make a backup, and must not fail it.
  }
}

/** Undefined: this user cannot tell. */
export function hasBackup(dataDir: string, peer: string): boolean | undefined {
  try {
    const path = join(dataDir, NAME);
    return asOwner(path, () => readFileSync(path, 'utf8')).trim() === peer;
  } catch (error) {
    return errorCode(error) === 'ENOENT' ? false : undefined;
  }
}
