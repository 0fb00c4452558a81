/** A service's interface with an address in the network of its host: clients reach it, and the host goes on as before. */
import t, { type Test } from 'tap';
import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import { loadAddon, systemCall } from '../../../src/native/addon.ts';
import { hostInt, writeHost16, writeHost32 } from '../../../src/native/byte-order.ts';
import { AF_INET6, addressBytes } from '../../../src/native/sockaddr.ts';
import { createNetworkReconciler } from '../../../src/reconcilers/network.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import { mayMakeNamespaces, type Netns } from '../netns.ts';
import { desiredOf, firewallOf, type Lab, makeLab, serviceId, WORLD } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const NAME = 'svc_1';
const ADDRESS = '10.1.0.77';
const one: DesiredInterface = {
  service_id: serviceId(1),
  name: NAME,
  mac: '02:00:00:00:00:01',
  mark: (MARK.service | 1) >>> 0,
  ipv4_cidr: `${ADDRESS}/24` as Cidr,
  ipv6_cidr: 'fd01::77/64' as Cidr,
};

function networkOf(lab: Lab) {
  const reconciler = createNetworkReconciler(
    { parentInterface: 'lan0' },
    { kernel: lab.kernel, desired: () => [one] },
  );
  return async (): Promise<readonly string[]> => {
    const plan = await reconciler.plan([one], await reconciler.observe());
    await reconciler.apply(plan);
    t.strictSame(plan.problems, []);
    return plan.differences.map(({ item }) => item);
  };
}

const macOf = async (netns: Netns, device: string): Promise<string> =>
  /link\/ether (\S+)/.exec(await netns.exec('ip', 'link', 'show', device))?.[1] ?? '';

/** What a host of the network learns when it asks for an address anew. */
async function learnt(client: Netns, address: string): Promise<string> {
  await client.exec('ip', 'neigh', 'flush', 'dev', 'uplink');
  await client
    .exec(process.execPath, '-e', `require('node:net').connect(9, '${address}').on('error', () => {})`)
    .catch(() => undefined);
  return /lladdr (\S+)/.exec(await client.exec('ip', 'neigh', 'show', address))?.[1] ?? 'nothing';
}

/** As a router does: a default route for half an hour, and a prefix to make addresses of. */
function advertise(netns: Netns, index: number, prefix: string): void {
  const [SOCK_RAW, IPPROTO_ICMPV6, SOL_IPV6, MULTICAST_HOPS] = [3, 58, 41, 18];
  const addon = loadAddon();
  const fd = systemCall('socket', addon.socketInNamespace(netns.path, AF_INET6, SOCK_RAW, IPPROTO_ICMPV6));
  try {
    // Neighbour discovery is believed only with the hop limit that no router has lowered.
    systemCall('setsockopt', addon.setsockopt(fd, SOL_IPV6, MULTICAST_HOPS, hostInt(255)));
    const everybody = Buffer.alloc(28);
    writeHost16(everybody, AF_INET6, 0);
    everybody.set(addressBytes('ff02::1'), 8);
    writeHost32(everybody, index, 24);
    systemCall('connect', addon.connect(fd, everybody));
    const head = Buffer.from('8600000040000708'.padEnd(32, '0'), 'hex');
    const information = Buffer.from('030440c0000151800000384000000000', 'hex');
    systemCall('send', addon.send(fd, Buffer.concat([head, information, addressBytes(prefix)]), 0));
  } finally {
    addon.close(fd);
  }
}

/** Advertises, as routers do from time to time, until the host has heard it: a device that just came up does not listen yet. */
async function advertised({ client, router }: Lab): Promise<void> {
  const index = Number.parseInt(await client.exec('ip', 'link', 'show', 'uplink'), 10);
  for (let round = 0; round < 50; round += 1) {
    advertise(client, index, 'fd42::');
    await new Promise((resolve) => setTimeout(resolve, 100));
    if (/default .* dev lan0 proto ra/.test(await router.exec('ip', '-6', 'route'))) return;
  }
  throw new Error('the host hears no advertisements');
}

