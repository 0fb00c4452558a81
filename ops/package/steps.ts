/** Running programs and caching their results, for the package build and its tests. */
import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cached as inCache } from '../lab/cache.ts';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export const say = (text: string): void => void process.stderr.write(`package: ${text}\n`);

export const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');

/** Returns the program's stdout. Throws with the end of its output. */
export function run([program = '', ...argv]: readonly string[], options: SpawnSyncOptions = {}): string {
  const { status, stdout, stderr, error } = spawnSync(program, argv, { maxBuffer: 1 << 28, ...options });
  if (status === 0) return String(stdout);
  const reason = error?.message ?? `${String(stdout).slice(-2_000)}${String(stderr).slice(-6_000)}`;
  throw new Error(`${[program, ...argv].join(' ')} failed:\n${reason}`);
}

/** A cache entry whose making is announced, because it may take minutes. */
export const cached = (name: string, inputs: unknown, fill: (directory: string) => void): string =>
  inCache(name, inputs, (directory) => {
    say(`making ${name}`);
    fill(directory);
  });

/** The regular files below a directory, as sorted relative paths. */
export const filesOf = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
    .sort();
