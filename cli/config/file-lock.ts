import { randomInt, randomUUID } from 'node:crypto';
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** A holder writes two small files. A claim of this age was left by a killed command. */
const STALE_MS = 30_000;
const LONGEST_PAUSE_MS = 500;

/**
 * Runs `work` while no other command holds the lock of `path`. Each command creates a claim file and proceeds when it sees no
 * other. Claims have unique names, so removing a stale one can never remove a fresh one.
 */
export async function withFileLock<T>(path: string, work: () => T): Promise<T> {
  const directory = dirname(path);
  const prefix = `.${basename(path)}.lock-`;
  for (let pauseMs = 10; ; pauseMs = Math.min(pauseMs * 2, LONGEST_PAUSE_MS)) {
    const own = join(directory, prefix + randomUUID());
    writeFileSync(own, '', { flag: 'wx', mode: 0o600 });
    try {
      const others = readdirSync(directory)
        .filter((name) => name.startsWith(prefix) && name !== basename(own))
        .map((name) => join(directory, name));
      if (others.length === 0) return work();
      // The file system's clock: on NFS it is not this host's.
      const now = statSync(own).mtimeMs;
      for (const claim of others) {
        const made = statSync(claim, { throwIfNoEntry: false })?.mtimeMs ?? now;
        if (Math.abs(now - made) > STALE_MS) rmSync(claim, { force: true });
      }
    } finally {
      rmSync(own, { force: true });
    }
    await sleep(randomInt(pauseMs));
  }
}