for (const filter of ['0', '1', '2'])
  t.test(`clients arrive at the interface, with rp_filter ${filter}`, async (t: Test) => {
    const lab = await makeLab(t);
    const { router, client, kernel } = lab;
    await lab.startEngine();
    for (const which of ['all', 'default', 'lan0'])
      await kernel.sysctl.write(`net.ipv4.conf.${which}.rp_filter`, filter);
    const pass = networkOf(lab);
    await pass();
    t.strictSame(await pass(), [], 'in place after one pass');
    await firewallOf(lab).pass(desiredOf([], { 1: NAME }));
    await client.exec('ip', 'route', 'replace', 'default', 'via', ADDRESS);
    for (let round = 0; round < 4; round += 1) {
      t.equal(await learnt(client, ADDRESS), one.mac, 'the interface answers for its address');
      t.equal(await lab.ask(client, WORLD.ipv4.client, '172.16.0.9'), 'service 1 of 10.1.0.2 to 172.16.0.9');
    }
    t.equal(await learnt(client, '10.1.0.1'), await macOf(router, 'lan0'), 'and the host for its own');
  });

t.test('the host keeps its own way into its network', async (t) => {
  const lab = await makeLab(t);
  const { router } = lab;
  const ways = async (): Promise<string[]> => [
    await router.exec('ip', 'route', 'get', '10.1.0.2'),
    await router.exec('ip', 'route', 'get', 'fd01::2'),
  ];
  // As NetworkManager and DHCP clients do it.
  await router.exec('ip', 'address', 'change', '10.1.0.1/24', 'dev', 'lan0', 'metric', '100');
  await router.exec('ip', 'address', 'change', 'fd01::1/64', 'dev', 'lan0', 'metric', '1024');
  const before = await ways();
  t.match(before, [/dev lan0 src 10\.1\.0\.1/, /dev lan0 .*src fd01::1/]);
  const pass = networkOf(lab);
  await pass();
  t.strictSame(await ways(), before);
  await router.exec('ip', 'address', 'delete', '10.1.0.1/24', 'dev', 'lan0');
  t.match(await ways(), [/dev svc_1/, /dev lan0/], 'where it has no other, by the interface');
  await router.exec('ip', 'address', 'add', '10.1.0.1/24', 'dev', 'lan0', 'metric', '1024');
  t.strictSame(await ways(), before, 'also when its address comes back');
});

t.test("a router's advertisements are for the host alone", async (t) => {
  const lab = await makeLab(t);
  const { router, kernel } = lab;
  await kernel.sysctl.write('net.ipv6.conf.all.forwarding', '0');
  const pass = networkOf(lab);
  await pass();
  await advertised(lab);
  t.notMatch(await router.exec('ip', '-6', 'address', 'show', 'dev', NAME), /fd42::/);
  t.notMatch(await router.exec('ip', '-6', 'route'), /(default|fd42::).* dev svc_1/);
  t.strictSame(await pass(), [], 'and nothing has drifted');
});

t.test('an interface of a version that did none of this is brought to it in place', async (t) => {
  const lab = await makeLab(t);
  const { router, kernel } = lab;
  await kernel.sysctl.write('net.ipv6.conf.all.forwarding', '0');
  await kernel.sysctl.write('net.ipv4.conf.all.rp_filter', '1');
  const parent = (await kernel.rt.links()).find(({ name }) => name === 'lan0');
  const { index } = await kernel.rt.createMacvlan({
    name: NAME,
    parentIndex: parent?.index ?? 0,
    mac: one.mac,
    alias: `arctic:${one.service_id}`,
  });
  for (const cidr of [one.ipv4_cidr, one.ipv6_cidr]) await kernel.rt.addAddress(index, cidr ?? '');
  await kernel.rt.setLink(index, { up: true });
  await advertised(lab);
  t.match(await router.exec('ip', '-6', 'route'), /default .* dev svc_1/);
  const pass = networkOf(lab);
  t.ok((await pass()).includes(`metric of ${ADDRESS}/24 of ${NAME}`));
  t.strictSame(await pass(), [], 'one pass is enough');
  t.equal((await kernel.rt.links()).find(({ name }) => name === NAME)?.index, index);
  t.match(await router.exec('ip', 'route'), /10\.1\.0\.0\/24 dev svc_1 .*metric 42000/);
  t.notMatch(await router.exec('ip', '-6', 'route'), /(default|fd42::).* dev svc_1/);
  t.match(await router.exec('ip', '-6', 'route'), /default .* dev lan0 proto ra/, "the host's own stays");
  t.equal(await learnt(lab.client, ADDRESS), one.mac);
});
