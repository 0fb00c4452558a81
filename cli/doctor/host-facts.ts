import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Facts } from '../../src/health/facts.ts';
import { loadTrustRoots } from '../../src/identity/trust-roots.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import type { AgentSettings } from '../config/agent-settings.ts';
import { errorCode } from '../failure.ts';
import { obstacleToUser } from '../setup/account.ts';
import { outputOf, runProgram, systemdRuns } from '../setup/systemd.ts';
import {
  agentProgram,
  GUARD_UNIT_NAME,
  programOfUnit,
  unitHasUser,
  unitIsEnabled,
  unitPath,
} from '../setup/unit.ts';
import { holderOf, type Listener, readListeners } from './sockets.ts';

/**
 * Whether NTP keeps the clock, as systemd knows it of whatever does it (timesyncd, chrony, ntpd); undefined where systemd does
 * not run.
 */
export async function clockSynchronised(): Promise<boolean | undefined> {
  if (!systemdRuns()) return undefined;
  const { code, output } = await runProgram('timedatectl', ['show', '-p', 'NTPSynchronized', '--value'], {
    timeoutMs: 3_000,
  });
  const said = output.trim();
  return code === 0 && (said === 'yes' || said === 'no') ? said === 'yes' : undefined;
}

/** Who holds the agent's ports. An agent that answers holds its own, even where this user may not see whose they are. */
export function portFacts(
  { settings, hidden }: AgentSettings,
  agentAnswers: boolean,
  listeners: readonly Listener[] = readListeners(),
): Facts['ports'] {
  if (settings === undefined || hidden) return undefined;
  const wanted = [
    { port: settings.apiPort, protocol: 'tcp', setting: 'API_PORT', use: 'the API' },
    { port: settings.tproxyPort, protocol: 'tcp', setting: 'TPROXY_PORT', use: 'carriers' },
    {
      port: settings.tproxyPort ^ 1,
      protocol: 'tcp',
      setting: 'TPROXY_PORT',
      use: 'captured connections',
    },
    { port: settings.tproxyPort, protocol: 'udp', setting: 'TPROXY_PORT', use: 'carriers over KCP' },
    { port: settings.tunnelPort, protocol: 'udp', setting: 'TUNNEL_PORT', use: 'the IP tunnel' },
  ] as const;
  return wanted.map((one) => {
    const found = listeners.find(({ port, protocol }) => port === one.port && protocol === one.protocol);
    if (found === undefined) return { ...one, holder: 'nobody', program: undefined };
    const holder = holderOf(found.inode);
    const ours = holder === undefined ? agentAnswers : holder.name === 'arctic';
    return {
      ...one,
      holder: ours ? 'arctic' : 'other',
      program: holder === undefined ? undefined : `${holder.name} (process ${holder.pid})`,
    };
  });
}

/** Whether this user may not read a directory. One that does not exist is no secret. */
function isClosed(directory: string): boolean {
  try {
    readdirSync(directory);
    return false;
  } catch (error) {
    return errorCode(error) === 'EACCES';
  }
}

/** Undefined when this user may not look. */
export function trustFacts({ configDir, hidden }: AgentSettings): Facts['trust'] {
  const directory = join(configDir, 'trust-roots');
  if (hidden || isClosed(directory)) return undefined;
  try {
    return { directory, roots: loadTrustRoots(directory).length, fault: undefined };
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    return { directory, roots: 0, fault: error.message };
  }
}

const modeOf = (path: string): number | undefined => {
  try {
    return statSync(path).mode & 0o777;
  } catch {
    return undefined;
  }
};

