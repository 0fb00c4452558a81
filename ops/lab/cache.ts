/** Downloads and builds, stored by their inputs outside the clone, so that every clone and copy on this host shares them. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';

/** Root's cache is not in its home, because tests run the cached programs without privileges. */
function defaultCache(): string {
  if (process.getuid?.() === 0) return '/var/cache/arctic-lab';
  return join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'arctic-lab');
}

export const CACHE = resolve(process.env['ARCTIC_CACHE'] || defaultCache());

const LOCK = '.lock';
const UNUSED_MS = 30 * 86_400_000;

/** Waits for the lock. It belongs to the open file, so it ends with `work` or with this process. */
function locked(file: string, work: () => void): void {
  const fd = openSync(file, 'w');
  try {
    execFileSync('flock', ['3'], { stdio: ['ignore', 'ignore', 'inherit', fd] });
    work();
  } finally {
    closeSync(fd);
  }
}

/** A directory that `fill` makes once for these inputs, also if several processes ask. An interrupted `fill` leaves no entry. */
export function cached(name: string, inputs: unknown, fill: (directory: string) => void): string {
  const directory = join(CACHE, `${name}-${hash('sha256', JSON.stringify(inputs)).slice(0, 20)}`);
  mkdirSync(CACHE, { recursive: true });
  // The time of the lock file is that of the entry's last use.
  writeFileSync(`${directory}${LOCK}`, '');
  if (existsSync(directory)) return directory;
  locked(`${directory}${LOCK}`, () => {
    if (existsSync(directory)) return;
    const part = `${directory}.part`;
    rmSync(part, { recursive: true, force: true });
    mkdirSync(part);
    try {
      fill(part);
      renameSync(part, directory);
    } finally {
      rmSync(part, { recursive: true, force: true });
    }
  });
  return directory;
}

/** Removes the entries that nobody has used for 30 days. */
export function pruneCache(now: number): void {
  for (const name of existsSync(CACHE) ? readdirSync(CACHE) : []) {
    if (!/-[\da-f]{20}\.lock$/.test(name)) continue;
    const lock = join(CACHE, name);
    if (now - (statSync(lock, { throwIfNoEntry: false })?.mtimeMs ?? now) < UNUSED_MS) continue;
    const directory = lock.slice(0, -LOCK.length);
    // A half-deleted entry must not be found.
    rmSync(`${directory}.part`, { recursive: true, force: true });
    if (existsSync(directory)) renameSync(directory, `${directory}.part`);
    for (const path of [`${directory}.part`, lock]) rmSync(path, { recursive: true, force: true });
  }
}
