import { existsSync, readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import { readSettings, SETTING_NAMES, type Settings } from '../../src/settings.ts';
import { ArcticError, EXIT } from '../../src/vocabulary/errors.ts';
import { errorCode, Failure, systemReason } from '../failure.ts';
import { systemdVersion } from '../setup/systemd.ts';
import { environmentFileOfUnit } from '../setup/unit.ts';
import { type EnvironmentFile, parseEnvironmentFile } from './environment-file.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export const DEFAULT_CONFIG_DIR = '/etc/arctic';
export const DEFAULT_DATA_DIR = '/opt/tillered';

/**
 * The settings file of the agent that is meant: that of the CONFIG_DIR given, else the one that the unit installed below
 * `root` names. An installation with a CONFIG_DIR of its own can be found by nothing but its unit.
 */
export const environmentFile = (given: Environment, root = ''): string =>
  (given['CONFIG_DIR'] ? undefined : environmentFileOfUnit(root)) ??
  join(given['CONFIG_DIR'] || DEFAULT_CONFIG_DIR, 'arctic.env');

export const ignoredFile = (file: string, fault: string): string =>
  `systemd ignores all of ${file}: ${fault}. Save the file as UTF-8.`;

export const ignoredLines = (file: string, { ignored }: EnvironmentFile): readonly string[] =>
  ignored.map((line) => `Warning: ${file}: ${line}, so systemd ignores it. Correct or delete it.`);

export interface AgentSettings {
  /** What the agent on this host is, or would be, started with. */
  readonly env: Environment;
  readonly file: string;
  /** The file is there, and this user may not read it. */
  readonly hidden: boolean;
  /** This user may not read a file that a setting names. */
  readonly isDenied?: boolean;
  /** Undefined when a setting is not usable; `fault` says which. */
  readonly settings: Settings | undefined;
  readonly fault: string | undefined;
  /** One for each line of the file that has no effect. */
  readonly warnings: readonly string[];
  readonly dataDir: string;
  readonly configDir: string;
}

/** The settings of the agent on this host: those of the unit, over them those of this command's own environment. */
export function readAgentSettings(env: Environment): AgentSettings {
  const file = environmentFile(env);
  let fromFile: EnvironmentFile = { values: {}, ignored: [], fault: undefined };
  let fault: string | undefined;
  let hidden = false;
  try {
    fromFile = parseEnvironmentFile(readFileSync(file), systemdVersion);
    if (fromFile.fault !== undefined) fault = ignoredFile(file, fromFile.fault);
  } catch (error) {
    hidden = errorCode(error) === 'EACCES';
    if (errorCode(error) !== 'ENOENT') fault = `${file} cannot be read: ${systemReason(error)}.`;
  }
  const own = Object.fromEntries(SETTING_NAMES.flatMap((name) => (env[name] ? [[name, env[name]]] : [])));
  const merged: Environment = { ...fromFile.values, ...own };
  let settings: Settings | undefined;
  let isDenied = false;
  try {
    settings = readSettings(merged);
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    fault ??= error.message;
    isDenied = errorCode(error.cause) === 'EACCES';
  }
  return {
    env: merged,
    file,
    hidden,
    isDenied,
    settings,
    fault,
    warnings: ignoredLines(file, fromFile),
    dataDir: settings?.dataDir ?? (merged['DATA_DIR'] || DEFAULT_DATA_DIR),
    configDir: settings?.configDir ?? (merged['CONFIG_DIR'] || DEFAULT_CONFIG_DIR),
  };
}

/** Addresses of API_BIND behind which `localhost` is answered, too. */
const LOCAL = new Set(['::', '0.0.0.0', '::1', '127.0.0.1']);

/** Where the agent on this host answers those who are on it. */
export function urlHere(settings: Settings | undefined): string {
  const { apiBind = '::', apiPort = 8080, tls } = settings ?? {};
  const host = LOCAL.has(apiBind) ? 'localhost' : isIPv6(apiBind) ? `[${apiBind}]` : apiBind;
  return `${tls === undefined ? 'http' : 'https'}://${host}:${apiPort}`;
}

/** `readAgentSettings` for a command that cannot go on without. @throws Failure (configuration) */
export function requireAgentSettings(
  env: Environment,
  warn: (text: string) => void,
): AgentSettings & { readonly settings: Settings } {
  const read = readAgentSettings(env);
  for (const warning of read.warnings) warn(warning);
  if (read.settings === undefined || (read.fault !== undefined && !read.hidden))
    throw new Failure(EXIT.configuration, read.fault ?? `the settings in ${read.file} are not usable.`);
  return { ...read, settings: read.settings };
}

/** An agent has been set up on this machine. A user who may not look assumes so. */
export function hasAgentFiles(env: Parameters<typeof readAgentSettings>[0]): boolean {
  const { file, dataDir, hidden } = readAgentSettings(env);
  return hidden || existsSync(file) || existsSync(join(dataDir, 'arctic.db'));
}
