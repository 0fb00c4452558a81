import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { brokenInstallation, damagedFile, loadFault } from '../../src/installation.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';
import { type AgentSettings, readAgentSettings } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { configurationFailure, Failure, usageFailure } from '../failure.ts';
import type { Input } from '../parse/input.ts';
import type { Step } from '../setup/files.ts';
import { closeFirewall } from '../setup/firewall-undo.ts';
import {
  configDirOfUnit,
  installAgent,
  installCommand,
  parseSettings,
  RESTART_NOTE,
  settingsWarnings,
  stopBootGuard,
  systemctl,
  uninstallAgent,
  unitIsActive,
} from '../setup/install.ts';
import { LAUNCHER } from '../setup/launcher.ts';
import { requireChosenDefaults } from '../setup/old-defaults.ts';
import { installRelease } from '../setup/release-file.ts';
import { systemdRuns } from '../setup/systemd.ts';
import { UNIT_NAME, unitIsEnabled, unitIsInstalled, unitPath } from '../setup/unit.ts';
import { requireReadableData, switchAgent } from '../setup/upgrade.ts';

function requireLinux(): void {
  if (process.platform !== 'linux')
    throw configurationFailure(
      `the agent runs on Linux only, and this is ${process.platform}. From this machine, you can still manage a remote agent with --url.`,
    );
}

/** Takes everything of the agent out of the kernel, also where its settings are not usable: they may be why it is wanted. */
async function cleanUp(context: Context): Promise<readonly Step[]> {
  const { cleanUpKernel } = await import('../../src/host/cleanup.ts');
  return cleanUpKernel(readAgentSettings(context.env));
}

const inWords = (steps: readonly Step[]): string[] => steps.map((step) => `${step.done} ${step.what}`);

/** A job of a unit may be unable to read the certificate, and then gets no checked settings. */
const observesOnly = ({ env }: AgentSettings): boolean => env['OBSERVE_ONLY'] === '1';

/** By flag: the jobs that run instead of the agent. */
const JOBS: Readonly<Record<string, (context: Context) => Promise<readonly string[]>>> = {
  cleanup: async (context) => inWords(await cleanUp(context)),
  async 'take-back'(context) {
    const { takeBack } = await import('../../src/identity/take-back.ts');
    const settings = readAgentSettings(context.env);
    takeBack(settings);
    return [`root owns ${settings.dataDir}`];
  },
  async 'make-certificate'(context) {
    const { ensureCertificate, ownCertificatePaths } = await import('../../src/identity/own-certificate.ts');
    const { configDir, env } = readAgentSettings(context.env);
    const paths = ownCertificatePaths(configDir);
    const isNew = ensureCertificate(paths, env['ADVERTISE_ADDRESS'], context.clock.now());
    return [`${isNew ? 'created' : 'kept'} ${paths.certPath}`];
  },
  async 'load-guard'(context) {
    const { loadGuard } = await import('../../src/host/cleanup.ts');
    const settings = readAgentSettings(context.env);
    if (observesOnly(settings)) return ['loaded no guard: OBSERVE_ONLY is set'];
    const outcomes = {
      loaded: 'loaded table inet arctic_guard',
      present: 'kept table inet arctic_guard',
      none: `found no saved guard in ${settings.configDir}`,
    };
    return [outcomes[await loadGuard(settings)]];
  },
  async 'lift-guard'(context) {
    const { liftGuard } = await import('../../src/host/cleanup.ts');
    const steps = await liftGuard(readAgentSettings(context.env));
    if (steps.length === 0) return ['found no guard'];
    context.terminal.note(
      "Services that are set to 'reject' no longer block their traffic. It is bypassed, NOT encrypted, until the agent starts.",
    );
    return inWords(steps);
  },
};

export const runInForeground: typeof import('../../src/agent/process.ts').runAgent = async (...given) =>
  (await import('../../src/agent/process.ts')).runAgent(...given);

/** Adds the settings file to the environment, unless Arctic's own unit has done so. The agent itself reports an invalid value. */
function withSavedSettings({ env, terminal }: Context): Context['env'] {
  // The user of that unit cannot read the file. Any other unit may lack `EnvironmentFile=`.
  if (env['NOTIFY_SOCKET'] && env['ARCTIC_TLS_COPIES']) return env;
  const saved = readAgentSettings(env);
  for (const warning of saved.warnings) terminal.note(warning);
  if (saved.hidden) terminal.note(`Warning: ${saved.fault} The agent starts without those settings.`);
  else if (saved.fault !== undefined && saved.settings !== undefined) throw configurationFailure(saved.fault);
  return { ...env, ...saved.env };
}

