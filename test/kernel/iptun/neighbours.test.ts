/** The tunnel on hosts on which others route, mark and translate too. */
import t from 'tap';
import { createKernel } from '../../../src/kernel/kernel.ts';
import { MARK } from '../../../src/rules/state.ts';
import { exactly } from '../../patterns.ts';
import { commandOf, obstaclesOf } from '../firewalls/survey.ts';
import { mayMakeNamespaces, type Netns } from '../netns.ts';
import { CLIENT, desiredOf, EXIT, makeReconcilerLab, SERVER } from './reconciler-lab.ts';
import { comesThrough, ping, serve, udpEchoes } from './traffic.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

/** Counts what comes to the exit beside the tunnel. */
async function watchUplink({ exec }: Netns): Promise<() => Promise<number>> {
  await exec('nft', 'add table ip see; add chain ip see pre { type filter hook prerouting priority raw; }');
  await exec('nft', `add rule ip see pre iifname wan0 ip saddr ${CLIENT.v4} counter`);
  return async () => Number(/packets (\d+)/.exec(await exec('nft', 'list', 'table', 'ip', 'see'))?.[1]);
}

t.test("a source rule of the host's does not lead traffic past the tunnel", async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, exit, server } = lab.spaces;
  await serve(t, server);
  const passedBy = await watchUplink(exit);
  await entry.exec('ip', 'route', 'add', 'default', 'via', '10.71.2.2', 'table', '100');
  await entry.exec('ip', 'rule', 'add', 'priority', '1000', 'from', '10.71.1.0/24', 'lookup', '100');
  const old = ['priority', '4110', 'fwmark', '0x412abcde', 'lookup', String(0x412abcde), 'proto', '200'];
  await entry.exec('ip', 'rule', 'add', ...old);
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await ping(client, SERVER.v4), { received: 3 });
  // Without a priority, it comes before all that is there.
  await entry.exec('ip', 'rule', 'add', 'from', '10.71.1.0/24', 'lookup', '100');
  await lab.reconcile('entry');
  t.strictSame(await lab.reconcile('entry'), []);
  t.match(await ping(client, SERVER.v4), { received: 3 });
  t.equal(await passedBy(), 0, 'nothing in the clear');
  t.notMatch(await entry.exec('ip', 'rule'), /^4110:/m, 'the rule of an older version is gone');
});

t.test('marks that others keep in conntrack lead nothing past the tunnel or back into it', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, exit, server } = lab.spaces;
  await serve(t, server);
  const passedBy = await watchUplink(exit);
  // On the entry as a script for several uplinks does, on the exit as wg-quick.
  for (const [{ exec }, also] of [
    [entry, 'add rule ip marks post ct mark set meta mark'],
    [exit, ''],
  ] as const)
    await exec(
      'nft',
      `add table ip marks; add chain ip marks pre { type filter hook prerouting priority mangle; }
       add chain ip marks post { type filter hook postrouting priority mangle; }
       add rule ip marks pre meta l4proto udp meta mark set ct mark
       ${also}`,
    );
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await udpEchoes(client, SERVER.v4, 20, 1_000), { received: 20, bad: 0 });
  t.match(await udpEchoes(entry, SERVER.v4, 20, 1_000), { received: 20, bad: 0 });
  t.equal(await passedBy(), 0, 'nothing in the clear');
});

t.test(
  'answers pass a rule that keeps others from an address, with the rule that doctor names',
  async (t) => {
    const lab = await makeReconcilerLab(t);
    const { client, entry, server } = lab.spaces;
    const kernel = createKernel({ netnsPath: entry.path });
    await kernel.start();
    t.teardown(() => kernel.stop());
    const found = () => obstaclesOf(kernel);
    await serve(t, server);
    await lab.connect();
    t.ok(await comesThrough(client, SERVER.v4));
    // As Docker has it for each container, and wg-quick for the address of the VPN.
    await entry.exec(
      'nft',
      `add table ip raw; add chain ip raw PREROUTING { type filter hook prerouting priority raw; }
     add rule ip raw PREROUTING iifname != lan0 ip daddr ${CLIENT.v4} counter drop`,
    );
    t.match(await ping(client, SERVER.v4, { count: 1 }), { received: 0 });
    const [one, ...more] = await found();
    t.match([one?.refuses, more], ['replies to carried traffic', exactly([])]);
    await entry.exec('sh', '-c', commandOf(one));
    t.match(await ping(client, SERVER.v4), { received: 3 });
    t.strictSame(await found(), []);
  },
);

t.test('a flow goes on when the number of its tunnel changes, as in an upgrade', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, server } = lab.spaces;
  await serve(t, server);
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  const flow = udpEchoes(client, SERVER.v4, 1_200, 2_000);
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  const desired = desiredOf('exit');
  const peers = desired.iptun.peers.map((peer) => ({ ...peer, mark: MARK.tunnel | 0x777 }));
  await lab.reconcile('exit', { ...desired, iptun: { peers } });
  const { received } = await flow;
  t.ok(received > 1_000, `${received} of 1200 echoes`);
});

t.test('the tunnel stands where sources are checked with the mark', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, exit, server } = lab.spaces;
  await serve(t, server);
  for (const { exec } of [entry, exit])
    for (const parameter of ['lan0/rp_filter', 'all/src_valid_mark'])
      await exec('sh', '-c', `echo 1 > /proc/sys/net/ipv4/conf/${parameter}`);
  // As firewalld does with IPv6, but for neighbour discovery.
  for (const { exec } of [entry, exit])
    await exec(
      'nft',
      `add table inet firewalld; add chain inet firewalld pre { type filter hook prerouting priority filter + 10; }
       add rule inet firewalld pre icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
       add rule inet firewalld pre fib saddr . mark . iif oif missing drop`,
    );
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  for (const from of [client, entry])
    for (const address of [SERVER.v4, SERVER.v6]) t.match(await ping(from, address), { received: 3 });
});

for (const filter of ['1', '2'])
  t.test(`IPv4 comes through where every device has rp_filter ${filter}`, async (t) => {
    const lab = await makeReconcilerLab(t);
    const { client, entry, exit, server } = lab.spaces;
    await serve(t, server);
    for (const { exec } of [entry, exit])
      await exec('sh', '-c', `echo ${filter} > /proc/sys/net/ipv4/conf/all/rp_filter`);
    // As hosts have one: a loose filter wants some way back.
    await exit.exec('ip', 'route', 'add', 'default', 'via', '10.71.2.1');
    await lab.connect();
    t.ok(await comesThrough(client, SERVER.v4));
    for (const from of [client, entry]) t.match(await ping(from, SERVER.v4), { received: 3 });
  });

t.test('what the entry itself sends elsewhere, as Kubernetes has it, is left to it', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, server } = lab.spaces;
  await serve(t, server);
  const [service, pod] = ['10.71.3.10', EXIT.v4];
  await entry.exec(
    'nft',
    `add table ip kube; add chain ip kube post { type nat hook postrouting priority srcnat; }
     add rule ip kube post ip daddr ${pod} icmp type echo-request masquerade
     ${['prerouting', 'output']
       .map(
         (hook) => `add chain ip kube ${hook} { type nat hook ${hook} priority -100; }
           add rule ip kube ${hook} ip daddr ${service} dnat to ${pod}`,
       )
       .join('\n')}`,
  );
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  for (const from of [client, entry]) t.match(await ping(from, service), { received: 3 });
  t.match((await lab.hosts.exit.stats()).peers[0], { refused: { source: 0 } });
});
