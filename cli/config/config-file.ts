import { mkdirSync, readdirSync, realpathSync, renameSync, rmSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { writePrivateFile } from '../../src/identity/private-file.ts';
import { configurationFailure, errorCode, Failure, systemReason } from '../failure.ts';
import { readBounded } from '../files/bounded-read.ts';
import { type Config, EMPTY_CONFIG } from './config.ts';
import { withFileLock } from './file-lock.ts';

const DEFAULT_RETENTION = 3;
/** Room for one more cluster in the file, with some 50 peers. */
const ENTRY_BYTES = 8_192;

type Environment = Readonly<Record<string, string | undefined>>;

/** `$XDG_CONFIG_HOME/arctic`; the XDG base directory rules say that a relative value is to be ignored. */
function configDirectory(env: Environment): string {
  const base = env['XDG_CONFIG_HOME'];
  const home = env['HOME'] || homedir();
  return join(base?.startsWith('/') ? base : join(home, '.config'), 'arctic');
}

export const configPath = (env: Environment, flag: string | undefined): string =>
  flag ?? (env['ARCTIC_CONFIG'] || join(configDirectory(env), 'config.yaml'));

/** `Warning` text when others can read a file that holds secrets, else undefined. */
export function exposure(path: string): string | undefined {
  const mode = statSync(path).mode & 0o777;
  if ((mode & 0o077) === 0) return undefined;
  return `${path} holds secrets and others can read it (mode 0${mode.toString(8)}): run 'chmod 600 ${path}'.`;
}

/**
 * Reads and checks the file. A missing file is an empty configuration.
 * @throws Failure (configuration) naming file and line.
 */
export async function readConfig(path: string, warn: (text: string) => void): Promise<Config> {
  let text: string;
  try {
    text = readBounded(path).toString();
    const exposed = exposure(path);
    if (exposed !== undefined) warn(`Warning: ${exposed}`);
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return EMPTY_CONFIG;
    throw configurationFailure(`cannot read the configuration ${path}: ${systemReason(error)}.`);
  }
  const { parseConfig } = await import('./config-schema.ts');
  return parseConfig(text, path);
}

/** The file that a symbolic link points to, or the path itself. Creates its directory. */
function placeOf(path: string): string {
  let target = path;
  try {
    target = realpathSync(path);
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error;
  }
  mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
  return target;
}

/** Replaces the file whole or not at all, readable by its owner only. A symbolic link stays one. */
export const writeOwnFile = (path: string, text: string): void =>
  writePrivateFile(placeOf(path), text, { replace: true });

function contentOf(path: string): string | undefined {
  try {
    return readBounded(path).toString();
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    throw configurationFailure(`cannot read ${path}: ${systemReason(error)}.`);
  }
}

/** Runs `write` under the file's lock. @throws Failure (configuration) with the sentence of `refusal` */
async function locked<T>(path: string, refusal: (reason: string) => string, write: () => T): Promise<T> {
  try {
    return await withFileLock(placeOf(path), write);
  } catch (error) {
    if (error instanceof Failure) throw error;
    const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
    throw configurationFailure(refusal(systemReason(cause)));
  }
}

/**
 * Rehearses saving a secret: takes the room for a backup and a new entry, and replaces the file with itself. Permissions alone do
 * not reveal a full disk, or a file that is a mount point. @throws Failure (configuration)
 */
export const proveWritable = (path: string): Promise<void> =>
  locked(
    path,
    (reason) =>
      `cannot write ${path}: ${reason}. Nothing was changed, because the new secret could not be saved there.`,
    () => {
      const current = contentOf(path);
      const probe = `${path}.probe`;
      writeOwnFile(probe, ' '.repeat((current?.length ?? 0) + ENTRY_BYTES));
      try {
        if (current !== undefined) writeOwnFile(path, current);
      } finally {
        rmSync(probe, { force: true });
      }
    },
  );

/** Replaces a file of secrets, and keeps its earlier versions beside it. @throws Failure (configuration) */
export const replaceSecrets = (path: string, text: string): Promise<void> =>
  locked(
    path,
    (reason) => `cannot write ${path}: ${reason}.`,
    () => {
      keepOldVersions(path, DEFAULT_RETENTION);
      writeOwnFile(path, text);
    },
  );

function keepOldVersions(path: string, retention: number): void {
  const current = contentOf(path);
  if (retention <= 0 || current === undefined) return;
  for (let age = retention - 1; age >= 1; age--) {
    try {
      renameSync(`${path}.${age}`, `${path}.${age + 1}`);
    } catch (error) {
      if (errorCode(error) !== 'ENOENT') throw error;
    }
  }
  writeOwnFile(`${path}.1`, current);
}

/** Deletes the earlier versions of a file that hold this text. */
export function dropOldVersions(path: string, holding: string): void {
  for (const name of readdirSync(dirname(path))) {
    const old = join(dirname(path), name);
    if (/^(.*)\.\d+$/.exec(name)?.[1] === basename(path) && contentOf(old)?.includes(holding)) rmSync(old);
  }
}

/**
 * Changes the file: reads it again, applies `change`, and writes the result in one step. Comments and unknown fields of
 * the file stay. `change` may be called twice. @throws Failure (configuration)
 */
export async function updateConfig(path: string, change: (config: Config) => Config): Promise<Config> {
  const { parseConfig, renderConfig } = await import('./config-schema.ts');
  const changed = () => {
    const text = contentOf(path) ?? '';
    const config = change(text === '' ? EMPTY_CONFIG : parseConfig(text, path));
    const rendered = renderConfig(text, config);
    return { config, rendered, same: rendered === text };
  };
  // A read-only configuration cannot be locked, and needs no lock while nothing changes.
  const unlocked = changed();
  if (unlocked.same) return unlocked.config;
  return locked(
    path,
    (reason) => `cannot write the configuration ${path}: ${reason}.`,
    () => {
      const { config, rendered } = changed();
      keepOldVersions(path, config.preferences.backup_retention ?? DEFAULT_RETENTION);
      writeOwnFile(path, rendered);
      return config;
    },
  );
}
