/** The fake kernel gives a packet the same way as Linux does, under the rules that agents have written in several states. */
import t from 'tap';
import { createKernel } from '../../src/kernel/kernel.ts';
import { loadAddon } from '../../src/native/addon.ts';
import { openListener } from '../../src/native/transparent.ts';
import { HUB, WIZARD_PLAN } from '../cluster/plan.ts';
import { pass } from '../fake-kernel/packets.ts';
import { withSimulatedCluster } from '../simulation/cluster/cluster.ts';
import { joinByVeth, makeNetns } from './netns.ts';

const addon = loadAddon();
const CLIENT = ['10.91.1.10', 'fd91:1::10'];
/** Of a service with `direct`, one with `reject`, and none. */
const PACKETS = [10, 11, 99]
  .flatMap((host) =>
    [`10.91.3.${host}`, `fd91:3::${host}`].map((destination, family) => ({
      destination,
      source: CLIENT[family],
    })),
  )
  .flatMap((ends) => ['tcp', 'udp'].map((protocol) => ({ ...ends, protocol, arrival: 'lan0' })))
  .map((packet, at) => ({ ...packet, port: 7_000 + at }));

const WITNESS = `table inet witness {
  set ways { type inet_service . ifname; flags dynamic; }
  chain in { type filter hook input priority 10000; socket transparent 1 add @ways { th dport . iifname }; }
  chain out { type filter hook postrouting priority 10000; th dport 7000-7999 add @ways { th dport . oifname }; }
}`;
const SEND = `import json, socket, sys, time
for one in json.loads(sys.argv[1]):
    kind = socket.SOCK_STREAM if one['protocol'] == 'tcp' else socket.SOCK_DGRAM
    one['socket'] = client = socket.socket(socket.AF_INET6 if ':' in one['source'] else socket.AF_INET, kind | socket.SOCK_NONBLOCK)
    client.connect_ex((one['destination'], one['port']))
    if kind == socket.SOCK_DGRAM: client.send(b'hello')`;

const situations = await withSimulatedCluster(WIZARD_PLAN, 1, async ({ acts, sleep, arctic }, world) => {
  const shop = world.host('shop');
  const now = () => ({
    state: structuredClone(shop.kernel.state()),
    listenPort: shop.run?.relay.engine.listenPort,
  });
  async function withForwardRules(value: string) {
    await arctic(HUB, 'peers', 'update', 'shop', '--forward-rules', value);
    await sleep(2_000);
    return now();
  }
  const skipping = await withForwardRules('skip');
  const running = await withForwardRules('apply');
  const mend = await acts.cut(['shop/wan0', 'shop/wan1']);
  await sleep(15_000);
  const bypassing = now();
  await mend();
  await acts.stop('shop', 'kill');
  const rules = running.state.rules.filter(({ priority }) => priority === 0 || priority >= 32_766);
  return {
    running,
    'with skipped forward rules': skipping,
    bypassing,
    killed: now(),
    'without a listener': { state: running.state },
    'without routing rules': { ...running, state: { ...running.state, rules } },
  };
});

async function waysInLinux(t, { state, listenPort }): Promise<string[]> {
  const [gateway, lan] = await Promise.all([makeNetns('gateway'), makeNetns('lan')]);
  const kernel = createKernel({ netnsPath: gateway.path });
  await kernel.start();
  t.teardown(async () => {
    await kernel.stop();
    for (const space of [gateway, lan]) space.remove();
  });
  await joinByVeth(
    { netns: gateway, name: 'lan0', addresses: ['10.91.1.1/24', 'fd91:1::1/64'] },
    { netns: lan, name: 'eth0', addresses: [`${CLIENT[0]}/24`, `${CLIENT[1]}/64`] },
  );
  const others = state.links.filter(({ name }) => !['lo', 'lan0'].includes(name));
  const script = others.map(
    ({ name }, at) => `ip link add ${name} up arp off type veth peer name end${at}; ip link set end${at} up`,
  );
  await gateway.exec(
    'sh',
    '-ec',
    ['sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1', ...script].join('\n'),
  );
  const links = await kernel.rt.links();
  const linkOf = (index) =>
    links.find(({ name }) => name === state.links.find((one) => one.index === index)?.name);
  for (const { linkIndex, cidr } of state.addresses)
    if (linkOf(linkIndex).name !== 'lan0') await kernel.rt.addAddress(linkOf(linkIndex).index, cidr);
  for (const route of state.routes) await kernel.rt.addRoute({ ...route, oif: linkOf(route.oif)?.index });
  for (const rule of state.rules)
    if (rule.priority > 0 && rule.priority < 32_766) await kernel.rt.addRule(rule);
  for (const { sets, ...table } of state.tables)
    await kernel.nft.replaceTable({
      ...table,
      owned: false,
      persist: false,
      sets: sets.map((set) => (set.timeoutMs ? { ...set, elements: [] } : set)),
    });
  for (const address of listenPort ? ['0.0.0.0', '::'] : []) {
    const fd = openListener(addon, { address, port: listenPort, transparent: true, netnsPath: gateway.path });
    addon.listen(fd, 100);
    t.teardown(() => addon.close(fd));
  }
  await gateway.exec('nft', WITNESS);
  // With known neighbours a packet has crossed the gateway when its sender continues.
  const { mac } = links.find(({ name }) => name === 'lan0');
  const via = (address) =>
    `ip neigh replace ${address} lladdr ${mac} dev eth0; ip route add default via ${address}`;
  await lan.exec('sh', '-ec', ['10.91.1.1', 'fd91:1::1'].map(via).join('\n'));
  await lan.exec('python3', '-Sc', SEND, JSON.stringify(PACKETS));
  const seen = await gateway.exec('nft', 'list set inet witness ways');
  return PACKETS.map(({ port }) => new RegExp(`${port} \\. "(\\w+)"`).exec(seen)?.[1] ?? 'dropped').map(
    (way) => (way === 'lan0' ? 'captured' : way),
  );
}

/** Not every kernel has this expression, and no program serves the queue here. */
function withoutQueues(state) {
  const isKept = ({ expressions }) => !expressions.some(({ name }) => name === 'queue');
  const tables = state.tables.map((table) => ({
    ...table,
    chains: table.chains.map((chain) => ({ ...chain, rules: chain.rules.filter(isKept) })),
  }));
  return { ...state, tables };
}

const all = new Set<string>();
for (const [name, { state, listenPort }] of Object.entries<{ state; listenPort? }>(situations))
  await t.test(name, async (t) => {
    const situation = { state: withoutQueues(state), listenPort };
    const named = (ways: string[]) =>
      PACKETS.map(({ protocol, destination }, at) => `${protocol} to ${destination}: ${ways[at]}`);
    const faked = PACKETS.map((packet) => pass(situation.state, packet, situation.listenPort)).map(
      (one) => one.device ?? one.end,
    );
    t.strictSame(named(faked), named(await waysInLinux(t, situation)));
    for (const way of faked) all.add(way.replace(/^(arctun|wan).*/, '$1'));
  });
t.strictSame([...all].sort(), ['arctun', 'captured', 'dropped', 'wan'], 'the cases have every kind of way');
