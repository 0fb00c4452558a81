/**
 * An exit writes seeded packets into its tunnel. Captures behind the entry must see only those that a route permits, and the answers
 * to the entry's own flows.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { until } from '../../../ops/lab/lab.ts';
import { encodeChoice } from '../../../projections/desired/engine-choice.ts';
import type { TunnelStats } from '../../../src/engines/iptun/contract.ts';
import { deviceName } from '../../../src/rules/shared/devices.ts';
import type { DesiredTunnels } from '../../../src/rules/tunnel/desired.ts';
import type { Cidr, RouteKey, ServiceId } from '../../../src/vocabulary/brand.ts';
import { firstSeed } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { tableOf } from '../../unit/projections/route-tables.ts';
import { joinByVeth, makeSpaces, mayMakeNamespaces, type Netns } from '../netns.ts';
import { drawPackets, numbered, PACKETS, type Packet, turned } from './packets.ts';
import { CLIENT, desiredOf, makeReconcilerLab, SERVER } from './reconciler-lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const CLIENTS = [CLIENT.v4, CLIENT.v6] as const;
const SERVERS = [SERVER.v4, SERVER.v6] as const;
const VAULT = ['10.71.9.2', 'fd71:9::2'] as const;
/** The exit's own service leads to the name server on the client's host, and to the exit's own network. */
const NAME_SERVER = { protocol: 'udp', ports: '53' } as const;
const BACK = 'svc_back' as ServiceId;

function withServiceBack(desired: DesiredTunnels): DesiredTunnels {
  const [peer] = desired.iptun.peers;
  const [exit] = desiredOf('exit').tproxy.exits;
  if (!peer || !exit) throw new Error('the lab has no service');
  const networks = ['10.71.1.0/24', 'fd71:1::/64', '10.71.3.0/24', '10.71.3.0/24', 'fd71:3::/64'];
  const routes = networks.map((network, at) => ({
    key: `rte_${at}` as RouteKey,
    number: at + 1,
    service_id: BACK,
    source_cidr: null,
    dest_cidr: network as Cidr,
    ...(at < 2 && { ...NAME_SERVER, engine_choice: encodeChoice(NAME_SERVER, at === 0 ? 'ipv4' : 'ipv6') }),
  }));
  return {
    ...desired,
    iptun: {
      peers: [{ ...peer, services: [...peer.services, { service_id: BACK, bandwidth_limit_mbps: 0 }] }],
    },
    tproxy: {
      entries: [],
      exits: [{ ...exit, service_id: BACK, peer_id: peer.peer_id }],
      routes: new Map([[peer.peer_id, tableOf(routes)]]),
    },
  };
}

async function watch(t: Test, netns: Netns): Promise<() => number[]> {
  const child = spawn('ip', [...netns.prefix, ...PACKETS, 'watch'], { stdio: ['ignore', 'pipe', 'inherit'] });
  t.teardown(() => child.kill());
  await once(child.stdout, 'data');
  let text = '';
  child.stdout.on('data', (more) => {
    text += more;
  });
  return () => text.split('\n').filter(Boolean).map(Number);
}

