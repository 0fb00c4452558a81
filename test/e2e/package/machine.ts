/** A bare Debian, booted with systemd-nspawn in the place of a lab host. Every boot gets a fresh network namespace. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecResult, Lab, LabProcess } from '../../../ops/lab/lab.ts';
import { RESET_SYSCTLS } from '../../../ops/lab/sysctl-baseline.ts';
import { type DebianRelease, debianRoot } from '../../../ops/package/debian-root.ts';
import { put } from '../../../ops/package/tree.ts';
import { RUN_VARIABLE } from '../../../ops/test/leftovers.ts';
import { eventually } from '../scenes/cluster.ts';
import { type Person, sit } from '../scenes/terminal.ts';

const PACKAGES = [
  'systemd-sysv',
  'systemd-container',
  'dbus',
  'iproute2',
  'nftables',
  'curl',
  'socat',
  'openssl',
];
const ENVIRONMENT = [
  'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  'HOME=/root',
  'DEBIAN_FRONTEND=noninteractive',
];
const LIMIT_MS = 240_000;

/**
 * Runs in a mount namespace of its own. systemd-nspawn comes from a Debian root, because installing it would upgrade this
 * host's systemd. Each machine needs a cgroup of its own, or stopping a unit in one would stop it in all.
 */
const BOOT = `
  name=$1 image=$2 tools=$3 state=$4; shift 4
  mount -t tmpfs none /run
  [ "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs ] || mount -t cgroup2 none /sys/fs/cgroup
  mount -t overlay -o "lowerdir=$image,upperdir=$state/upper,workdir=$state/work" none "$state/root"
  group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/$name
  mkdir "$group"
  trap 'find "$group" -depth -type d -delete' EXIT
  lib=$tools/usr/lib/x86_64-linux-gnu
  (
    echo 0 >"$group/cgroup.procs"
    exec "$lib/ld-linux-x86-64.so.2" --library-path "$lib:$lib/systemd" "$tools/usr/bin/systemd-nspawn" \\
      --boot --register=no --keep-unit --link-journal=no --console=read-only \\
      --machine="$name" --directory="$state/root" "$@"
  )`;

/** systemd-nspawn makes the network namespace itself, so the machine resets it at boot, before its own settings apply. */
const BASELINE_UNIT = `[Unit]
DefaultDependencies=no
Before=systemd-sysctl.service systemd-tmpfiles-setup.service sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh /usr/lib/lab-baseline.sh
`;

function installBaseline(root: string): void {
  const units = join(root, 'usr/lib/systemd/system');
  put(join(root, 'usr/lib/lab-baseline.sh'), RESET_SYSCTLS);
  put(join(units, 'lab-baseline.service'), BASELINE_UNIT);
  mkdirSync(join(units, 'sysinit.target.wants'));
  symlinkSync('../lab-baseline.service', join(units, 'sysinit.target.wants/lab-baseline.service'));
}

export interface Machine {
  /** Runs a shell script as root and returns its stdout. Throws if it fails. */
  sh(script: string): Promise<string>;
  /** The same for a script that may fail. `stdout` includes stderr. */
  attempt(script: string): Promise<ExecResult>;
  /** Runs a command at a terminal. */
  type(line: string): Person;
  /** The prefix that runs a program of this host in the machine's network. */
  inNetwork(): readonly string[];
  boot(): Promise<void>;
  powerOff(): Promise<void>;
}

const childOf = (pid: number): number =>
  Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10);

/**
 * `mounts` maps paths in the machine to those of this host; /mnt is writable. A machine that `nests` can run containers.
 * One that `managesNetwork` has the host's own interfaces from its first moment to its last, and must configure them itself.
 */
