import { existsSync, lstatSync, readFileSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import {
  brokenInstallation,
  DEBIAN_ROOT,
  installationKind,
  installationRoot,
  installedPath,
} from '../../src/installation.ts';
import { configurationFailure } from '../failure.ts';

export const UNIT_NAME = 'arctic.service';
export const AGENT_USER = '_arctic';
export const GUARD_UNIT_NAME = 'arctic-guard.service';
export const LOCAL_UNITS = '/etc/systemd/system';
/** The units of the Debian package. A file in LOCAL_UNITS hides one. */
export const PACKAGED_UNITS = '/usr/lib/systemd/system';
export const UNIT_PATH = `${LOCAL_UNITS}/${UNIT_NAME}`;
export const GUARD_UNIT_PATH = `${LOCAL_UNITS}/${GUARD_UNIT_NAME}`;
/** Versions 1.8 to 1.11 have left these. */
export const OLD_DROP_INS = ['conf', 'sh'].map((ending) => `${UNIT_PATH}.d/older-agent.${ending}`);
export const PACKAGED_UNIT_PATH = `${PACKAGED_UNITS}/${UNIT_NAME}`;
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
function unitTemplate(name: string): string {
  const path = installedPath(`ops/systemd/${name}`);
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
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** For a layout that cannot be divided between root and the agent's user. */
  readonly asRoot?: boolean;
}

/** Settings that name a file the agent reads. */
export const TLS_FILES = ['API_TLS_CERT', 'API_TLS_KEY'] as const;

const isInRoot = (path: string): boolean => path.startsWith('/root/');
const isInHome = (path: string): boolean => /^\/(home|root)\//.test(path);

/** A home is closed to the unit's user. So the unit hides it, and mounts these parts of it: the installation and its Node. */
export function programMounts(options: UnitOptions): readonly string[] {
  const { program, dataDir, configDir, environment, asRoot } = options;
  if (asRoot || [dataDir, configDir].some(isInHome) || program[0] === '/usr/bin/arctic') return [];
  // The script that copies the certificate would not see it.
  if (program.some(isInRoot) && TLS_FILES.some((name) => isInRoot(environment[name] ?? ''))) return [];
  const node = program[0] ?? '';
  // Node's libraries may lie beside its `bin`, and npm may put Arctic's beside the installation.
  const prefix = node.replace(/^(\/(?:root|home\/[^/]+)\/.+)\/bin\/[^/]+$/, '$1');
  const installation = installationRoot().replace(/(?<=\/node_modules)\/.*/, '');
  return [...new Set([prefix, installation])].filter(isInHome);
}

/** The lines that only a unit with a user has. */
const USER_LINES = /^(User=|Environment=ARCTIC_TLS_COPIES=|ExecStart\w+=-?\+\/bin\/sh ).*\n/gm;

/** The sandbox leaves root no right to open another user's files, and the unit's user may have had them before. */
const withoutUser = (unit: string): string =>
  unit
    .replace(/^ExecStartPre=\+.*/m, 'ExecStartPre=-+/usr/bin/arctic agent --take-back')
    .replace(USER_LINES, '');

/** The unit of this host: the packaged one with its program, its settings and the paths it may write. */
export function renderUnit(options: UnitOptions, template: string = unitTemplate(UNIT_NAME)): string {
  const { program, environmentFile, dataDir, configDir, environment, asRoot } = options;
  const list = (paths: readonly string[]) => paths.map(quoteWord).join(' ');
  const inConfig = asRoot
    ? [configDir]
    : ['guard', 'recovery.token'].map((name) => `-${join(configDir, name)}`);
  const scripts = program[0] === '/usr/bin/arctic' ? DEBIAN_ROOT : installationRoot();
  const lines = (asRoot ? withoutUser(template) : template)
    .replace(/(?<=^Exec\w+=.*)\/usr\/bin\/arctic agent/gm, () => program.map(quoteArgument).join(' '))
    .replace(/(?<=\+\/bin\/sh )\/usr\/lib\/arctic\/(\S+)/g, (_, file) => quoteArgument(join(scripts, file)))
    // One path to the end of the line: quotes would be part of it, and systemd would leave the file out.
    .replace(/^EnvironmentFile=.*$/m, () => `EnvironmentFile=-${escapeSpecifiers(environmentFile)}`)
    .replace(/(?<=^RequiresMountsFor=).*/m, () => list([dataDir, configDir]))
    .replace(/(?<=^ReadWritePaths=).*/m, () => list([dataDir, ...inConfig]));
  const mounts = programMounts(options);
  // ProtectHome= alone gives the empty /root the mode 0700.
  const emptyRoot = mounts.some(isInRoot) ? 'TemporaryFileSystem=/root:ro\n' : '';
  if (mounts.length > 0)
    return lines.replace(
      /^ProtectHome=yes$/m,
      () => `ProtectHome=tmpfs\n${emptyRoot}BindReadOnlyPaths=${list(mounts)}`,
    );
  // The program and its files under /home or /root must stay visible. ReadWritePaths opens its directories again.
  const certificate = asRoot ? TLS_FILES.map((name) => environment[name] ?? '') : [];
  const inHome = [...program, dataDir, configDir, ...certificate].some(isInHome);
  return inHome ? lines.replace(/^ProtectHome=yes$/m, 'ProtectHome=read-only') : lines;
}

const UDEV_RULES = '80-arctic.rules';
/** A reboot empties that directory, so a deleted installation leaves no file for good. */
export const UDEV_RULES_PATH = `/run/udev/rules.d/${UDEV_RULES}`;

/** The package installs the udev rule that keeps network managers off the agent's devices. Elsewhere the unit does, outside its sandbox. */
export function withUdevRules(unit: string): string {
  if (installationKind() === 'debian') return unit;
  const source = quoteArgument(installedPath(`ops/systemd/${UDEV_RULES}`));
  const commands = [`install -D -m 644 ${source} ${UDEV_RULES_PATH}`, 'udevadm control --reload --timeout=2'];
  return unit.replace(/^(?=ExecStart=)/m, () => commands.map((one) => `ExecStartPre=-+${one}\n`).join(''));
}

/** The boot guard's unit. It waits for its program, its settings and the firewalls, except for those that are `late`. */
export function renderGuardUnit(options: UnitOptions, late: (pathOrUnit: string) => boolean): string {
  const early = (names: readonly string[]) =>
    names
      .filter((name) => !late(name))
      .map(quoteWord)
      .join(' ');
  return renderUnit(options, unitTemplate(GUARD_UNIT_NAME))
    .replace(/(?<=^RequiresMountsFor=).*/m, () =>
      early([...options.program.filter(isAbsolute), options.configDir]),
    )
    .replace(/(?<=^After=).*/m, (units) => early(units.split(' ')));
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

export const unitHasUser = (): boolean => /^User=/m.test(installedUnit(''));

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