/** Runs the agent in this process. The only file of the CLI that brings in the agent, and with it the add-on. */
export const agent: Run = async (context, input) => {
  requireLinux();
  const [job, other] = Object.entries(JOBS).filter(([flag]) => input.flag(flag));
  if (job !== undefined) {
    const [flag, run] = job;
    if (other !== undefined) throw usageFailure(`--${flag} cannot be combined with --${other[0]}.`);
    const done = await run(context);
    await context.output.either({ done }, () => done.map((one) => `${one}\n`).join(''));
    return EXIT.success;
  }
  const env = withSavedSettings(context);
  return runInForeground(input.flag('observe-only') ? { ...env, OBSERVE_ONLY: '1' } : env, {
    verify: input.flag('verify-full') ? 'full' : 'tail',
  });
};

/** The kernel of this host as the agent would find it; for doctor and setup. */
export async function inspect(
  options: Parameters<typeof import('../../src/host/inspection.ts').inspectHost>[0],
): Promise<import('../../src/host/inspection.ts').Inspection> {
  const { inspectHost } = await import('../../src/host/inspection.ts');
  return inspectHost(options);
}

/** The same for the host's firewall. */
export const inspectFirewall: typeof import('../../src/host/inspection.ts').inspectFirewall = async (
  ...given
) => (await import('../../src/host/inspection.ts')).inspectFirewall(...given);

/** The same for the host's networks and routes. */
export const inspectSite: typeof import('../../src/host/inspection.ts').inspectSite = async (...given) =>
  (await import('../../src/host/inspection.ts')).inspectSite(...given);

/** The same for the settings that still have a default of 1.11. */
export const inspectOldDefaults: typeof import('../../src/host/inspection.ts').inspectOldDefaults = async (
  ...given
) => (await import('../../src/host/inspection.ts')).inspectOldDefaults(...given);

export type Inspection = Awaited<ReturnType<typeof inspect>>;

/** Why this installation cannot run an agent. Undefined if its files are there and its code and binaries load. */
export async function installationFault(): Promise<string | undefined> {
  // First, because loading a truncated binary kills the process.
  const damaged = damagedFile();
  if (damaged !== undefined) return damaged;
  try {
    (await import('../../src/agent/binaries.ts')).loadBinaries();
    await import('../../src/agent/process.ts');
    return undefined;
  } catch (error) {
    return loadFault(error) ?? String(error);
  }
}

async function requireSoundInstallation(): Promise<void> {
  const fault = await installationFault();
  if (fault !== undefined)
    throw configurationFailure(`${brokenInstallation(fault)} The agent was not changed.`);
}

interface Outcome {
  readonly steps: readonly Step[];
  readonly systemd: readonly string[];
  readonly notDone: readonly string[];
}

async function show(context: Context, outcome: Outcome): Promise<number> {
  const { steps, systemd, notDone } = outcome;
  await context.output.either({ steps, systemd, not_done: notDone }, () =>
    [
      ...steps.map(({ what, done }) => `${done.padEnd(10)}${what}\n`),
      ...systemd.map((line) => `${'ran'.padEnd(10)}${line}\n`),
      ...notDone.map((line) => `${'not done'.padEnd(10)}${line}\n`),
    ].join(''),
  );
  return EXIT.success;
}

/** Runs systemctl where systemd runs and this is not an image; else says what was left to do. */
async function withSystemd(
  commands: readonly (readonly string[])[],
  root: string,
): Promise<Pick<Outcome, 'systemd' | 'notDone'>> {
  const lines = commands.map((argv) => `systemctl ${argv.join(' ')}`);
  if (root !== '') return { systemd: [], notDone: lines.map((line) => `${line} (--root)`) };
  if (!systemdRuns())
    return { systemd: [], notDone: lines.map((line) => `${line} (systemd does not run here)`) };
  for (const argv of commands) await systemctl(...argv);
  return { systemd: lines, notDone: [] };
}

const rootOf = (input: Input): string => (input.text('root') ?? '').replace(/\/+$/, '');

export const install: Run = async (context, input) => {
  requireLinux();
  const root = rootOf(input);
  if (root === '') await requireSoundInstallation();
  const running = root === '' && (await unitIsActive());
  const steps = installAgent({
    root,
    settings: parseSettings(input.list('set') ?? []),
    manPage: await context.manPage(),
  });
  for (const warning of settingsWarnings(root)) context.terminal.note(warning);
  const start = input.toggle('start') !== false;
  const outcome = await withSystemd(
    [['daemon-reload'], start ? ['enable', '--now', UNIT_NAME] : ['enable', UNIT_NAME]],
    root,
  );
  // A restart interrupts traffic, so the operator chooses its time.
  if (running && steps.some(({ done }) => done === 'updated' || done === 'removed')) {
    const notDone = [`systemctl restart ${UNIT_NAME}`];
    await show(context, { steps, ...outcome, notDone });
    context.terminal.note(RESTART_NOTE);
    return EXIT.success;
  }
  const code = await show(context, { steps, ...outcome });
  if (outcome.notDone.length === 0 || root !== '') return code;
  context.terminal.note(
    "The files are in place, but the agent was not started, because this host has no systemd. Run 'arctic agent' with your own process supervisor.",
  );
  return EXIT.partial;
};

