/** An exit that has never seen a client of a declared network. The lab's client is its LAN, and the lab's server lies behind its uplink. */
import t from 'tap';
import { GUARD_TABLE } from '../../../src/rules/guard/table.ts';
import { MARK, timedSet } from '../../../src/rules/state.ts';
import { desiredOf, firewallOf, makeLab } from './lab.ts';

const lab = await makeLab(t);
const { client: lan, router: exit, server: outside } = lab;
const { pass, state } = firewallOf(lab);
// As after the removal of the entry.
state.exitsIpv6 = false;
const guard = (guarded_networks, more = {}) =>
  pass({ ...desiredOf([]), guarded_exit: true, guarded_networks, ...more });
const PLAIN = {
  clients: ['172.16.0.0/16', 'fd77::/32'],
  servers: [{ cidr: '10.1.0.0/24' }, { cidr: 'fd01::/64' }],
};
await lab.serve(lan, 'in the LAN');
await lab.serve(exit, 'the exit');

let port = 20_000;
/** Whether a datagram of a new flow reaches the host `at`. */
async function arrives(
  from,
  source: string,
  dest: string,
  { sourcePort = 7_000, at = outside, mark = 0 } = {},
) {
  port += 1;
  await at.exec(
    'nft',
    `table inet seen${port} { chain c { type filter hook prerouting priority -500; udp dport ${port} counter; }; }`,
  );
  const script = `import socket, sys
family = socket.AF_INET6 if ':' in '${source}' else socket.AF_INET
s = socket.socket(family, 2); s.setsockopt(0, 19, 1); s.setsockopt(1, 36, ${mark}); s.bind(('${source}', ${sourcePort}))
try: s.sendto(b'x', ('${dest}', ${port}))
except PermissionError: pass`;
  await from.exec('python3', '-Sc', script);
  // The answer to a connection shows that the kernel has dealt with the datagram.
  await lab.ask(lan, ...(dest.includes(':') ? ['fd01::2', 'fd02::2'] : ['10.1.0.2', '10.2.0.2']));
  return !(await at.exec('nft', `list table inet seen${port}`)).includes('packets 0 ');
}
const listed = async () =>
  (await lab.kernel.nft.timedKeys(GUARD_TABLE, timedSet('clients', 'ipv4', ['ipv4_addr']))).map(
    ({ key }) => key,
  );

await t.test('no reply leaves, and other traffic does', async (t) => {
  await guard(PLAIN);
  t.equal(await arrives(lan, '10.1.0.2', '172.16.0.9'), false);
  t.equal(await arrives(lan, 'fd01::2', 'fd77::9'), false);
  t.equal(await arrives(lan, '10.1.0.2', '172.17.0.9'), true, 'to another network');
  t.equal(await arrives(lan, '192.168.0.2', '172.16.0.9'), true, 'from another network');
  t.equal(await arrives(exit, '10.1.0.1', '172.16.0.9'), true, "the host's own datagram");
  t.equal(await lab.ask(lan, '10.1.0.2', '172.16.0.9'), 'direct', 'a connection that the LAN opens');
  t.equal(await lab.ask(outside, '172.16.0.9', '10.1.0.2'), 'in the LAN', 'a direct connection');
  t.equal(await lab.ask(outside, '172.16.0.9', '10.1.0.1'), 'the exit', 'and one to the host');
});

await t.test('a narrowed route guards only its own traffic', async (t) => {
  const voice = {
    cidr: '192.168.0.0/16',
    protocol: 'udp',
    ports: '5060,10000-20000',
    except_cidrs: ['192.168.9.0/24'],
  };
  await guard({
    ...PLAIN,
    servers: [voice, { cidr: '10.1.0.0/24', protocol: 'tcp', ports: null, except_cidrs: [] }],
  });
  for (const [source, sourcePort, isAnswer] of [
    ['192.168.0.2', 5_060, true],
    ['192.168.0.2', 20_000, true],
    ['192.168.0.2', 7_000, false],
    ['192.168.9.2', 5_060, false],
    ['10.1.0.2', 5_060, false],
  ] as const)
    t.equal(await arrives(lan, source, '172.16.0.9', { sourcePort }), !isAnswer, `${source} ${sourcePort}`);
  await t.resolves(exit.exec('nft', 'list ruleset'));
});

