/** The capture and its counts beside programs that set marks and route by them. */
import t from 'tap';
import { createClearReader } from '../../../src/outcomes/clear.ts';
import { clearMap } from '../../../src/rules/capture/clear-counts.ts';
import { TABLE } from '../../../src/rules/capture/table.ts';
import { MARK } from '../../../src/rules/state.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { desiredOf, firewallOf, makeLab, serviceId } from './lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root, to make network namespaces');

const ROUTES = [1, 2, 3].map((service) => ({ service, source: null, dest: `172.16.${service}.0/24` }));

t.test('no bit of a service number meets the routing rule of another program', async (t) => {
  const lab = await makeLab(t);
  const { pass } = firewallOf(lab);
  const sh = (script: string) => lab.router.exec('sh', '-ec', script);
  await lab.startEngine();
  await sh(`ip route add local default dev lo table 100; ip rule add priority 1000 fwmark 1/1 lookup 100
    ip rule add priority 1001 fwmark 2/2 blackhole; ip rule add priority 3000 fwmark 0x41f00000/0xfff00000 lookup main`);
  await pass(desiredOf(ROUTES));
  t.strictSame(await pass(), []);
  for (const n of [1, 2, 3]) t.match(await lab.ask(lab.client, '10.1.0.2', `172.16.${n}.9`), `service ${n}`);
  t.match(await sh('ip route get 10.1.0.2 mark 1'), /^local /, 'their own marks still meet the rule');
  t.match(
    await sh('ip rule'),
    /\n999:.* fwmark 0x41000000\/0xff000000 goto 3000\n/,
    "a rule that names Arctic's mark holds",
  );
  await sh('ip rule delete priority 1000; ip rule delete priority 1001');
  await pass();
  t.notMatch(await sh('ip rule'), /goto 3000/);
});

t.test("an exit's dials pass such a rule too, although the exit captures nothing", async (t) => {
  const lab = await makeLab(t);
  const sh = (script: string) => lab.router.exec('sh', '-ec', script);
  await sh('ip rule add priority 1000 fwmark 0x2000/0x2000 blackhole');
  await firewallOf(lab).pass(desiredOf([]));
  t.match(await sh(`ip route get 10.2.0.2 mark ${MARK.dial}`), /^10\.2\.0\.2 .*dev /);
  t.match(
    await sh('ip route get 10.2.0.2 mark 0x2000 2>&1 || true'),
    /Invalid argument/,
    'their marks meet it',
  );
});

t.test('a bypassed connection keeps the marks of another program', async (t) => {
  const lab = await makeLab(t);
  await lab.startEngine();
  await lab.router.exec(
    'nft',
    `table inet uplinks {
      chain choose { type filter hook prerouting priority mangle; meta mark set 0x200; }
      chain need { type filter hook forward priority 0; meta mark != 0x200 drop; ct mark != 0 drop; }
    }`,
  );
  const desired = desiredOf(ROUTES);
  const services = desired.services.map((one, at) => (at === 0 ? { ...one, rests: true as const } : one));
  await firewallOf(lab).pass({ ...desired, services });
  t.equal(await lab.ask(lab.client, '10.1.0.2', '172.16.1.9'), 'direct');
  t.match(await lab.ask(lab.client, '10.1.0.2', '172.16.2.9'), /^service 2/);
});

t.test('the counts agree with the packets that reach the far site', async (t) => {
  const lab = await makeLab(t);
  const firewall = desiredOf(ROUTES);
  await firewallOf(lab).pass(firewall);
  const witness = [1, 2, 3, 4].map((n) => `ip daddr 172.16.${n}.0/24 counter drop;`).join(' ');
  await lab.server.exec(
    'nft',
    `table ip line { chain in { type filter hook prerouting priority 0; ${witness} }; }`,
  );
  t.equal(await lab.ask(lab.client, '10.1.0.2', '10.2.0.2'), 'direct', 'the neighbours are resolved');
  const send = (to: string, count: number) =>
    lab.client.exec(
      'python3',
      '-Sc',
      `import socket\nfor n in range(${count}): socket.socket(type=2).sendto(b'x', ('${to}', 5060))`,
    );
  await Promise.all([send('172.16.1.7', 11), send('172.16.3.7', 200), send('172.16.4.7', 5)]);

  const read = createClearReader();
  const desired = { firewall, iptun: { peers: [] }, tproxy: { entries: [], exits: [], routes: new Map() } };
  const grown = async () => read(await lab.kernel.nft.tallies(TABLE, clearMap('ipv4')), desired);
  const counted = [...(await grown())].sort((a, b) => a.count - b.count);
  const arrived = [...(await lab.server.exec('nft', 'list table ip line')).matchAll(/packets (\d+)/g)];
  t.strictSame(
    arrived.map(([, packets]) => Number(packets)),
    [11, 0, 200, 5],
  );
  t.strictSame(
    counted.map(({ service_id, outcome, count }) => [service_id, outcome, count]),
    [
      [serviceId(1), 'unencrypted', 11],
      [serviceId(3), 'unencrypted', 200],
    ],
  );
  t.strictSame(counted[0]?.packet, { protocol: 17, source: '0a010002', destination: 'ac100107', port: 5060 });
  t.strictSame(await grown(), [], 'a packet counts once');
  t.match(await lab.router.exec('nft', 'list ruleset'), 'clear_ipv4', 'nft can list the counts');
});

t.test('a host whose own address lies in a route is not the far site', async (t) => {
  const lab = await makeLab(t);
  const firewall = desiredOf([{ service: 1, source: null, dest: '10.2.0.0/24' }]);
  await firewallOf(lab).pass(firewall);
  const read = createClearReader();
  const desired = { firewall, iptun: { peers: [] }, tproxy: { entries: [], exits: [], routes: new Map() } };
  async function outcomesOf(host: typeof lab.router, source: string) {
    const send = `import socket; s = socket.socket(type=2); s.bind(('${source}', 0)); s.sendto(b'x', ('10.1.0.2', 9))`;
    await host.exec('python3', '-Sc', send);
    const counted = read(await lab.kernel.nft.tallies(TABLE, clearMap('ipv4')), desired);
    return [...counted].map(({ outcome }) => outcome);
  }
  t.strictSame(await outcomesOf(lab.router, '10.2.0.1'), []);
  t.strictSame(await outcomesOf(lab.server, '10.2.0.2'), ['far_side']);
});
