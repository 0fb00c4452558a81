import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { installationKind } from '../../src/installation.ts';
import { readSettings, SETTING_NAMES } from '../../src/settings.ts';
import { ArcticError, EXIT } from '../../src/vocabulary/errors.ts';
import {
  DEFAULT_CONFIG_DIR,
  DEFAULT_DATA_DIR,
  environmentFile,
  ignoredFile,
  ignoredLines,
} from '../config/agent-settings.ts';
import { mergeEnvironment, parseEnvironmentFile } from '../config/environment-file.ts';
import { configurationFailure, Failure, usageFailure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { obstacleToUser, putUser, SYSUSERS_PATH } from './account.ts';
import { mayNeedNetwork } from './boot-order.ts';
import { bytesIfThere, optional, putDirectory, putFile, readIfThere, remove, type Step } from './files.ts';
import { LAUNCHER, putLauncher } from './launcher.ts';
import { purgeDirectories } from './purge.ts';
import { runProgram, systemdRuns, systemdVersion } from './systemd.ts';
import {
  AGENT_USER,
  agentProgram,
  environmentFileOfUnit,
  GUARD_UNIT_NAME,
  GUARD_UNIT_PATH,
  LOCAL_UNITS,
  OLD_DROP_INS,
  PACKAGED_UNIT_PATH,
  PACKAGED_UNITS,
  renderGuardUnit,
  renderUnit,
  UDEV_RULES_PATH,
  UNIT_NAME,
  UNIT_PATH,
  withUdevRules,
} from './unit.ts';

const MAN_PATH = '/usr/local/share/man/man1/arctic.1';

export interface InstallOptions {
  /** Prefix of everything written; with one, systemd is left alone. Empty: this host. */
  readonly root: string;
  /** Settings to write into arctic.env. */
  readonly settings: Readonly<Record<string, string>>;
  /** arctic(1). */
  readonly manPage: string;
}

export const RESTART_NOTE =
  "The running agent still uses its old settings. To apply the change, run 'systemctl restart " +
  "arctic'. A restart interrupts traffic for a few seconds.";

const ENV_HEADER = `# Settings of the Arctic agent: NAME=value, one per line. 'systemctl restart arctic' applies them.
${fold(`Names: ${SETTING_NAMES.join(' ')}`, 120, '# ')}
`;

/** `NAME=VALUE` words of a command line. @throws Failure (usage) */
export function parseSettings(words: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    words.map((word) => {
      const at = word.indexOf('=');
      const name = word.slice(0, at);
      if (at < 1 || !(SETTING_NAMES as readonly string[]).includes(name))
        throw usageFailure(`--set takes NAME=VALUE with one of ${SETTING_NAMES.join(', ')}, not '${word}'.`);
      if (/[\n\r]/.test(word)) throw usageFailure(`--set ${name}: the value must be one line.`);
      return [name, word.slice(at + 1)];
    }),
  );
}

interface Places {
  readonly configDir: string;
  readonly dataDir: string;
  readonly environmentFile: string;
  readonly environment: Readonly<Record<string, string>>;
  /** What the settings file is to say. */
  readonly environmentText: Buffer;
  /** Why systemd ignores the whole file. */
  readonly fault: string | undefined;
}

/**
 * Where an agent installed under `root` keeps its things, by its own settings with these over them. A settings file that is
 * not there yet begins as `from`.
 */
function placesUnder(root: string, settings: Readonly<Record<string, string>>, from?: string): Places {
  const file = environmentFile(settings, root);
  const source = join(root, from === undefined || existsSync(join(root, file)) ? file : from);
  const before = bytesIfThere(source) ?? Buffer.from(ENV_HEADER);
  const environmentText = mergeEnvironment(before, settings, systemdVersion);
  const { values: environment, fault } = parseEnvironmentFile(environmentText ?? before, systemdVersion);
  if (environmentText === undefined)
    throw configurationFailure(
      `${fault === undefined ? `cannot change ${source}: a value has no closing quote. Close it.` : ignoredFile(source, fault)} Nothing was changed.`,
    );
  return {
    configDir: environment['CONFIG_DIR'] || DEFAULT_CONFIG_DIR,
    dataDir: environment['DATA_DIR'] || DEFAULT_DATA_DIR,
    environmentFile: file,
    environment,
    environmentText,
    fault,
  };
}

export const configDirOfUnit = (): string => placesUnder('', {}).configDir;

