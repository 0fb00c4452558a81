/**
 * Debian's network managers, with their default settings, configure the uplinks of an entry by DHCP. The service may go directly, so
 * a missing rule would show as readable packets. MANAGERS_RELEASE=1.11.0 tries a release, and MANAGERS=dhcpcd chooses among them.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { bootManagedHost, type ManagedHost } from '../../../ops/lab/managed-host.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { findLine } from '../../../ops/lab/uplinks.ts';
import { uplinkMark } from '../../../projections/desired/marks.ts';
import { eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { watchLine } from '../scenes/watched-line.ts';
import { createSite, PATIENCE } from './site.ts';

const { MANAGERS_RELEASE, MANAGERS = '' } = process.env;
const UPLINKS = ['wan0', 'wan1'];
const MODEM = { name: 'usb0', network: '10.91.70' };

/** The files that the package installs for them. */
const PACKAGED = MANAGERS_RELEASE
  ? {}
  : {
      '/usr/lib/udev/rules.d/80-arctic.rules': readFileSync(
        join(ROOT, 'ops/systemd/80-arctic.rules'),
        'utf8',
      ),
      '/usr/lib/dhcpcd/dhcpcd-hooks/05-arctic': readFileSync(
        join(ROOT, 'ops/package/debian/dhcpcd-hook.sh'),
        'utf8',
      ),
    };

interface Manager {
  /** An operator's description of the interfaces. */
  readonly files?: Readonly<Record<string, string>>;
  /** Starts the services that it needs. */
  prepare?(host: ManagedHost): Promise<unknown>;
  /** Its daemons for these interfaces. One that finds new interfaces by itself has the same for any. */
  daemons(interfaces: readonly string[]): readonly string[];
  /** Prints the devices that it manages. */
  readonly managed?: string;
  /** Makes it take charge of all routing tables on the uplinks, which no default setting does. */
  readonly takesTables?: string;
}

const metricOf = (name: string): number => 100 + [...UPLINKS, MODEM.name].indexOf(name);

/** These managers wait until udev has seen a device. */
async function startUdev(host: ManagedHost): Promise<void> {
  host.start('/usr/lib/systemd/systemd-udevd');
  await eventually('udev starts', () => host.run('udevadm control --ping').then(() => true));
  await host.run('for device in /sys/class/net/*; do echo add >$device/uevent; done');
}

const ALL: Readonly<Record<string, Manager>> = {
  'systemd-networkd': {
    files: {
      '/etc/systemd/network/dhcp.network':
        '[Match]\nName=wan* usb*\n[Network]\nDHCP=ipv4\n[DHCPv4]\nUseMTU=yes\n',
      '/etc/systemd/network/lo.network': '[Match]\nName=lo\n[Network]\nAddress=192.0.2.99/32\n',
    },
    // Where /sys is read-only, it waits for no udev.
    prepare: (host) =>
      host.run('mount -o remount,bind,ro /sys; mkdir /run/systemd; systemd-machine-id-setup'),
    daemons: () => ['env SYSTEMD_LOG_TARGET=console /usr/lib/systemd/systemd-networkd'],
  },
  NetworkManager: {
    files: {
      '/etc/NetworkManager/system-connections/dhcp.nmconnection':
        '[connection]\nid=dhcp\ntype=ethernet\nmulti-connect=3\n[match]\ninterface-name=wan*;usb*\n[ipv6]\nmethod=ignore\n',
    },
    async prepare(host) {
      await host.run(
        'chmod 600 /etc/NetworkManager/system-connections/*; mkdir /run/dbus; dbus-daemon --system',
      );
      await startUdev(host);
    },
    daemons: () => ['NetworkManager --debug'],
    managed: 'nmcli -t -f DEVICE,STATE device | grep -v :unmanaged',
    takesTables: `nmcli connection modify dhcp ipv4.route-table 254; for name in ${UPLINKS.join(' ')}; do nmcli device reapply $name; done`,
  },
  dhcpcd: { prepare: startUdev, daemons: () => ['dhcpcd --nobackground'] },
  dhclient: {
    daemons: (interfaces) =>
      interfaces.map(
        (name) =>
          `dhclient -d -e IF_METRIC=${metricOf(name)} -pf /run/${name}.pid -lf /run/${name}.leases ${name}`,
      ),
  },
};

