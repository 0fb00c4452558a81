import t from 'tap';
import { ARCTIC_PROTOCOL } from '../../../src/kernel/rt/schema.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { CLIENT, desiredOf, ENTRY, makeReconcilerLab, NOTHING_DESIRED, SERVER } from './reconciler-lab.ts';
import { comesThrough, ping, serve, udpEchoes } from './traffic.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

t.test('what a route claims goes through the tunnel and leaves as the exit', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, exit, server } = lab.spaces;
  await serve(t, server);
  t.match(await ping(client, SERVER.v4, { count: 1 }), { received: 0 }, 'there is no other way');

  t.ok((await lab.reconcile('entry')).includes('table inet arctic_iptun'));
  await lab.reconcile('exit');
  for (const side of ['entry', 'exit'] as const)
    t.strictSame(await lab.reconcile(side), [], `${side} is settled after one pass`);
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));

  // Over IPv6 nobody cuts packets on the way: each sender loses one and is told what fits.
  for (const from of [client, entry]) await ping(from, SERVER.v6, { size: 4000, count: 1 });
  for (const address of [SERVER.v4, SERVER.v6]) {
    const sizes = [0, 56, 1300, 4000];
    t.match(
      await ping(client, address, { sizes, count: 4 }),
      { received: 4, bad: 0 },
      `client to ${address}`,
    );
    t.match(await ping(entry, address, { sizes, count: 4 }), { received: 4, bad: 0 }, `entry to ${address}`);
    const echoes = await udpEchoes(client, address, 1_000);
    t.equal(echoes.bad, 0);
    t.ok(echoes.received >= 980, `${echoes.received} of 1000 echoes`);
  }
  t.match(
    await ping(client, SERVER.v4, { size: 1450, dontFragment: true, count: 3 }),
    { received: 0, refused: /EMSGSIZE/ },
    'the client is told what size fits',
  );
  t.match(await ping(client, ENTRY.v4), { received: 3 }, 'the host itself is not captured');
  t.match(await ping(entry, CLIENT.v4), { received: 3 });

  const stats = (await lab.hosts.entry.stats()).peers[0];
  t.match(stats, { refused: { source: 0, undelivered: 0 }, dropped: { limit: 0 } });
  t.match(await lab.hosts.entry.call({ verb: 'serviceStatus', service: 'svc_lab' }), {
    state: 'applied',
    reason: /^handshake \d+ s ago, 10\.71\.2\.2:51840, \d+ B out, \d+ B in, \d+ lost$/,
  });
  t.match(await entry.exec('nft', 'list', 'table', 'inet', 'arctic_iptun'), /masquerade/);
  t.match(await exit.exec('ip', 'rule'), /95:.*fwmark 0x41201234\/0xffe03fff lookup/);
});

t.test('what others change is put back, and what is no longer wanted goes', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry } = lab.spaces;
  await serve(t, lab.spaces.server);
  await lab.reconcile('entry');
  await lab.reconcile('exit');
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await ping(client, SERVER.v4), { received: 3 });

  await entry.exec('nft', 'delete', 'chain', 'inet', 'arctic_iptun', 'postrouting');
  t.ok((await lab.reconcile('entry')).some((item) => /chain postrouting/.test(item)));
  await entry.exec('ip', 'rule', 'del', 'priority', '95');
  t.ok((await lab.reconcile('entry')).some((item) => /ip rule 95 ipv4/.test(item)));
  const mark = String(0x41202bcd);
  const proto = String(ARCTIC_PROTOCOL);
  await entry.exec('ip', 'route', 'add', SERVER.v4, 'dev', 'lo', 'table', mark, 'proto', proto);
  t.ok((await lab.reconcile('entry')).includes('route 0.0.0.0/0 table 0x41202bcd'));
  t.notMatch(await entry.exec('ip', 'route', 'show', 'table', mark), /dev lo/);
  await entry.exec('nft', 'flush', 'map', 'inet', 'arctic_iptun', 'm4_d24');
  t.ok((await lab.reconcile('entry')).some((item) => /^route 1 of svc_lab: any -> /.test(item)));
  await entry.exec('ip', 'link', 'del', 'arctun2bcd');
  t.ok((await lab.reconcile('entry')).includes('device arctun2bcd'));
  await entry.exec('ip', 'link', 'set', 'arctun2bcd', 'down');
  t.ok((await lab.reconcile('entry')).includes('device arctun2bcd'));
  for (const [change, item] of [
    ['address flush dev arctun2bcd', 'address 192.0.0.8/32 of arctun2bcd'],
    ['link set arctun2bcd mtu 9000', 'MTU of arctun2bcd'],
    ['link set arctun2bcd alias other', 'alias of arctun2bcd'],
    ['link set arctun2bcd down; ip link set arctun2bcd name other up', 'device arctun2bcd'],
  ] as const) {
    await entry.exec('sh', '-c', `ip ${change}`);
    t.ok((await lab.reconcile('entry')).includes(item), change);
    t.strictSame(await lab.reconcile('entry'), []);
  }
  t.match(await ping(client, SERVER.v4), { received: 3 });

  t.not((await lab.reconcile('entry', NOTHING_DESIRED)).length, 0);
  t.strictSame(await lab.reconcile('entry', NOTHING_DESIRED), []);
  t.notMatch(await entry.exec('nft', 'list', 'tables'), /arctic_iptun/);
  t.notMatch(await entry.exec('ip', 'rule'), /0x412/);
  t.notMatch(await entry.exec('ip', '-br', 'link'), /arctun/);

  // The keys were kept meanwhile: nothing is sent twice under one counter.
  await lab.reconcile('entry');
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await ping(client, SERVER.v4), { received: 3 }, 'a service that comes back is carried again');
  t.equal((await lab.hosts.exit.stats()).peers[0]?.refused.replayed, 0);

  await lab.hosts.entry.call({ verb: 'cleanup', scope: 'all' });
  t.notMatch(await entry.exec('nft', 'list', 'tables'), /arctic_iptun/);
  const forwarding = async () => (await entry.exec('cat', '/proc/sys/net/ipv4/ip_forward')).trim();
  t.equal(await forwarding(), '0', 'forwarding is as before');
  await lab.reconcile('entry');
  await entry.exec('ip', 'link', 'add', 'docker0', 'type', 'bridge');
  await lab.hosts.entry.call({ verb: 'cleanup', scope: 'all' });
  t.equal(await forwarding(), '1', 'but for containers that came meanwhile');
});

