/** The guard beside firewalls that use packet marks. */
import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import t, { type Test } from 'tap';
import { loadAddon } from '../../../src/native/addon.ts';
import { openDialer, openListener } from '../../../src/native/transparent.ts';
import { MARK } from '../../../src/rules/state.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { desiredOf, firewallOf, makeLab } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

/** Service 1 has `reject`, service 2 `direct`. `chains` are those of the router's own firewall. */
async function guardedLab(t: Test, chains: string) {
  const lab = await makeLab(t);
  await lab.router.exec('nft', `table inet host {\n${chains}\n}`);
  const { pass, reconciler } = firewallOf(lab);
  const routes = [
    { service: 1, source: null, dest: '172.16.0.0/16' },
    { service: 2, source: null, dest: '172.17.0.0/16' },
    { service: 2, source: '192.168.0.0/16', dest: '172.16.5.0/24' },
  ];
  await pass(desiredOf(routes, {}, [1]));
  return { lab, stopCapturing: () => reconciler.cleanup('shutdown') };
}

t.test('a mark restored from conntrack lets no data of a captured connection out', async (t) => {
  const { lab, stopCapturing } = await guardedLab(
    t,
    `chain restore { type filter hook prerouting priority mangle; meta mark set ct mark; }
     chain line { type filter hook postrouting priority 500; ip daddr 172.16.9.9 counter; }`,
  );
  await lab.startEngine();
  const fd = openDialer(loadAddon(), { sourceAddress: '10.1.0.2', netnsPath: lab.client.path });
  const client = new Socket({ fd, allowHalfOpen: true, ...{ manualStart: true } });
  await once(client.connect(8080, '172.16.9.9').resume(), 'end');
  await stopCapturing();
  const writing = setInterval(() => client.write('secret'), 10);
  await once(client, 'error');
  clearInterval(writing);
  t.match(await lab.router.exec('nft', 'list chain inet host line'), 'packets 0 ');
});

t.test('the guard stops UDP, whatever its mark', async (t) => {
  const { lab } = await guardedLab(
    t,
    'chain note { type route hook output priority 0; udp dport 2 meta mark set 0x40000; }',
  );
  const send = (to: string) => lab.router.exec('bash', '-c', `echo secret > /dev/udp/${to}`);
  await t.resolves(send('172.17.9.9/1'));
  for (const port of [1, 2]) await t.rejects(send(`172.16.9.9/${port}`), /not permitted/);
});

t.test("the guard leaves another program's mark on traffic that goes directly", async (t) => {
  const { lab, stopCapturing } = await guardedLab(
    t,
    `chain note { type filter hook forward priority 0; meta mark set 0x40000; }
     chain need { type filter hook postrouting priority 100; tcp dport 8080 meta mark != 0x40000 drop; }`,
  );
  await stopCapturing();
  const ask = (address: string) => lab.ask(lab.client, '192.168.3.4', address);
  t.equal(await ask('172.17.9.9'), 'direct');
  t.equal(await ask('172.16.5.9'), 'direct', 'a narrower route keeps its precedence');
  t.equal(await ask('172.16.9.9'), 'ECONNREFUSED');
  t.match(await lab.router.exec('nft', 'list ruleset'), 'arctic_guard', 'nft can list the rules');
});

t.test("a server on the exit does not inherit the agent's mark from a transparent dial", async (t) => {
  const lab = await makeLab(t);
  // As just after a start: the engine dials already, and only the guard is loaded.
  const { pass } = firewallOf(lab);
  const exit = { ...desiredOf([]), guarded_exit: true as const };
  await pass({ ...exit, guard_only: true });
  await lab.kernel.sysctl.write('net.ipv4.tcp_fwmark_accept', '1');
  const netnsPath = lab.router.path;
  const listener = openListener(loadAddon(), { address: '10.2.0.1', port: 7001, netnsPath });
  const server = createServer().listen({ fd: listener });
  const fd = openDialer(loadAddon(), {
    sourceAddress: '10.1.0.2',
    transparent: true,
    mark: MARK.own,
    netnsPath,
  });
  const dial = new Socket({ fd, ...{ manualStart: true } }).connect(7001, '10.2.0.1');
  t.teardown(() => {
    dial.destroy();
    server.close();
  });
  await Promise.all([once(dial, 'connect'), pass({ ...exit, transparent_exit: true })]);
  const accepted = await lab.router.exec('ss', '-Htne', 'sport = 7001');
  t.match(accepted, '10.1.0.2');
  t.notMatch(accepted, `fwmark:0x${MARK.own.toString(16)}`, 'the guard would let its answers pass');
});