t.setTimeout(3_600_000);
for (const [title, manager] of Object.entries(ALL).filter(([name]) => name.match(MANAGERS)))
  t.test(title, { timeout: 1_200_000 }, async (t) => {
    const program = MANAGERS_RELEASE && (await releaseCommand(MANAGERS_RELEASE as Release));
    const site = await createSite(t, {
      uplinks: { entry: TWO_WIRES },
      ...(program && { programOf: async () => program }),
    });
    const { lab } = site;
    const sh = async (host: string, script: string) => (await lab.exec(host, ['sh', '-ec', script])).stdout;
    const macOf = async (name: string) =>
      /link\/ether (\S+)/.exec(await sh('entry', `ip link show ${name}`))?.[1];

    // A lease is renewed every 6 s. Each uplink gets its usual address, and any other interface one of a pool.
    const lines = UPLINKS.map((name) => findLine(lab, `entry/${name}`).own);
    const networks = [...lines.map(({ ipv4 }) => ipv4.replace(/\.\d+$/, '')), MODEM.network];
    const dnsmasq = (await bootManagedHost(lab, 'core')).start(
      [
        'dnsmasq --no-daemon --port=0 --bind-dynamic --no-ping --dhcp-authoritative --dhcp-leasefile=/run/leases',
        '--dhcp-option-force=option:T1,6 --dhcp-option-force=option:T2,60 --dhcp-option=option:mtu,1400',
        ...networks.map((network) => `--dhcp-range=${network}.100,${network}.150,2m`),
        ...(await Promise.all(
          lines.map(async ({ name, ipv4 }) => `--dhcp-host=${await macOf(name)},${ipv4}`),
        )),
      ].join(' '),
    );
    const leases = (address: string) =>
      dnsmasq.output().split(new RegExp(`DHCPACK\\S+ ${address} `)).length - 1;
    /** Waits for that many more leases of each uplink. */
    async function leased(count: number): Promise<void> {
      const before = lines.map(({ ipv4 }) => leases(ipv4));
      const isDone = async () => lines.every(({ ipv4 }, at) => leases(ipv4) >= (before[at] ?? 0) + count);
      await eventually('the uplinks get leases', isDone, PATIENCE).catch((cause) => {
        throw new Error([dnsmasq, ...running.values()].map((one) => one.output()).join('\n'), { cause });
      });
    }

    const host = await bootManagedHost(lab, 'entry', { ...PACKAGED, ...manager.files });
    const running = new Map<string, ReturnType<ManagedHost['start']>>();
    function manage(interfaces: readonly string[]): void {
      for (const command of manager.daemons(interfaces))
        if (!running.has(command)) running.set(command, host.start(command));
    }
    await sh(
      'entry',
      UPLINKS.map(
        (name) => `ip -4 address flush dev ${name}; ip -6 address flush dev ${name} scope global`,
      ).join('; '),
    );
    await manager.prepare?.(host);
    manage(UPLINKS);
    await leased(2);

    const flows = await site.carry('auto', { on_failure: 'direct', requires_interface: true });
    const { nothingLeaked } = await watchLine(t, lab);
    const monitor = lab.spawn('entry', ['ip', 'monitor', 'rule', 'route', 'address']);
    const drifts = (await site.recorded('drift.found')).length;
    async function holds(when: string): Promise<void> {
      await flows(when);
      await nothingLeaked(`${when}: no readable packet`);
    }

    await leased(2);
    await holds('after renewals');
    for (const [at, { name }] of lines.entries()) {
      const route = await sh(
        'entry',
        `ip -d route get 10.91.21.1 mark ${uplinkMark(at + 1)}; ip link show ${name}`,
      );
      t.match(route, new RegExp(`dev ${name} .*mtu 1400`, 's'), `${name} has the MTU of its lease`);
    }

    await sh(
      'entry',
      `ip link add ${MODEM.name} type veth peer name modem netns ${lab.host('core').namespace}`,
    );
    await sh('core', `ip address add ${MODEM.network}.254/24 dev modem; ip link set modem up`);
    manage([MODEM.name]);
    const isConfigured = async () =>
      (await sh('entry', `ip -4 address show ${MODEM.name}`)).includes(MODEM.network);
    await eventually('the modem gets an address', isConfigured, PATIENCE);
    await holds('after a modem was plugged in');

    for (const daemon of running.values()) await daemon.stop();
    running.clear();
    manage([...UPLINKS, MODEM.name]);
    await leased(2);
    await holds('after a restart of the manager');

    await sh('entry', `ip link delete ${MODEM.name}`);
    await leased(1);
    await holds('after the modem was removed');

    // The agent itself deletes the rules for an address that an uplink has lost.
    const deleted =
      monitor.output().match(/^Deleted .*(from all fwmark 0x41|table 4100|arctun|svc_).*/gm) ?? [];
    t.same(deleted, [], 'no rule, route or address of the services was deleted');
    t.same((await site.recorded('drift.found')).slice(drifts), [], 'the agent had nothing to repair');
    t.match(await operator(site, 0)('drift'), { code: 0 });
    const device = /svc_\w+/.exec(await sh('entry', 'ip link'))?.[0] ?? 'no interface of the service';
    t.notMatch(dnsmasq.output(), await macOf(device), "no lease was asked for the service's interface");
    if (manager.managed)
      t.notMatch(await host.run(manager.managed), /arctun|svc_/, "Arctic's devices are unmanaged");

    if (manager.takesTables === undefined) return;
    await host.run(manager.takesTables);
    await holds('after the manager has taken all tables');
    await eventually(
      'the routes are as desired',
      async () => (await operator(site, 0)('drift')).code === 0,
      PATIENCE,
    );
  });
