/**
 * Debian's network managers on a lab host. They come from a root file system of their own, and run in the host's network namespace
 * with private mounts, processes and host name. So they see nothing of this machine, and end with the lab.
 */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { debianRoot } from '../package/debian-root.ts';
import { type Lab, type LabProcess, until } from './lab.ts';

const PACKAGES = [
  'network-manager',
  'systemd',
  'udev',
  'dbus',
  'dhcpcd-base',
  'isc-dhcp-client',
  'dnsmasq-base',
  'iproute2',
];
const PATH = 'PATH=/usr/sbin:/usr/bin';

/** udev hears of this machine's other devices too, so it loses all rules of its own. */
const BOOT = `cd "$1"
  mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work" overlay root
  mount -t proc proc root/proc; mount -t sysfs sysfs root/sys; mount -t tmpfs -o mode=755 run root/run
  rm -r root/usr/lib/udev/rules.d; cp -r files/. root
  exec chroot root bash -c 'echo booted; while :; do sleep 1000 & wait; done'`;

export interface ManagedHost {
  /** Runs a shell script there, and gives its output. */
  run(script: string): Promise<string>;
  /** Starts a daemon there, which must stay in the foreground. */
  start(command: string): Pick<LabProcess, 'output'> & { stop(): Promise<void> };
}

/** `files`: by path, the contents that differ from Debian's. The first call on a host downloads the packages. */
export async function bootManagedHost(
  lab: Lab,
  host: string,
  files: Readonly<Record<string, string>> = {},
): Promise<ManagedHost> {
  const directory = mkdtempSync(join(lab.directory, `${host}-system-`));
  for (const name of ['upper', 'work', 'root', 'files']) mkdirSync(join(directory, name), { mode: 0o755 });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, 'files', path)), { recursive: true, mode: 0o755 });
    writeFileSync(join(directory, 'files', path), text, { mode: 0o644 });
  }
  const isolated = ['unshare', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child'];
  const init = lab.spawn(host, [...isolated, 'sh', '-ec', BOOT, 'sh', directory, debianRoot(13, PACKAGES)]);
  await until(
    `the system of ${host} starts`,
    60_000,
    () => !init.running || init.output().includes('booted'),
  );
  if (!init.running) throw new Error(`the system of ${host} did not start: ${init.output()}`);
  const inside = (script: string) => [
    'nsenter',
    ...['mount', 'uts', 'ipc'].map(
      (kind) => `--${kind}=/proc/${init.pid}/ns/${kind.replace('mount', 'mnt')}`,
    ),
    `--pid=/proc/${init.pid}/ns/pid_for_children`,
    ...['chroot', join(directory, 'root'), 'env', '-i', PATH, 'sh', '-ec', script],
  ];
  const run = async (script: string) => (await lab.exec(host, inside(script))).stdout;
  let started = 0;
  return {
    run,
    start(command) {
      started += 1;
      const pidFile = `/run/daemon-${started}`;
      const daemon = lab.spawn(host, inside(`echo $$ >${pidFile}; exec ${command}`));
      return {
        output: () => daemon.output(),
        async stop() {
          await run(`kill $(cat ${pidFile})`);
          await daemon.ended;
        },
      };
    },
  };
}
