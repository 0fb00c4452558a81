/** What the systemd unit forbids an agent, forbidden without systemd. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { shellWord } from '../../src/vocabulary/text/shell-word.ts';
import { arcticCommand } from './agent.ts';
import { compileTool } from './build-tools.ts';

const UNIT = new URL('../systemd/arctic.service', import.meta.url);
export const ACCOUNT_SCRIPT = fileURLToPath(new URL('../systemd/account.sh', import.meta.url));

/** Stands for the unit's user and its group. It is a system account by its number, and needs no entry in /etc/passwd. */
export const LAB_USER = 917;

/** linux/socket.h */
const FAMILIES: Readonly<Record<string, number>> = {
  AF_UNIX: 1,
  AF_INET: 2,
  AF_INET6: 10,
  AF_NETLINK: 16,
  AF_PACKET: 17,
};

/** Lines that are imposed as they stand, with the one value that the lab knows. */
const IMPOSED: Readonly<Record<string, string>> = {
  User: '_arctic',
  Environment: 'ARCTIC_TLS_COPIES=/run/arctic',
  RuntimeDirectory: 'arctic-agent',
  RuntimeDirectoryMode: '0700',
  RuntimeDirectoryPreserve: 'yes',
  NoNewPrivileges: 'yes',
  ProtectSystem: 'strict',
  ProtectControlGroups: 'yes',
  RestrictNamespaces: 'yes',
  LockPersonality: 'yes',
  InaccessiblePaths: '-/run/dbus',
  ReadWritePaths: '/opt/tillered -/etc/arctic/guard -/etc/arctic/recovery.token',
};

/** Lines whose value the lab reads. */
const READ = /^(AmbientCapabilities|CapabilityBoundingSet|RestrictAddressFamilies)$/;

/** Lines that forbid nothing, or what a lab cannot do without: the sources may lie under /root, the lab itself under /tmp. */
const LEFT_OUT =
  /^(Type|ExecStart|ExecStopPost|EnvironmentFile|FileDescriptorStoreMax|SyslogIdentifier|Restart\w*|Timeout\w*|Watchdog\w*|Limit\w*|UMask|ProtectHome|PrivateTmp|ProtectKernelModules)$/;

/** Tried under systemd itself, in test/e2e/package/. */
const NEED_SYSTEMD =
  /^(SystemCall\w*|Protect(KernelLogs|Proc|Hostname|Clock)|Device\w+|RemoveIPC|Restrict(Realtime|SUIDSGID))$/;

/** The lab runs `prepare`. `watch` outlives the start, and is tried under systemd. */
const SCRIPTS = /^\+\/bin\/sh \S+\/account\.sh (prepare .+ agent|watch)$/;

/** Runs in a mount namespace, with a /run and a /dev/net/tun of its own: `prepare` changes both. */
const PREPARE = `script=$1 confine=$2 families=$3; shift 3
  umask 077
  mount -t tmpfs none /run
  mount -t tmpfs -o mode=755 none /dev/net; mknod /dev/net/tun c 10 200
  export ARCTIC_TLS_COPIES=/run/arctic
  USER=${LAB_USER} sh "$script" prepare ${arcticCommand().map(shellWord).join(' ')} agent
  runtime=\${ARCTIC_RUNTIME_DIR:-/run/arctic-agent}
  mkdir -p "$runtime"; chown -R ${LAB_USER}:${LAB_USER} "$runtime"
  exec "$confine" "$families" "$runtime:$DATA_DIR:$CONFIG_DIR/guard:$CONFIG_DIR/recovery.token" "$@"`;

const AS_USER = ['setpriv', `--reuid=${LAB_USER}`, `--regid=${LAB_USER}`, '--clear-groups'] as const;

/** A clone or a Node in a home is closed to the user. The unit mounts them, and the lab adds a capability instead. */
const programIsClosed = (): boolean =>
  [ACCOUNT_SCRIPT, process.execPath].some(
    (path) => spawnSync(AS_USER[0], [...AS_USER.slice(1), 'test', '-r', path]).status !== 0,
  );

/**
 * The start of a command line that runs the rest of it as the unit would, for the DATA_DIR and CONFIG_DIR of its environment.
 * Throws on a line it does not know, so that no new limit goes untried.
 */
export async function unitLimits(unit = readFileSync(UNIT, 'utf8')): Promise<string[]> {
  const service = /^\[Service\]\n(.*?)^\[/ms.exec(unit)?.[1] ?? '';
  const lines = [...service.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value = '']) => ({ name, value }));
  const words = (name: string): readonly string[] =>
    lines.find((line) => line.name === name)?.value.split(' ') ?? [];
  for (const { name, value } of lines) {
    const known =
      [READ, LEFT_OUT, NEED_SYSTEMD].some((names) => names.test(name)) ||
      IMPOSED[name] === value ||
      (/^ExecStart(Pre|Post)$/.test(name) && SCRIPTS.test(value));
    if (!known) throw new Error(`the lab cannot impose ${name}=${value} of the unit: see ops/lab/confine.c`);
  }
  const families = words('RestrictAddressFamilies').map((name) => {
    const number = FAMILIES[name];
    if (number === undefined) throw new Error(`RestrictAddressFamilies= of the unit: what is ${name}?`);
    return number;
  });
  const extra = programIsClosed() ? ['CAP_DAC_READ_SEARCH'] : [];
  const capabilities = (name: string): string =>
    ['-all', ...[...words(name), ...extra].map((one) => `+${one.slice(4).toLowerCase()}`)].join(',');
  return [
    ...['unshare', '--mount', 'sh', '-ec', PREPARE, 'sh', ACCOUNT_SCRIPT, await compileTool('confine')],
    families.join(','),
    ...AS_USER,
    '--no-new-privs',
    `--bounding-set=${capabilities('CapabilityBoundingSet')}`,
    `--inh-caps=${capabilities('AmbientCapabilities')}`,
    `--ambient-caps=${capabilities('AmbientCapabilities')}`,
  ];
}
