/** The watch follows a real kernel, and each shape of a host gets its roles. */
import t from 'tap';
import { rolesOf } from '../../projections/desired/interface-roles.ts';
import { type HostSnapshot, hopsOf, interfacesOf } from '../../src/host/snapshot.ts';
import { createHostWatch } from '../../src/host/watch.ts';
import { createKernel } from '../../src/kernel/kernel.ts';
import { systemClock } from '../../src/vocabulary/clock.ts';
import { makeSpaces, mayMakeNamespaces } from './netns.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const rolesIn = (snapshot: HostSnapshot): string =>
  rolesOf(interfacesOf(snapshot, hopsOf(snapshot)))
    .flatMap(({ name, role, networks }) => (networks.length > 0 ? `${name}=${role}` : []))
    .join(' ');

const port = (name: string, address: string): string =>
  `ip link add ${name} up type veth peer name far-${name}; ip link set far-${name} up; ip addr add dev ${name} ${address}`;

/** Each step changes the host of the step before. */
const STEPS = [
  [`${port('eth0', '10.1.0.7/24')}; ip route add default via 10.1.0.1`, 'eth0=shared'],
  [port('eth1', '10.1.20.7/24'), 'eth0=unclear eth1=lan'],
  ['ip addr add 10.1.20.1/24 dev eth1', 'eth0=uplink eth1=lan'],
  [port('eth2', '192.168.8.100/24 valid_lft 600 preferred_lft 600'), 'eth0=uplink eth1=lan eth2=leased'],
  [
    'ip route add default via 10.1.20.9 table 7; ip route add default via 192.168.8.1 metric 700',
    'eth0=uplink eth1=lan eth2=uplink',
  ],
  ['ip link del eth1', 'eth0=unclear eth2=unclear'],
  [
    'ip link set eth2 down; ip link add vmbr1 up type bridge; ip addr add 10.10.10.1/24 dev vmbr1; ip tuntap add tap100i0 mode tap; ip link set tap100i0 master vmbr1',
    'eth0=unclear vmbr1=lan',
  ],
  ['ip link set far-eth2 master vmbr1', 'eth0=uplink vmbr1=lan'],
  [
    'ip tuntap add office mode tun; ip addr add 10.8.0.1/24 dev office; ip link set office up',
    'eth0=uplink vmbr1=lan office=vpn',
  ],
] as const;

t.test('the roles follow the changes of a host', async (t) => {
  const [host] = await makeSpaces(t, 'host');
  const kernel = createKernel({ netnsPath: host.path });
  await kernel.start();
  const watch = createHostWatch({ kernel, clock: systemClock, logger: console });
  await watch.start();
  t.teardown(() => watch.stop().then(kernel.stop));
  for (const [script, expected] of STEPS) {
    await host.exec('sh', '-ec', script);
    const deadline = Date.now() + 15_000;
    while (rolesIn(watch.current()) !== expected && Date.now() < deadline)
      await new Promise((resolve) => setTimeout(resolve, 10));
    t.equal(rolesIn(watch.current()), expected, script);
  }
});
