/** Running programs and caching their results, for the package build and its tests. */
import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const CACHE = join(ROOT, '.lab', 'package');

export const say = (text: string): void => void process.stderr.write(`package: ${text}\n`);

export const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');

/** Returns the program's stdout. Throws with the end of its output. */
export function run([program = '', ...argv]: readonly string[], options: SpawnSyncOptions = {}): string {
  const { status, stdout, stderr, error } = spawnSync(program, argv, { maxBuffer: 1 << 28, ...options });
  if (status === 0) return String(stdout);
  const reason = error?.message ?? `${String(stdout).slice(-2_000)}${String(stderr).slice(-6_000)}`;
  throw new Error(`${[program, ...argv].join(' ')} failed:\n${reason}`);
}

/** Waits until no other process holds the lock. It belongs to the open file, so it ends with `work` or with this process. */
function locked(file: string, work: () => void): void {
  const fd = openSync(file, 'w');
  try {
    run(['flock', '3'], { stdio: ['ignore', 'pipe', 'pipe', fd] });
    work();
  } finally {
    closeSync(fd);
  }
}

/** A directory that `fill` makes once for these inputs, also if several tests ask. An interrupted `fill` leaves no cache entry. */
export function cached(name: string, inputs: unknown, fill: (directory: string) => void): string {
  const directory = join(CACHE, `${name}-${sha256(JSON.stringify(inputs)).slice(0, 12)}`);
  if (existsSync(directory)) return directory;
  mkdirSync(CACHE, { recursive: true });
  locked(`${directory}.lock`, () => {
    if (existsSync(directory)) return;
    say(`making ${name}`);
    const part = `${directory}.part-${process.pid}`;
    mkdirSync(part, { recursive: true });
    try {
      fill(part);
      renameSync(part, directory);
    } finally {
      rmSync(part, { recursive: true, force: true });
    }
  });
  return directory;
}

/** The regular files below a directory, as sorted relative paths. */
export const filesOf = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
    .sort();
