/** The ways out that no route of a service shows: helpers, destination NAT and lost networks. `LEAK_RELEASE=1.11.0` tries a release. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { raised } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { eventually } from '../scenes/cluster.ts';
import { DISTURBANCES, loseLan } from './disturbances.ts';
import { createSite } from './site.ts';

const release = process.env['LEAK_RELEASE'] as Release | undefined;
const TRAFFIC = `${ROOT}/test/e2e/leaks/traffic.py`;
const SHAPE = {
  routes: 'destination',
  transparent: false,
  owner: false,
  back: undefined,
  hub: false,
} as const;
const site = await createSite(t, SHAPE, release && (await releaseCommand(release)));
await site.flows();

t.test('a flow that a helper expects follows its parent', async (t) => {
  const undos = [await DISTURBANCES.helper(site, 'exit')];
  await sleep(1_500);
  t.same(site.leaks(), [], 'while only the exit knows of it');
  undos.push(await DISTURBANCES.helper(site, 'entry'));
  // The client's socket is connected to the first port, so conntrack is the witness of the answers.
  const answered = () => site.sh('entry', 'conntrack -L -p udp -s 10.91.3.2 -d 10.91.1.2 | grep .');
  await t.resolves(eventually('an answer', answered), "it reaches the client's site");
  await DISTURBANCES.kill(site, 'exit');
  await sleep(600);
  t.same(site.leaks(), [], 'also without the agent');
  for (const undo of undos) await undo?.();
  await site.startAgent('exit');
  await site.flows();
});

t.test("such a flow is dropped if another program has replaced its parent's mark", async (t) => {
  const undos = [
    await DISTURBANCES['connection marks replaced'](site, 'exit'),
    await DISTURBANCES.helper(site, 'exit'),
  ];
  await sleep(3_000);
  t.same(site.leaks(), []);
  for (const undo of undos) await undo?.();
  await site.flows();
});

t.test('destination NAT leads nothing past the guard, and the refusal is reported', async (t) => {
  const undo = await DISTURBANCES['destination NAT'](site, 'entry');
  await sleep(1_000);
  t.same(site.leaks(), []);
  await t.resolves(raised(site.members[0], 'traffic-dropped'));
  await undo?.();
  await site.flows();
});

for (const [host, how] of [
  ['entry', 'port'],
  ['exit', 'port'],
  ['exit', 'addresses'],
] as const)
  t.test(`the ${host} loses the ${how} of its LAN`, async (t) => {
    site.leaks();
    const undo = await loseLan(site, host, how);
    await sleep(1_000);
    t.same(site.leaks(), []);
    if (how === 'addresses') {
      await site.agents[host].stop();
      await site.startAgent(host);
      await t.resolves(raised(site.members[1], 'guard-network-lost', '10.91.3.0/24'));
      await sleep(2_000);
      t.same(site.leaks(), [], 'the next agent remembers the network');

      await site.sh(host, 'ip route add 10.91.3.0/24 via 10.91.2.1');
      await t.resolves(eventually('the route is obeyed', async () => site.leaks().length > 0));
      await site.sh(host, 'ip route del 10.91.3.0/24');
    }
    await undo();
    await site.flows();
    await site.sh(host, 'nft list ruleset >/dev/null; nft -j list ruleset >/dev/null');
  });

t.test('the exit loses the way to an inner router', async (t) => {
  const guards = (set: string) =>
    eventually(
      `the guard has ${set}`,
      () => site.sh('exit', `nft list set inet arctic_guard ${set}`),
      60_000,
    );
  await site.call(0, 'POST', `${site.service}/routes`, {
    routes: [{ priority: 1, dest_cidr: '10.20.0.0/16' }],
  });
  await site.sh('server', 'ip address add 10.20.0.2/32 dev lo');
  await site.sh('exit', 'ip route add 10.20.0.0/16 via 10.91.3.2');
  await guards('router_ipv4_16');
  // A flow that begins before the entry has the route goes directly.
  await applied(site.members);
  const server = site.lab.spawn('server', ['python3', '-S', TRAFFIC, 'serve', '10.20.0.2']);
  const client = site.lab.spawn('client', ['python3', '-S', TRAFFIC, 'ask', '10.91.1.2,10.20.0.2']);
  const answers = (from = client.output().length) =>
    eventually(
      'the far server answers',
      async () => ['tcp>', 'udp>'].every((one) => client.output().includes(one, from)),
      60_000,
    );
  await answers();
  site.leaks();
  // A dial has no data, but it may be answered and then carry some.
  await site.sh(
    'entry',
    "nft 'table ip provider { chain in { type filter hook prerouting priority -400; iifname wan0 ip daddr 10.20.0.0/16 tcp flags syn counter; }; }'",
  );
  const undo = await loseLan(site, 'exit', 'port');
  await sleep(1_500);
  t.same(site.leaks(), [], 'its port is down');
  await undo();
  await site.sh('exit', 'ip route add 10.20.0.0/16 via 10.91.3.2; ip address add 203.0.113.2/24 dev wan0');
  await guards('assumed_ipv4_8');
  await answers();
  await site.sh('exit', 'ip route del 10.20.0.0/16');
  await sleep(4_000);
  t.same(site.leaks(), [], 'its route is deleted, and the uplink has a public address');
  t.match(
    (await site.sh('entry', 'nft list table ip provider')).stdout,
    'packets 0 ',
    'nor does a dial leave',
  );
  const unmark = await DISTURBANCES['packet marks replaced'](site, 'exit');
  await sleep(4_000);
  const counts = async () => (await site.sh('entry', 'nft list table ip provider')).stdout;
  t.match(await counts(), 'packets 0 ', 'nor with the mark of another program');
  await unmark?.();
  await Promise.all([client.stop(), server.stop()]);
  const token = site.members[1]?.token ?? '';
  await site.agents.exit.request('POST', '/v1/peers', { token, body: { address: '10.20.0.9:8080' } });
  t.notMatch(await counts(), 'packets 0 ', 'the agent may still look for a peer there');
});
