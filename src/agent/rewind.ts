/** Replaces the event log by its rewound copy, between two runs of the agent. */
import { existsSync, linkSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Cut } from '../../events/log/contract.ts';
import { lockLog } from '../../events/log/lock.ts';
import { writeRewound } from '../../events/log/rewind.ts';
import { readSavedGuard, saveGuard } from '../host/saved-guard.ts';
import { readPeerKey } from '../identity/peer-key.ts';
import type { Settings } from '../settings.ts';
import type { Clock, Random } from '../vocabulary/clock.ts';

const DATABASE = 'arctic.db';

/** The same name as `arctic restore` gives, so that one recipe and one purge cover both. */
export const asideOf = ({ dataDir }: Settings, now: number): string =>
  join(dataDir, `before-restore-${new Date(now).toISOString().replaceAll(/[:.]/g, '-')}`);

/** One rename changes the log, so a crash leaves either the present or the rewound one. */
export async function rewindLog(
  { dataDir, configDir }: Settings,
  cut: Cut,
  aside: string,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
): Promise<void> {
  const path = join(dataDir, DATABASE);
  const signer = readPeerKey(join(dataDir, 'peer.key'));
  if (signer === undefined) throw new Error(`${dataDir} has no peer.key`);
  const lock = lockLog(path);
  let work: string | undefined;
  try {
    work = mkdtempSync(join(dataDir, '.restore-'));
    const copy = join(work, DATABASE);
    const vector = writeRewound(path, copy, cut, { signer, clock, random, onError: () => {} });
    // The guard and the mark would wait for the dropped events.
    const guard = await readSavedGuard(configDir).catch(() => undefined);
    if (guard) await saveGuard(configDir, { ...guard, vector });
    if (cut.origin === signer.peerId) rmSync(join(dataDir, 'history.mark'), { force: true });
    mkdirSync(aside, { mode: 0o700 });
    linkSync(path, join(aside, DATABASE));
    for (const name of [`${DATABASE}-wal`, `${DATABASE}-shm`])
      if (existsSync(join(dataDir, name))) renameSync(join(dataDir, name), join(aside, name));
    renameSync(copy, path);
  } finally {
    if (work !== undefined) rmSync(work, { recursive: true, force: true });
    lock.release();
  }
}