export async function createMachine(
  lab: Lab,
  name: string,
  release: DebianRelease,
  mounts: Readonly<Record<string, string>>,
  packages: readonly string[] = [],
  { nests = false, managesNetwork = false } = {},
): Promise<Machine> {
  // Making a root blocks for minutes. The await lets all machines do so before any command with a time limit begins.
  const roots = await Promise.resolve([
    debianRoot(release, [...packages, ...PACKAGES]),
    debianRoot(12, PACKAGES),
  ]);
  const host = lab.host(name);
  for (const part of ['upper', 'work', 'root']) mkdirSync(join(host.directory, part), { recursive: true });
  installBaseline(join(host.directory, 'upper'));
  const routes = (await lab.exec(name, ['ip', 'route', 'show', 'scope', 'global'])).stdout.trim().split('\n');
  /** The kernel of a real machine forgets all this with the power. A router forwards from its first moment on. */
  const cutPower = () =>
    lab.exec(name, [
      'sh',
      '-ec',
      `for device in ${host.interfaces.map((one) => one.name).join(' ')}; do ip link set $device down; ip address flush $device; done
       ss -Kta >/dev/null; nft flush ruleset; conntrack -F; sysctl -qw net.ipv4.ip_forward=1`,
    ]);
  if (managesNetwork) await cutPower();
  else for (const device of host.interfaces) await lab.exec(name, ['ip', 'address', 'flush', device.name]);
  const argv = [
    ...[host.namespace, ...roots, host.directory],
    ...Object.entries(mounts).map(([to, from]) => `--bind${to === '/mnt' ? '' : '-ro'}=${from}:${to}`),
    ...(managesNetwork
      ? ['--network-namespace-path=/proc/self/ns/net', '--capability=CAP_NET_ADMIN']
      : ['--private-network']),
    ...(nests ? ['--capability=all', '--system-call-filter=@keyring bpf'] : []),
    // The machine outlives a test that is stopped. By this variable the runner finds its init, and ends it.
    `--setenv=${RUN_VARIABLE}=${process.env[RUN_VARIABLE] ?? ''}`,
  ];
  let supervisor: LabProcess | undefined;
  let init = 0;

  const inside = (script: string) => [
    'nsenter',
    '--all',
    `--target=${init}`,
    '/usr/bin/env',
    '-i',
    ...ENVIRONMENT,
    'sh',
    '-ec',
    script,
  ];
  const enter = (script: string, check: boolean) =>
    lab.exec(name, inside(script), {
      check,
      timeout: LIMIT_MS,
    });
  const sh = async (script: string) => (await enter(script, true)).stdout.trim();

  async function connect(): Promise<void> {
    for (const { name: device, ipv4 } of host.interfaces) {
      const mac = `02:00:${ipv4
        .split('.')
        .map((part) => Number(part).toString(16))
        .join(':')}`;
      const add = `ip link add link ${device} name new0 address ${mac} netns ${init} type macvlan`;
      await eventually('the link of the last boot is gone', () => lab.exec(name, add.split(' ')));
      await sh(`ip link set new0 name ${device}; ip address add ${ipv4}/24 dev ${device}`);
      // The last boot's namespace keeps the address until its closed sockets have timed out.
      await eventually('its address is free', () => sh(`ip link set ${device} up`), LIMIT_MS);
    }
    for (const route of routes) await sh(`ip route add ${route}`);
  }

  return {
    sh,
    attempt: (script) => enter(`exec 2>&1; ${script}`, false),
    type: (line) =>
      sit(
        `/proc/${init}/ns/net`,
        inside(`TERM=xterm NO_COLOR=1 ${line}`),
        { PATH: process.env['PATH'] ?? '' },
        '/',
      ),
    inNetwork: () => ['nsenter', '--net', `--target=${init}`],
    async boot() {
      const started = lab.spawn(name, ['unshare', '--mount', 'sh', '-ec', BOOT, 'sh', ...argv]);
      supervisor = started;
      const findInit = async () => {
        if (!started.running) return 0;
        const pid = childOf(childOf(started.pid));
        return readFileSync(`/proc/${pid}/comm`, 'utf8') === 'systemd\n' && pid;
      };
      init = await eventually(`${name} boots`, findInit, LIMIT_MS);
      if (init === 0) throw new Error(`${name} did not boot: ${started.output()}`);
      if (!managesNetwork) await connect();
      await sh('until systemctl is-active --quiet multi-user.target; do sleep 0.5; done');
    },
    async powerOff() {
      if (!supervisor?.running) return;
      // systemd-nspawn turns SIGTERM into an orderly shutdown.
      process.kill(childOf(supervisor.pid), 'SIGTERM');
      await supervisor.ended;
      if (managesNetwork) await cutPower();
    },
  };
}
