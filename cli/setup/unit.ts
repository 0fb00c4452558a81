import { existsSync, lstatSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brokenInstallation, installationKind, installedPath } from '../../src/installation.ts';
import { configurationFailure } from '../failure.ts';

export const UNIT_NAME = 'arctic.service';
export const UNIT_PATH = `/etc/systemd/system/${UNIT_NAME}`;
/** The unit of the Debian package. A file at UNIT_PATH hides it. */
export const PACKAGED_UNIT_PATH = `/usr/lib/systemd/system/${UNIT_NAME}`;
const WANTED_BY = `/etc/systemd/system/multi-user.target.wants/${UNIT_NAME}`;

/** Arguments of node that this process was started with and another one needs too (a loader of the sources). */
const loaderArguments = (): readonly string[] =>
  process.execArgv.filter((argument) => argument.startsWith('--import='));

/** The command that runs this installation. */
export function arcticProgram(): readonly string[] {
  const kind = installationKind();
  if (kind === 'debian') return ['/usr/bin/arctic'];
  if (kind === 'tarball') return [installedPath('bin/arctic')];
  const main = installedPath(import.meta.url.endsWith('.ts') ? 'cli/main.ts' : 'dist/cli/main.js');
  return [process.execPath, ...loaderArguments(), main];
}

/** What a unit of this installation starts. */
export const agentProgram = (): readonly string[] => [...arcticProgram(), 'agent'];

/** The unit as the package carries it. */
function unitTemplate(): string {
  const path = installedPath('ops/systemd/arctic.service');
  if (!existsSync(path)) throw configurationFailure(brokenInstallation(`${path} is missing`));
  return readFileSync(path, 'utf8');
}

/** `%` begins a specifier everywhere in a unit (systemd.unit(5), Specifiers). */
const escapeSpecifiers = (text: string): string => text.replaceAll('%', '%%');

/** A word of a list, quoted where it must be. */
const quoteWord = (word: string): string => {
  const escaped = escapeSpecifiers(word);
  return /[\s"'\\;]/.test(escaped) ? `"${escaped.replaceAll(/["\\]/g, '\\$&')}"` : escaped;
};

/** A word of ExecStart=, which alone has variables too (systemd.service(5), Command lines). */
const quoteArgument = (word: string): string => quoteWord(word).replaceAll('$', '$$$$');

export interface UnitOptions {
  readonly program: readonly string[];
  readonly environmentFile: string;
  readonly dataDir: string;
  readonly configDir: string;
  /** Settings of the agent. */
  readonly environment: Readonly<Record<string, string>>;
}

/** Settings that name a file the agent reads. */
const FILES = ['API_TLS_CERT', 'API_TLS_KEY'] as const;

/** The unit of this host: the packaged one with its program, its settings and the directories it may write. */
export function renderUnit(options: UnitOptions, template: string = unitTemplate()): string {
  const { program, environmentFile, dataDir, configDir, environment } = options;
  const directories = [dataDir, configDir].map(quoteWord).join(' ');
  const lines = template
    .replace(/^ExecStart=.*$/m, () => `ExecStart=${program.map(quoteArgument).join(' ')}`)
    // One path to the end of the line: quotes would be part of it, and systemd would leave the file out.
    .replace(/^EnvironmentFile=.*$/m, () => `EnvironmentFile=-${escapeSpecifiers(environmentFile)}`)
    .replace(/^(RequiresMountsFor|ReadWritePaths)=.*$/gm, (_, name) => `${name}=${directories}`);
  // What the agent runs, reads or writes under /home or /root must be there; ReadWritePaths opens its own two again.
  const needed = [...program, dataDir, configDir, ...FILES.map((name) => environment[name] ?? '')];
  const inHome = needed.some((path) => /^\/(home|root)\//.test(path));
  return inHome ? lines.replace(/^ProtectHome=yes$/m, 'ProtectHome=read-only') : lines;
}

/** The unit file that systemd uses below `root`. */
export const unitPath = (root: string): string =>
  join(root, existsSync(join(root, UNIT_PATH)) ? UNIT_PATH : PACKAGED_UNIT_PATH);

/** What the unit installed below `root` says; empty without one. */
function installedUnit(root: string): string {
  try {
    return readFileSync(unitPath(root), 'utf8');
  } catch {
    return '';
  }
}

export const unitIsInstalled = (root: string): boolean => installedUnit(root) !== '';

/** What the unit on this host starts; undefined without a unit. */
export const programOfUnit = (): string | undefined =>
  /^ExecStart=(.*)$/m.exec(installedUnit(''))?.[1]?.replaceAll('"', '');

/** Where the unit installed below `root` takes its settings from; undefined without a unit. */
export const environmentFileOfUnit = (root: string): string | undefined =>
  /^EnvironmentFile=-?(\/.*)$/m.exec(installedUnit(root))?.[1]?.trimEnd().replaceAll('%%', '%');

export function unitIsEnabled(): boolean {
  try {
    lstatSync(WANTED_BY);
    return true;
  } catch {
    return false;
  }
}
