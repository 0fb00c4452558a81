/** The files that hold the last moment at which the agent was alive, and the position of its log then. */
import { createHash } from 'node:crypto';
import { closeSync, constants, lstatSync, mkdirSync, openSync, readSync, writeSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isEphemeral } from '../health/volume.ts';

/** Both numbers have this width, so the file is overwritten in place and needs no new block on a full disk. */
const DIGITS = 16;
const { O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;

export interface AliveMark {
  readonly ms: number;
  readonly position: number;
}

export interface MarkPaths {
  readonly disk: string;
  /** Outlasts the agent, but not the host's power. Undefined if the host has no such place. */
  readonly memory: string | undefined;
}

/** Root must not write into a directory in which another user can replace the file. */
function isOwnDirectory(path: string): boolean {
  try {
    mkdirSync(path, { recursive: true, mode: 0o700 });
    const stats = lstatSync(path);
    return stats.isDirectory() && stats.uid === process.geteuid?.() && (stats.mode & 0o022) === 0;
  } catch {
    return false;
  }
}

/** Creates the runtime directory. The agents of one host share it, so the name of a mark has the peer and its DATA_DIR. */
export function prepareMarks(
  { dataDir, runtimeDir }: { readonly dataDir: string; readonly runtimeDir: string },
  peerId: string,
): MarkPaths {
  const place = createHash('sha256').update(resolve(dataDir)).digest('hex').slice(0, 8);
  const isUsable = isOwnDirectory(runtimeDir) && !isEphemeral(runtimeDir);
  return {
    disk: join(dataDir, 'alive.mark'),
    memory: isUsable ? join(runtimeDir, `${peerId}-${place}.mark`) : undefined,
  };
}

/** Undefined if the file is missing or damaged. */
export function readMark(path: string): AliveMark | undefined {
  try {
    const file = openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    try {
      const bytes = Buffer.alloc(4 * DIGITS);
      const [, ms, position] = /^(\d+) (\d+)\n$/.exec(bytes.toString('utf8', 0, readSync(file, bytes))) ?? [];
      return ms === undefined ? undefined : { ms: Number(ms), position: Number(position) };
    } finally {
      closeSync(file);
    }
  } catch {
    return undefined;
  }
}

/** Does not sync, so the kernel batches the write with others. */
export function writeMark(path: string, { ms, position }: AliveMark): void {
  const file = openSync(path, O_WRONLY | O_CREAT | O_NOFOLLOW, 0o600);
  try {
    writeSync(
      file,
      `${[Math.floor(ms), position].map((one) => String(one).padStart(DIGITS, '0')).join(' ')}\n`,
    );
  } finally {
    closeSync(file);
  }
}