/** Warnings of the lines in the installed settings file that have no effect. */
export function settingsWarnings(root: string): readonly string[] {
  const { environmentFile: file, environmentText } = placesUnder(root, {});
  return ignoredLines(join(root, file), parseEnvironmentFile(environmentText, systemdVersion));
}

/**
 * Refuses settings with which the agent would end at its next start, while the one that runs may still be well. An image gets
 * its certificates later, so there they are not looked for.
 */
function requireUsable({ environment, environmentFile: file, fault }: Places, root: string): void {
  if (fault !== undefined)
    throw configurationFailure(`${ignoredFile(join(root, file), fault)} Nothing was changed.`);
  try {
    readSettings(environment, root === '');
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    throw configurationFailure(
      `${error.message} The agent would not start with that setting in ${join(root, file)}, so nothing was changed.`,
    );
  }
}

/**
 * Refuses a program that the unit could not run. Even as root, its agent lacks the right to pass over permissions
 * (CapabilityBoundingSet=), so the private home of somebody else is closed to it.
 */
function requireReadable(program: readonly string[]): void {
  const asAgent = ['--bounding-set=-dac_override,-dac_read_search', 'test', '-r'];
  for (const path of program.filter(isAbsolute))
    if (spawnSync('setpriv', [...asAgent, path], { stdio: 'ignore' }).status === 1)
      throw configurationFailure(
        `the agent would not be able to read its program ${path}, because root does not own all of that ` +
          "file's parent directories. Nothing was changed. Move the program to a directory that root owns, " +
          'such as /opt, and run the command again from the new location.',
      );
}

/** Directories and settings, which an agent needs with a unit or without one. */
export function installFiles(
  { root, settings }: Pick<InstallOptions, 'root' | 'settings'>,
  places: Places = placesUnder(root, settings),
): readonly Step[] {
  requireUsable(places, root);
  return [
    putDirectory(join(root, places.configDir), 0o700),
    putDirectory(join(root, places.configDir, 'trust-roots'), 0o755),
    putDirectory(join(root, places.dataDir), 0o700),
    putFile(join(root, places.environmentFile), places.environmentText, 0o600),
  ];
}

/** The package's own unit serves unless this host needs other directories. */
function putUnit(root: string, name: string, unit: string): Step {
  const [local, packaged] = [join(root, LOCAL_UNITS, name), join(root, PACKAGED_UNITS, name)];
  // systemd reads an empty unit, or a link to /dev/null, as masked.
  if (readIfThere(local) === '') return { what: local, done: 'kept' };
  if (readIfThere(packaged) !== unit) return putFile(local, unit, 0o644);
  return existsSync(local) ? remove(local) : { what: packaged, done: 'unchanged' };
}

/** Writes the user, the directories, the settings and the units. */
export function installUnit(options: Pick<InstallOptions, 'root' | 'settings'>): readonly Step[] {
  const { root, settings } = options;
  // A unit that is given another CONFIG_DIR keeps its other settings: without its DATA_DIR it would be another peer.
  const places = placesUnder(root, settings, environmentFileOfUnit(root));
  const program = agentProgram();
  if (root === '') requireReadable(program);
  requireUsable(places, root);
  const obstacle = obstacleToUser({ program, ...places }, root);
  const layout = { program, ...places, asRoot: obstacle !== undefined };
  const unit = withUdevRules(renderUnit(layout));
  const user: readonly Step[] = layout.asRoot
    ? [{ what: `the user ${AGENT_USER}, so the agent runs as root: ${obstacle}`, done: 'left out' }]
    : putUser(root);
  // The directories come first, because only a path that exists has a file system.
  const files = installFiles(options, places);
  const guard = renderGuardUnit(layout, (name) => root === '' && mayNeedNetwork(name));
  const leftovers = removeFiles(root, OLD_DROP_INS, /\.service\.d$/);
  return [
    ...user,
    ...files,
    ...leftovers,
    putUnit(root, GUARD_UNIT_NAME, guard),
    putUnit(root, UNIT_NAME, unit),
  ];
}

/** Removes files, and those of their directories that match `own` and are empty then. It descends into no directory. */
function removeFiles(root: string, files: readonly string[], own: RegExp): readonly Step[] {
  const paths = files.filter(isAbsolute).map((path) => join(root, path));
  const steps = paths.map((path) => remove(path, { recursive: false }));
  for (const directory of paths.map(dirname))
    if (own.test(directory) && existsSync(directory) && readdirSync(directory).length === 0)
      remove(directory);
  return steps.filter(({ done }) => done === 'removed');
}