/** The log and its key. Undefined when this user may not look. `full` verifies every event, else the newest thousand. */
export async function databaseFacts(
  { dataDir, hidden }: AgentSettings,
  full: boolean,
): Promise<Facts['database']> {
  const path = join(dataDir, 'arctic.db');
  const keyPath = join(dataDir, 'peer.key');
  if (hidden || isClosed(dataDir)) return undefined;
  const keyMode = modeOf(keyPath);
  const key = keyMode === undefined ? 'missing' : (keyMode & 0o077) === 0 ? 'present' : 'exposed';
  const common = { path, keyPath, key } as const;
  if (!existsSync(path)) return { ...common, exists: false, fault: undefined, newestEvent: undefined };
  const { openLogReader } = await import('../../events/log/log.ts');
  const { timeOf } = await import('../../src/vocabulary/time/hlc.ts');
  try {
    const log = openLogReader({ path, verify: full ? 'full' : 'tail' });
    try {
      // Local events concern nobody else, and may be dated by a clock that was wrong when the host booted.
      const newest = log.chains().find(({ origin, stream }) => origin === log.origin && stream === 'config');
      return {
        ...common,
        exists: true,
        fault: undefined,
        newestEvent: newest === undefined ? undefined : timeOf(newest.hlc),
      };
    } finally {
      log.close();
    }
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    const fault = 'brief' in error ? String(error.brief) : error.message;
    return { ...common, exists: true, fault, newestEvent: undefined };
  }
}

/** What installations before this one, or beside it, leave: they kept rules in files and ran the proxy as a daemon. */
const REMNANTS: readonly { readonly directory: string; readonly pattern: RegExp; readonly what: string }[] = [
  { directory: '/etc/nftables.d', pattern: /^(arctic|tillered).*\.(nft|conf)$/, what: 'a rules file' },
  { directory: '/etc/arctic', pattern: /\.nft$/, what: 'a rules file' },
  {
    directory: '/etc/systemd/system',
    pattern: /^(arctic-(?!guard\.).+|tillered.*)\.service$/,
    what: 'a unit of its own',
  },
  { directory: '/etc/wireguard', pattern: /^arctic.*\.conf$/, what: 'a kernel tunnel' },
];

const entriesOf = (directory: string): readonly string[] => {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
};

/** Where distributions keep the rules they load at start. */
const RULES_FILES = ['/etc/nftables.conf', '/etc/sysconfig/nftables.conf'];

export function holdsOurTables(path: string): boolean {
  try {
    return /^\s*table \w+ arctic(_iptun|_guard)?(?![\w./-])/m.test(readFileSync(path, 'utf8'));
  } catch {
    return false;
  }
}

/** systemd's result and the exit status, if the boot guard's unit has failed. */
function guardFailure(): string | undefined {
  const shown = outputOf('systemctl', 'show', '-p', 'ActiveState,Result,ExecMainStatus', GUARD_UNIT_NAME);
  const property = (name: string) => new RegExp(`^${name}=(.*)$`, 'm').exec(shown)?.[1];
  return property('ActiveState') === 'failed'
    ? `${property('Result')}, status ${property('ExecMainStatus')}`
    : undefined;
}

export function installFacts({
  dataDir,
  configDir,
  hidden,
  env,
  file,
}: AgentSettings): NonNullable<Facts['install']> {
  const systemd = existsSync('/run/systemd/system');
  const program = programOfUnit();
  const layout = { program: agentProgram(), environmentFile: file, dataDir, configDir, environment: env };
  const isRootUnit = systemd && !hidden && program !== undefined && !unitHasUser();
  const exposed = [
    join(dataDir, 'peer.key'),
    join(dataDir, 'arctic.db'),
    join(configDir, 'recovery.token'),
  ].flatMap((path) => {
    const mode = modeOf(path);
    return mode === undefined || (mode & 0o077) === 0 ? [] : [{ path, mode: `0${mode.toString(8)}` }];
  });
  return {
    systemd,
    program: agentProgram().join(' '),
    unit: program === undefined ? undefined : { path: unitPath(''), enabled: unitIsEnabled(), program },
    remnants: REMNANTS.flatMap(({ directory, pattern, what }) =>
      entriesOf(directory)
        .filter((name) => pattern.test(name))
        .map((name) => ({ path: join(directory, name), what })),
    ),
    savedTables: RULES_FILES.filter(holdsOurTables),
    exposed: hidden || isClosed(dataDir) ? undefined : exposed,
    guardFailure: systemd ? guardFailure() : undefined,
    asRoot: isRootUnit ? { obstacle: obstacleToUser(layout, '') } : undefined,
  };
}
