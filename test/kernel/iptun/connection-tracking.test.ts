/** The tunnel beside what others have conntrack do, or not do. */
import t from 'tap';
import { joinByVeth, mayMakeNamespaces } from '../netns.ts';
import { CLIENT, desiredOf, makeReconcilerLab, SERVER } from './reconciler-lab.ts';
import { comesThrough, ECHO_PORT, ping, serve, udpEchoes } from './traffic.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

t.test('a server that conntrack does not track answers whoever asks it directly', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { entry, server } = lab.spaces;
  await serve(t, entry);
  // A way between the two that does not pass the exit, for questions from within the network of the route.
  await joinByVeth(
    { netns: entry, name: 'wan1', addresses: ['10.71.9.1/24'] },
    { netns: server, name: 'wan1', addresses: ['10.71.9.2/24'] },
  );
  await server.exec('ip', 'route', 'add', '10.71.9.1/32', 'dev', 'wan1', 'src', SERVER.v4);
  await entry.exec('ip', 'route', 'add', '10.71.3.0/24', 'via', '10.71.9.2', 'dev', 'wan1');
  await entry.exec(
    'nft',
    `add table ip raw; add chain ip raw pre { type filter hook prerouting priority raw; }
     add chain ip raw out { type filter hook output priority raw; }
     add rule ip raw pre udp dport ${ECHO_PORT} notrack; add rule ip raw out udp sport ${ECHO_PORT} notrack`,
  );
  await lab.connect();
  t.ok(await comesThrough(entry, SERVER.v4));
  t.match(await udpEchoes(server, '10.71.9.1', 20, 1_000), { received: 20 });
});

t.test('what others masquerade on its way out goes into the tunnel as who it is', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, server } = lab.spaces;
  await serve(t, server);
  // As Docker does for its containers, and a gateway for its network.
  await entry.exec(
    'nft',
    `add table inet nat; add chain inet nat post { type nat hook postrouting priority srcnat; }
     add rule inet nat post oifname != "lan0" masquerade`,
  );
  await lab.connect();
  t.ok(await comesThrough(client, SERVER.v4));
  await lab.spaces.exit.exec(
    'nft',
    `add table inet see; add chain inet see pre { type filter hook prerouting priority raw; }
     add rule inet see pre iifname "arctun*" icmp type echo-request ip saddr != ${CLIENT.v4} counter
     add rule inet see pre iifname "arctun*" icmpv6 type echo-request ip6 saddr != ${CLIENT.v6} counter`,
  );
  for (const address of [SERVER.v4, SERVER.v6]) t.match(await ping(client, address), { received: 3 });
  const seen = await lab.spaces.exit.exec('nft', 'list', 'table', 'inet', 'see');
  t.strictSame(
    [...seen.matchAll(/packets (\d+)/g)].map(([, packets]) => packets),
    ['0', '0'],
  );
  t.match(await ping(entry, SERVER.v4), { received: 3 }, 'and so does what this host sends');
});

/** The lab's service, for the clients' network alone. */
const fromClients = (side: 'entry' | 'exit') => desiredOf(side, 0, [['10.71.1.0/24', '10.71.3.0/24']]);

t.test('a flow under way on a gateway follows its route into the tunnel, and out of it', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, server } = lab.spaces;
  await serve(t, server);
  await joinByVeth(
    { netns: entry, name: 'wan1', addresses: ['10.71.9.1/24'] },
    { netns: server, name: 'wan1', addresses: ['10.71.9.2/24'] },
  );
  await server.exec('ip', 'route', 'add', '10.71.9.1/32', 'dev', 'wan1', 'src', SERVER.v4);
  await entry.exec('ip', 'route', 'add', '10.71.3.0/24', 'via', '10.71.9.2', 'dev', 'wan1');
  await entry.exec('sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward');
  // Fixed, as with an address of one's own; masquerade looks at the device itself.
  await entry.exec(
    'nft',
    `add table ip nat; add chain ip nat post { type nat hook postrouting priority srcnat; }
     add rule ip nat post oifname wan1 snat to 10.71.9.1`,
  );
  const CALLER = 4_000;
  const call = async () => (await udpEchoes(client, SERVER.v4, 20, 1_000, CALLER)).received;
  t.equal(await call(), 20, 'directly');

  await lab.reconcile('entry', fromClients('entry'));
  await lab.reconcile('exit', fromClients('exit'));
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));
  t.equal(await call(), 20, 'into the tunnel, whose other end lets in nobody but the clients');
  t.match((await lab.hosts.exit.stats()).peers[0], { refused: { source: 0 } });

  const { iptun, firewall, tproxy } = fromClients('entry');
  const passed = { peers: iptun.peers.map((peer) => ({ ...peer, rests: true as const })) };
  t.ok((await lab.reconcile('entry', { iptun: passed, tproxy, firewall })).length > 0);
  await lab.spaces.exit.exec('ip', 'link', 'set', 'wan0', 'down');
  t.equal(await call(), 20, 'directly while the peer is out of reach');
  t.match(await udpEchoes(entry, SERVER.v4, 20, 1_000), { received: 20 }, 'what this host sends, too');
  await lab.spaces.exit.exec('ip', 'link', 'set', 'wan0', 'up');
  await lab.reconcile('entry', fromClients('entry'));
  t.ok(await comesThrough(client, SERVER.v4));
  t.equal(await call(), 20, 'into the tunnel again');

  await lab.reconcile('entry', { iptun, tproxy, firewall: { ...firewall, classes: [] } });
  t.equal(await call(), 20, 'and directly again');
});

t.test('beside its router the entry sends what looks like an answer directly, and no more', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry } = lab.spaces;
  await lab.connect();
  await entry.exec(
    'nft',
    `table inet see { counter direct {}; chain out { type filter hook postrouting priority 0;
       oifname != "arctun*" udp dport 40000-40999 counter name direct; }; }`,
  );
  let port = 40_000;
  /** Of three datagrams in one flow of each family. */
  async function sentDirectly(from: number): Promise<number> {
    port += 1;
    await client.exec(
      'python3',
      '-Sc',
      `import socket
for family, to in (2, '${SERVER.v4}'), (10, '${SERVER.v6}'):
    s = socket.socket(family, 2); s.bind(('', ${from}))
    for _ in range(3): s.sendto(b'x', (to, ${port}))
    s.close()`,
    );
    return Number(/packets (\d+)/.exec(await entry.exec('nft', 'reset counter inet see direct'))?.[1]);
  }
  for (const address of [SERVER.v4, SERVER.v6]) await comesThrough(client, address);
  t.equal(await sentDirectly(161), 0, 'a gateway sees the questions');

  await entry.exec('ip', 'route', 'add', '10.71.3.0/24', 'via', '10.71.1.9');
  await entry.exec('ip', 'route', 'add', 'fd71:3::/64', 'via', 'fd71:1::9');
  t.equal(await sentDirectly(161), 6);
  t.equal(await sentDirectly(7_000), 2);
  t.equal(await sentDirectly(16_384), 0);

  const desired = desiredOf('entry');
  const services = desired.firewall.services.map((one) => ({ ...one, on_failure: 'reject' as const }));
  await lab.reconcile('entry', { ...desired, firewall: { ...desired.firewall, services } });
  t.equal(await sentDirectly(161), 0, 'reject allows no guess');
});