t.test('a device that cannot be made stops only its own peer', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry, server } = lab.spaces;
  const problems = () => lab.hosts.entry.call({ verb: 'problems' });
  const filter = () => entry.exec('cat', '/proc/sys/net/ipv4/conf/arctun0001/rp_filter');
  const withBroken = (routes?: string[]) => {
    const desired = desiredOf('entry', 0, routes);
    const services = [{ service_id: 'svc_broken', bandwidth_limit_mbps: 0 }];
    const peers = [{ peer_id: 'peer_broken', mark: 0x4120_0001, services }, ...desired.iptun.peers];
    return { ...desired, iptun: { peers } } as typeof desired;
  };
  await serve(t, server);
  await entry.exec('ip', 'link', 'add', 'arctun0001', 'type', 'veth', 'peer', 'name', 'foreign');
  await entry.exec('sh', '-c', 'echo 1 > /proc/sys/net/ipv4/conf/arctun0001/rp_filter');
  await lab.reconcile('entry', withBroken(['10.71.9.0/24']));
  await lab.reconcile('exit');
  await lab.agree();
  await lab.reconcile('entry', withBroken());
  t.ok(await comesThrough(client, SERVER.v4), 'a later route of the other peer works');
  t.match(await problems(), {
    length: 1,
    0: { service_id: 'svc_broken', reason: /tunnel to peer_broken \(TUNSETIFF arctun0001: EINVAL\)/ },
  });
  t.strictSame(await lab.reconcile('entry', withBroken()), ['device arctun0001'], 'each pass tries again');
  t.equal(Number(await filter()), 1, "the other program's interface is untouched");

  await entry.exec('ip', 'link', 'del', 'arctun0001');
  await lab.reconcile('entry', withBroken());
  t.strictSame(await problems(), []);
  t.strictSame(await lab.reconcile('entry', withBroken()), []);
  t.match(await entry.exec('ip', 'route', 'show', 'table', String(0x4120_0001)), /default dev arctun0001/);
});

t.test('a dead agent leaves a table that leads nowhere, and a new one takes it over', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry } = lab.spaces;
  await lab.reconcile('entry');
  await lab.reconcile('exit');
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await ping(client, SERVER.v4), { received: 3 });
  await lab.restart('entry');
  t.match(await entry.exec('nft', 'list', 'tables'), /arctic_iptun/, 'the table is still there');
  t.notMatch(await entry.exec('ip', '-br', 'link'), /arctun/, 'the device is not');
  t.match(
    await ping(entry, '10.71.2.2', { count: 1 }),
    { received: 1 },
    'what is marked goes by the main table',
  );
  await lab.reconcile('entry');
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));
  t.match(await ping(client, SERVER.v4), { received: 3 });
  t.match(await ping(client, SERVER.v6), { received: 3 });
});

t.test('an owned table outlasts what others flush, and goes with the agent', async (t) => {
  const lab = await makeReconcilerLab(t);
  const { client, entry } = lab.spaces;
  await lab.reconcile('entry', desiredOf('entry'), true);
  await lab.reconcile('exit');
  await lab.agree();
  t.ok(await comesThrough(client, SERVER.v4));
  await entry.exec('nft', 'flush', 'ruleset');
  t.match(await ping(client, SERVER.v4), { received: 3 }, 'a foreign flush passes it by');
  await lab.reconcile('entry', desiredOf('entry', 5));
  t.strictSame(await lab.reconcile('entry', desiredOf('entry', 5)), [], 'it stays as it is desired');
  await lab.restart('entry');
  t.notMatch(await entry.exec('nft', 'list', 'tables'), /arctic_iptun/);
});

t.test(
  'the tunnel comes up where IPv6 is off, and carries it where only new devices are without',
  async (t) => {
    const lab = await makeReconcilerLab(t);
    const { client, entry, exit, server } = lab.spaces;
    const setIpv6 = (which: string, off: 0 | 1) =>
      entry.exec('sh', '-c', `echo ${off} > /proc/sys/net/ipv6/conf/${which}/disable_ipv6`);
    await serve(t, server);
    await setIpv6('lo', 1);
    await setIpv6('default', 1);
    await lab.reconcile('entry');
    t.strictSame(await lab.reconcile('entry'), []);
    await lab.reconcile('exit');
    await lab.agree();
    t.ok(await comesThrough(client, SERVER.v4));
    t.match(await ping(client, SERVER.v4), { received: 3 });
    t.notMatch(await entry.exec('ip', '-6', 'rule'), /arctun|0x412/);

    await setIpv6('lo', 0);
    t.not((await lab.reconcile('entry')).length, 0);
    t.strictSame(await lab.reconcile('entry'), []);
    t.match(await ping(client, SERVER.v6), { received: 3 });
    t.match(await exit.exec('ip', '-6', 'rule'), /0x412/);
  },
);