async function makeScene(t: Test, isTwoWay: boolean, isTracked: boolean) {
  const lab = await makeReconcilerLab(t);
  const { client, entry, exit } = lab.spaces;
  const [vault] = await makeSpaces(t, 'vault');
  await joinByVeth(
    { netns: entry, name: 'lan1', addresses: ['10.71.9.1/24', 'fd71:9::1/64'] },
    { netns: vault, name: 'uplink', addresses: ['10.71.9.2/24', 'fd71:9::2/64'] },
  );
  const hook = isTracked ? 'forward priority 0; ct state new accept' : 'prerouting priority raw; notrack';
  await entry.exec('nft', `table inet own { chain c { type filter hook ${hook}; }; }`);
  // Only the test's own packets travel: no host answers one.
  for (const host of [client, vault, exit])
    await host.exec(
      'nft',
      `table inet deaf { chain c { type filter hook prerouting priority -500;
         iifname != wan0 meta l4proto != ipv6-icmp drop; icmpv6 type < 133 drop; }; }`,
    );
  // An older kernel takes up to a second to activate a link, and no packet here is sent twice.
  for (const host of [client, entry, exit, vault])
    await until(
      'the links are active',
      10_000,
      async () => !(await host.exec('ip', 'link')).includes('NO-CARRIER'),
    );
  const desired = isTwoWay ? withServiceBack(desiredOf('entry')) : desiredOf('entry');
  /** An engine takes a new key at its next tick. */
  async function agree(): Promise<void> {
    await lab.agree();
    await until('the tunnel is up', 20_000, async () => {
      const { peers } = (await lab.hosts.entry.call({ verb: 'stats' })) as TunnelStats;
      return peers[0]?.phase === 'up';
    });
  }
  await lab.reconcile('entry', desired);
  await lab.reconcile('exit');
  await agree();
  const captures = await Promise.all([client, vault].map((host) => watch(t, host)));
  const device = deviceName(desiredOf('exit').iptun.peers[0]?.mark ?? 0);
  let sent = 0;

  /** Gives the packets that have arrived behind the entry. It waits longer for the first `expected`. */
  async function inject(packets: readonly Packet[], expected = 0): Promise<Packet[]> {
    const all = numbered(packets, sent);
    sent += all.length;
    await exit.exec(...PACKETS, 'send', device, JSON.stringify(all));
    const arrived = () =>
      packets.filter((_, at) => captures.some((read) => read().includes(all[at]?.number ?? -1)));
    for (let tries = 0; tries < 2 || (tries < 50 && arrived().length < expected); tries++) await sleep(100);
    return arrived();
  }
  return {
    inject,
    async ask({ source, dest, sourcePort, port }: Packet): Promise<void> {
      const script = `import socket
s = socket.socket(socket.AF_INET${dest.includes(':') ? 6 : ''}, socket.SOCK_DGRAM)
s.bind(('${source}', ${sourcePort})); s.sendto(b'?', ('${dest}', ${port}))`;
      await client.exec('python3', '-S', '-c', script);
    },
    async restart(): Promise<void> {
      await lab.restart('entry');
      await lab.reconcile('entry', desired);
      await agree();
    },
    readRuleset: () => entry.exec('nft', 'list', 'ruleset'),
    differences: () => lab.reconcile('entry', desired),
  };
}

const questions = ([0, 1] as const).map(
  (family): Packet => ({
    kind: 'udp',
    source: CLIENTS[family],
    dest: SERVERS[family],
    sourcePort: 41_000,
    port: 7_000,
  }),
);
const answers = questions.map(turned);
const errors = questions.map((quote): Packet => ({ ...turned(quote), kind: 'error', quote }));
const toVault = (packet: Packet, family: number): Packet => ({ ...packet, dest: VAULT[family] ?? '' });

for (const [isTwoWay, isTracked] of [
  [false, true],
  [true, true],
  [true, false],
] as const)
  t.test(
    `${isTwoWay ? 'two services' : 'one service'}, ${isTracked ? 'with' : 'without'} conntrack`,
    async (t) => {
      const scene = await makeScene(t, isTwoWay, isTracked);
      const random = seededRandom(firstSeed(7));
      // An error with that port quotes the name server's answer.
      const isPermitted = ({ kind, dest, port }: Packet) =>
        isTwoWay &&
        (kind === 'udp' || kind === 'error') &&
        port === 53 &&
        CLIENTS.some((one) => one === dest);

      async function intrude(when: string): Promise<void> {
        // A packet in the vault's name would make the exit's later ones look like answers.
        const borrowed = drawPackets(() => random.fraction(), 100, [VAULT], [SERVERS]);
        const drawn = drawPackets(() => random.fraction(), 200, [SERVERS], [CLIENTS, VAULT]);
        const packets = [
          ...borrowed,
          ...borrowed.map(turned).filter(({ kind }) => kind !== 'error'),
          ...drawn,
        ];
        const arrived = await scene.inject([...packets, ...errors.map(toVault), ...answers.map(toVault)]);
        t.same(
          arrived.filter((one) => !isPermitted(one)),
          [],
          `${when}, nothing else arrives`,
        );
      }

      for (const question of questions) await scene.ask(question);
      t.same(
        await scene.inject([...answers, ...errors], 4),
        [...answers, ...errors],
        'answers and errors arrive',
      );
      await intrude('beside those flows');
      const lookups = answers.map((one) => ({ ...one, sourcePort: 42_000, port: 53 }));
      t.same(
        await scene.inject(lookups, isTwoWay ? 2 : 0),
        isTwoWay ? lookups : [],
        'a route permits a question',
      );
      t.match(await scene.readRuleset(), 'chain border', 'nft can list the rules');
      t.same(await scene.differences(), [], 'the kernel holds them as they were written');

      await scene.restart();
      await intrude('after a restart');
      if (!isTracked) for (const question of questions) await scene.ask(question);
      t.same(await scene.inject(answers, 2), answers, 'the older flows go on');
    },
  );