/** Removes the boot guard's unit and its saved rules. The table in the kernel stays. */
function removeBootGuard(root: string): readonly Step[] {
  const { configDir } = placesUnder(root, {});
  const saved = ['guard.json', 'guard.json.new', 'guard/guard.json', 'guard/guard.json.new'];
  return removeFiles(root, [GUARD_UNIT_PATH, ...saved.map((name) => join(configDir, name))], /\/guard$/);
}

/** Makes systemd forget the unit, which stays active after it has run. */
export async function stopBootGuard(): Promise<void> {
  for (const verb of ['stop', 'reset-failed']) await runProgram('systemctl', [verb, GUARD_UNIT_NAME]);
}

function removeManual(path: string): Step {
  const step = remove(path);
  if (step.done === 'removed' && readdirSync(dirname(path)).length === 0) remove(dirname(path));
  return step;
}

/** Writes the command and the manual page in /usr/local. There they would hide those of the Debian package. */
export function installCommand({ root, manPage }: Pick<InstallOptions, 'root' | 'manPage'>): readonly Step[] {
  const packaged = installationKind() === 'debian';
  return [
    optional(join(root, MAN_PATH), (path) => (packaged ? removeManual(path) : putFile(path, manPage, 0o644))),
    optional(join(root, LAUNCHER), () => putLauncher(root)),
  ].filter(({ done }) => !packaged || done !== 'unchanged');
}

/** A second run changes nothing. */
export const installAgent = (options: InstallOptions): readonly Step[] => [
  ...installUnit(options),
  ...installCommand(options),
];

/** Removes the units and the manual page; data and configuration only with `purge`. The program and its command stay. */
export function uninstallAgent(root: string, purge: boolean): readonly Step[] {
  const { configDir, dataDir, environmentFile: file } = placesUnder(root, {});
  // No agent has run with a directory that is not absolute, and here it would be one of whoever asks.
  const place = (path: string): string => (isAbsolute(path) ? resolve(join(root, resolve(path))) : '');
  const [data, config] = [place(dataDir), place(configDir)];
  const apart = dirname(place(file)) === config ? [] : [place(file)];
  const guard = removeBootGuard(root);
  const others = removeFiles(root, [UDEV_RULES_PATH, SYSUSERS_PATH, ...OLD_DROP_INS], /\.service\.d$/);
  // The unit goes last, because a repeated purge finds the directories by it.
  const files = purge
    ? [
        ...purgeDirectories(data, config, root === '' && !existsSync(PACKAGED_UNIT_PATH)),
        ...apart.map((path) => remove(path)),
      ]
    : [data, config, ...apart].filter(existsSync).map((what) => ({ what, done: 'kept' as const }));
  return [
    remove(join(root, UNIT_PATH)),
    optional(join(root, MAN_PATH), removeManual),
    ...guard,
    ...others,
    ...files,
  ];
}

export const unitIsActive = async (): Promise<boolean> =>
  systemdRuns() && (await runProgram('systemctl', ['is-active', '--quiet', UNIT_NAME])).code === 0;

export const unitProperty = async (name: string): Promise<string> =>
  (await runProgram('systemctl', ['show', '-p', name, '--value', UNIT_NAME])).output.trim();

/** Why the agent that the unit started last has ended, in its own words; undefined where it said nothing. */
export async function lastRefusal(): Promise<string | undefined> {
  const start = `_SYSTEMD_INVOCATION_ID=${await unitProperty('InvocationID')}`;
  const { code, output } = await runProgram('journalctl', [start, '-n', '50', '-o', 'cat']);
  return code === 0 ? /^Error: (.+)$/m.exec(output)?.[1] : undefined;
}

/** Runs systemctl, which waits until an agent that it starts runs. @throws Failure */
export async function systemctl(...argv: readonly string[]): Promise<void> {
  const { code, output } = await runProgram('systemctl', argv, { timeoutMs: 0 });
  if (code === 0) return;
  const remedy =
    process.getuid?.() === 0
      ? `'journalctl -u ${UNIT_NAME} -n 50' may show details.`
      : 'Run the command as root.';
  const refusal = /^(enable|start|restart)$/.test(argv[0] ?? '') ? await lastRefusal() : undefined;
  const reason = refusal ?? (output.trim() || `exit code ${code}`);
  throw new Failure(
    EXIT.general,
    `'systemctl ${argv.join(' ')}' failed: ${reason.replace(/\.$/, '')}. ${remedy}`,
  );
}