await t.test('a flow that another exit has decrypted gets no reply by the uplink', async (t) => {
  const asks = () => arrives(lan, '172.16.0.9', '10.1.0.1', { at: exit });
  const isTracked = async () => (await exit.exec('conntrack', '-L')).includes(`dport=${port} `);
  await guard(PLAIN);
  t.same([await asks(), await isTracked()], [true, true]);
  await guard({ ...PLAIN, has_other_exits: true });
  t.same([await asks(), await isTracked()], [true, false]);
  await exit.exec('ip', 'route', 'add', '172.16.0.9', 'via', '10.1.0.2');
  t.same([await asks(), await isTracked()], [true, true], 'with a route to that exit');
  await exit.exec('ip', 'route', 'del', '172.16.0.9');
});

await t.test('the list has only the clients that the declared networks do not guard', async (t) => {
  await guard(PLAIN);
  for (const [client, server] of [
    ['172.16.0.1', '10.1.0.2'],
    ['172.16.0.2', '10.1.0.1'],
    ['172.16.0.3', '192.168.0.2'],
    ['172.17.0.4', '10.1.0.2'],
  ]) {
    const dial = `import socket; s = socket.socket(); s.setsockopt(0, 19, 1); s.setsockopt(1, 36, ${MARK.dial}); s.setblocking(False); s.bind(('${client}', 0)); s.connect_ex(('${server}', 9))`;
    await exit.exec('python3', '-Sc', dial);
  }
  t.same((await listed()).sort(), ['ac100002', 'ac100003', 'ac110004']);
});

await t.test('a client that an older guard has in part stays known', async (t) => {
  await guard(PLAIN);
  t.equal(await arrives(lan, '10.1.0.2', '172.18.0.9'), true);
  await exit.exec(
    'nft',
    'add element inet arctic_guard protocols_ipv4 { 172.18.0.9 . udp }; add chain inet arctic_guard own_servers { type filter hook input priority 0; }',
  );
  await pass();
  port -= 1;
  await outside.exec('nft', `delete table inet seen${port + 1}`);
  t.equal(await arrives(lan, '10.1.0.2', '172.18.0.9'), false, 'its running flow takes no shortcut');
});

await t.test('a route out of one inner network opens no other', async (t) => {
  const inner_networks = [
    { cidr: '172.20.0.0/24', outer: ['wan0'], routed: [] },
    { cidr: '172.16.0.0/12', outer: ['wan0'], routed: ['172.20.0.0/16'], behind: 'assumed' },
  ];
  await guard(PLAIN, { inner_networks });
  t.equal(await arrives(exit, '10.2.0.1', '172.20.1.9', { mark: MARK.dial }), true);
  t.equal(await arrives(exit, '10.2.0.1', '172.20.0.9', { mark: MARK.dial }), false);
  t.equal(await arrives(exit, '10.2.0.1', '172.20.0.9', { mark: MARK.own }), true, "the agent's own link");
});

await t.test('the refusal of a datagram from a lost address does not leave with its payload', async (t) => {
  const routes = ['172.20.0.0/16', 'fd77::/32'].map((dest) => ({ service: 1, source: null, dest }));
  await pass(desiredOf(routes, {}, [1]));
  await outside.exec(
    'nft',
    'table inet errors { chain c { type filter hook prerouting priority -500; icmp type destination-unreachable counter; icmpv6 type destination-unreachable counter; }; }',
  );
  t.equal(await arrives(exit, '198.51.100.7', '172.20.0.9'), false);
  t.equal(await arrives(exit, '2001:db8::7', 'fd77::9'), false);
  t.same((await outside.exec('nft', 'list table inet errors')).match(/packets \d+/g), [
    'packets 0',
    'packets 0',
  ]);
});