async function upgradeToFile(context: Context, file: string): Promise<Outcome> {
  const steps = [await installRelease(context, resolve(file))];
  const notDone = systemdRuns() ? [] : [`systemctl restart ${UNIT_NAME} (systemd does not run here)`];
  return { steps, systemd: [], notDone };
}

async function upgradeToThis(context: Context, root: string, restart: boolean): Promise<Outcome> {
  for (const warning of settingsWarnings(root)) context.terminal.note(warning);
  const options = { root, settings: {}, manPage: await context.manPage() };
  const commands = [['daemon-reload'], ...(restart ? [['restart', UNIT_NAME]] : [])];
  if (root !== '') return { steps: installAgent(options), ...(await withSystemd(commands, root)) };
  await requireSoundInstallation();
  const events = await requireReadableData(context.version);
  if (events > 0) await requireChosenDefaults(context.version, readAgentSettings({}), inspectOldDefaults);
  const previous = unitPath(root);
  const outcome =
    restart && systemdRuns()
      ? {
          steps: [...(await switchAgent(context, events)), ...installCommand(options)],
          systemd: commands.map((argv) => `systemctl ${argv.join(' ')}`),
          notDone: [],
        }
      : { steps: installAgent(options), ...(await withSystemd(commands, root)) };
  // The link that enables a unit names its file.
  if (unitPath(root) !== previous && unitIsEnabled()) await withSystemd([['reenable', UNIT_NAME]], root);
  return outcome;
}

export const upgrade: Run = async (context, input) => {
  requireLinux();
  const root = rootOf(input);
  const file = input.optionalArg(0);
  const restart = input.toggle('restart') !== false;
  if (file !== undefined && (root !== '' || !restart))
    throw usageFailure('FILE cannot be combined with --root or --no-restart.');
  if (root === '') {
    if (process.getuid?.() !== 0)
      throw new Failure(
        EXIT.general,
        'cannot upgrade the agent: permission denied. Run the command as root.',
      );
    // The restart may cut the operator's own SSH session, and a rollback must still happen.
    for (const signal of ['SIGHUP', 'SIGINT'])
      process.on(signal, () =>
        context.terminal.note(
          'The upgrade cannot be interrupted. It continues until it succeeds or is rolled back.',
        ),
      );
  }
  const outcome = await (file === undefined
    ? upgradeToThis(context, root, restart)
    : upgradeToFile(context, file));
  const code = await show(context, outcome);
  if (outcome.steps.some(({ what, done }) => what === LAUNCHER && done === 'removed'))
    context.terminal.note("The arctic command is now at /usr/bin/arctic. Run 'hash -r' in any open shells.");
  if (outcome.notDone.length === 0 || root !== '' || !restart) return code;
  context.terminal.note(
    "Restart the agent yourself to run the new version. To check which version is running, use 'arctic doctor'.",
  );
  return EXIT.partial;
};

export const uninstall: Run = async (context, input) => {
  requireLinux();
  const root = rootOf(input);
  const purge = input.flag('purge');
  const { thisHostText } = await import('../parse/named-host.ts');
  const place = root === '' ? await thisHostText(context) : root;
  await context.confirm(
    purge
      ? `Remove the agent from ${place}, with its event log, keys and settings?`
      : `Remove the agent from ${place}? (Event log, keys and settings stay.)`,
  );
  // Without a unit there may still be things to remove: those that an earlier uninstallation kept.
  const stopped = await withSystemd(
    unitIsInstalled(root)
      ? [['disable', '--now', UNIT_NAME]]
      : (await unitIsActive())
        ? [['stop', UNIT_NAME]]
        : [],
    root,
  );
  const kernel = root === '' ? await cleanUp(context) : [];
  if (root === '') await stopBootGuard();
  const closed = root === '' ? await closeFirewall(configDirOfUnit()) : [];
  const steps = uninstallAgent(root, purge);
  const reloaded = await withSystemd([['daemon-reload']], root);
  await show(context, {
    steps: [...kernel, ...closed, ...steps],
    systemd: [...stopped.systemd, ...reloaded.systemd],
    notDone: [...stopped.notDone, ...reloaded.notDone],
  });
  for (const { what } of steps.filter(({ done }) => purge && done === 'kept'))
    context.terminal.note(
      `Kept ${what}: it is a mount point or a symbolic link, or it contains files that do not belong to Arctic.`,
    );
  if (purge && root === '' && existsSync(context.configPath))
    context.terminal.note(
      `${dirname(context.configPath)} was kept, because it contains your credentials. Delete it if you no longer manage a cluster from here.`,
    );
  return EXIT.success;
};