t.test('a captured packet within the LAN passes only while the host has that LAN', async (t) => {
  const lab = await makeLab(t);
  const lans = [
    { cidr: '10.1.0.0/24', via: '10.1.0.1', client: '10.1.0.2', far: '10.1.0.128', dest: '10.1.0.128/25' },
    { cidr: 'fd01::/64', via: 'fd01::1', client: 'fd01::2', far: 'fd01::100', dest: 'fd01::100/120' },
  ];
  await lab.startEngine();
  await firewallOf(lab).pass({
    ...desiredOf(
      lans.map(({ dest }) => ({ service: 1, source: null, dest })),
      {},
      [1],
    ),
    inner_networks: lans.map(({ cidr }) => ({ cidr: cidr as Cidr, outer: ['wan0'], routed: [] })),
  });
  for (const { cidr, via, client, far, dest } of lans) {
    await lab.client.exec('ip', 'route', 'add', dest, 'via', via);
    t.match(await lab.ask(lab.client, client, far), 'service 1');
    await lab.router.exec('ip', 'route', 'del', cidr);
  }
  const count = (name: string, priority: number) =>
    `chain ${name} { type filter hook prerouting priority ${priority}; tcp flags == syn counter; };`;
  await lab.router.exec(
    'nft',
    `table inet host { ${count('before', -500)} ${count('behind', 2 ** 31 - 1)} }`,
  );
  await Promise.all(lans.map(({ client, far }) => lab.ask(lab.client, client, far)));
  t.notMatch(await lab.router.exec('nft', 'list chain inet host before'), 'packets 0 ');
  t.match(await lab.router.exec('nft', 'list chain inet host behind'), 'packets 0 ');
});

t.test('an ICMP error for a lost LAN does not quote its packet on the uplink', async (t) => {
  const lab = await makeLab(t);
  const lans = ['10.1.0.0/24', 'fd01::/64'];
  await firewallOf(lab).pass({
    ...desiredOf([]),
    guarded_exit: true,
    inner_networks: lans.map((cidr) => ({ cidr: cidr as Cidr, outer: ['wan0'], routed: [] })),
  });
  const errors = 'icmp type destination-unreachable counter; icmpv6 type destination-unreachable counter;';
  for (const [host, hook] of [
    [lab.router, 'output'],
    [lab.server, 'prerouting'],
  ] as const)
    await host.exec(
      'nft',
      `table inet host { chain errors { type filter hook ${hook} priority -500; ${errors} }; }`,
    );
  for (const cidr of lans) await lab.router.exec('ip', 'route', 'del', cidr);
  for (const [own, far] of [
    ['10.2.0.1', '10.2.0.2'],
    ['fd02::1', 'fd02::2'],
  ]) {
    // The router has no route back, so the client could not resolve its address.
    const mac = (await lab.router.exec('cat', '/sys/class/net/lan0/address')).trim();
    const gateway = own.includes(':') ? 'fd01::1' : '10.1.0.1';
    await lab.client.exec('ip', 'neighbour', 'replace', gateway, 'lladdr', mac, 'dev', 'uplink');
    await lab.client.exec('bash', '-c', `echo secret > /dev/udp/${own}/9`);
    // The kernel sends the error before it opens this connection.
    t.equal(await lab.ask(lab.router, own, far), 'direct');
  }
  const counts = async (host: typeof lab.router) =>
    (await host.exec('nft', 'list chain inet host errors')).match(/(?<=packets )\d+/g);
  t.same(await counts(lab.router), ['1', '1'], 'the router makes the errors');
  t.same(await counts(lab.server), ['0', '0'], 'none leaves');
});
