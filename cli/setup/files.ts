/** Idempotent changes to the host's files. Modes do not depend on the umask. */
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { errorCode, Failure, systemReason } from '../failure.ts';

export interface Step {
  readonly what: string;
  readonly done: 'created' | 'updated' | 'unchanged' | 'removed' | 'kept' | 'left out';
}

function refuse(path: string, error: unknown): never {
  const hint = ['EACCES', 'EPERM'].includes(errorCode(error) ?? '') ? ' Run the command as root.' : '';
  throw new Failure(EXIT.general, `cannot write ${path}: ${systemReason(error)}.${hint}`, [], {
    cause: error,
  });
}

export function bytesIfThere(path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch (error) {
    return errorCode(error) === 'ENOENT' ? undefined : refuse(path, error);
  }
}

export const readIfThere = (path: string): string | undefined => bytesIfThere(path)?.toString();

export function putDirectory(path: string, mode: number): Step {
  if (existsSync(path)) return { what: path, done: 'unchanged' };
  putDirectory(dirname(path), 0o755);
  try {
    mkdirSync(path, { mode });
    chmodSync(path, mode);
    return { what: path, done: 'created' };
  } catch (error) {
    return refuse(path, error);
  }
}

/** Replaces the file or link atomically. */
export function putFile(path: string, text: string | Buffer, mode: number): Step {
  const old = bytesIfThere(path);
  if (old?.equals(Buffer.from(text)) && (statSync(path).mode & mode) === mode)
    return { what: path, done: 'unchanged' };
  putDirectory(dirname(path), 0o755);
  const part = `${path}.part-${process.pid}`;
  try {
    writeFileSync(part, text, { mode, flag: 'wx', flush: true });
    chmodSync(part, mode);
    renameSync(part, path);
    return { what: path, done: old === undefined ? 'created' : 'updated' };
  } catch (error) {
    if (existsSync(part)) rmSync(part);
    return refuse(path, error);
  }
}

export function remove(path: string, options = { recursive: true }): Step {
  try {
    if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return { what: path, done: 'unchanged' };
    rmSync(path, options);
    return { what: path, done: 'removed' };
  } catch (error) {
    return refuse(path, error);
  }
}

/** For files that the agent does not need: a host with a read-only /usr gets no manual page. */
export function optional(path: string, act: (path: string) => Step): Step {
  try {
    return act(path);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return { what: path, done: 'left out' };
  }
}
