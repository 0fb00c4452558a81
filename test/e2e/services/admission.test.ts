/** A captured connection opens, or fails to, as it would directly. */

import { once } from 'node:events';
import { isIP } from 'node:net';
import t from 'tap';
import { dial, outcome } from '../../kernel/tcp-ends.ts';
import { findingsOf } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

t.setTimeout(240_000);
const { lab, member, members } = await createCluster();
t.teardown(() => lab.destroy());
const { ask, path, route, serve, sh } = siteOf(lab, member(0), member(1));
const FAMILIES = [
  { server: '10.91.3.2', exit: '10.91.3.1', unrouted: '10.91.9.9' },
  { server: 'fd91:3::2', exit: 'fd91:3::1', unrouted: 'fd91:9::9' },
] as const;
const [V4] = FAMILIES;

await sh(
  'server',
  `sysctl -qw net.ipv4.icmp_ratelimit=0 net.ipv6.icmp.ratelimit=0
   nft 'table inet host { chain in { type filter hook input priority 0; tcp dport 82 drop;
     tcp dport 83 reject with icmpx host-unreachable; tcp dport 84 reject with icmpx admin-prohibited; }; }'`,
);
await serve('server', 80);
const failures = (): Promise<string[]> =>
  Promise.all(
    ['client', 'entry'].flatMap((host) =>
      FAMILIES.flatMap(({ server, unrouted }) => [
        ...[81, 83, 84].map((port) => ask(server, port, host)),
        ask(unrouted, 80, host),
        ask(server, 82, host, 1_200),
      ]),
    ),
  );
const directly = await failures();
const service = await route(['10.91.3.0/24', 'fd91:3::/64', '10.91.9.0/24', 'fd91:9::/64']);
for (const { server, exit } of FAMILIES)
  await eventually('it is carried', async () => (await ask(server, 80)) === exit);

t.test("clients and the entry's own programs get the errors that they get directly", async (t) => {
  t.same([...new Set(directly)].sort(), [
    'EACCES',
    'ECONNREFUSED',
    'EHOSTUNREACH',
    'ENETUNREACH',
    'no answer',
  ]);
  t.same(await failures(), directly);
});

t.test('a first contact is dialed once, alone or in a burst', async (t) => {
  for (const [port, count] of [
    [90, 1],
    [91, 40],
  ] as const) {
    let accepted = 0;
    await serve('server', port, (socket) => socket.end(`${++accepted}`));
    const answers = await Promise.all(Array.from({ length: count }, () => ask(V4.server, port)));
    t.same([new Set(answers.filter(Number)).size, accepted], [count, count]);
  }
  const refused = await Promise.all(Array.from({ length: 40 }, () => ask(V4.server, 81)));
  t.same([...new Set(refused)], ['ECONNREFUSED']);
});

t.test('a server that resets at once has accepted all the same', async (t) => {
  await serve('server', 92, (socket) => socket.resetAndDestroy());
  t.equal(await ask(V4.server, 92), 'ECONNRESET');
});

t.test('a known destination is accepted at once, until its first failure', async (t) => {
  const stop = await serve('server', 93);
  t.equal(await ask(V4.server, 93), V4.exit);
  stop();
  t.same([await ask(V4.server, 93), await ask(V4.server, 93)], ['ECONNRESET', 'ECONNREFUSED']);
  await serve('server', 93);
  t.equal(await ask(V4.server, 93), V4.exit, 'it is back');
  await sh('server', 'nft add rule inet host in tcp dport 93 drop');
  const hanging = dial(path('client'), V4.server, 93);
  await once(hanging, 'connect');
  await eventually(
    'silence is a failure too',
    async () => (await ask(V4.server, 93, 'client', 400)) === 'no answer',
    8_000,
  );
  hanging.destroy();
});

t.test('SYN cookies work, and so does the port of the listener', async (t) => {
  await serve('server', 61_001);
  for (const cookies of [2, 1]) {
    await sh('entry', `sysctl -qw net.ipv4.tcp_syncookies=${cookies}`);
    for (const { server, exit } of FAMILIES)
      for (const host of ['client', 'entry'])
        t.same(
          [await ask(server, 80, host), await ask(server, 61_001, host)],
          [exit, exit],
          `tcp_syncookies=${cookies}, ${host} to ${server}`,
        );
  }
});

t.test('only a privileged source port becomes a privileged one, and never a reserved one', async (t) => {
  await sh('exit', 'sysctl -qw net.ipv4.ip_local_reserved_ports=22,600-1000,1002-1023');
  await serve('server', 2_049, (socket) => socket.end(`${socket.remotePort}`));
  for (const { server } of FAMILIES) {
    t.equal(await outcome(dial(path('client'), server, 2_049, { sourcePort: 800 })), '1001');
    t.ok(Number(await outcome(dial(path('client'), server, 2_049, { sourcePort: 1_024 }))) >= 1_024);
  }
});

t.test("the exit's own ports are as open as its firewall says", async (t) => {
  await sh(
    'exit',
    `nft 'table inet host { chain in { type filter hook input priority 0; iif lo accept; tcp dport 71 drop;
       iifname wan0 tcp dport 72 reject with tcp reset; tcp dport 73 ip ttl 1 drop; }; }'`,
  );
  for (const port of [70, 71, 72, 73]) await serve('exit', port);
  for (const { exit } of FAMILIES)
    t.same(await Promise.all([ask(exit, 70), ask(exit, 71, 'client', 500), ask(exit, 72)]), [
      exit,
      'no answer',
      'ECONNREFUSED',
    ]);
  t.equal(await ask(V4.exit, 73), 'EHOSTUNREACH', 'a rule that cannot be evaluated closes the port');
  await callerOf(member(0))('POST', `${service}/routes`, {
    routes: [{ priority: 100, dest_cidr: `${V4.exit}/32` }],
  });
  await applied(members);
  const [undecided] = await findingsOf(operator({ lab, member }, 1), 'host-firewall-undecided');
  for (const value of ['rule 4', 'inet host', 'TCP 73']) t.match(undecided?.text, value);
  t.equal(await ask(V4.exit, 73), 'EHOSTUNREACH', 'also on a route for exactly that address');
  await t.resolves(member(1).agent.process.prints(/level=warn.*\b73\b/), 'the log names the port');
});

t.test('the same holds over KCP', async (t) => {
  const call = callerOf(member(0));
  await call('PUT', service, { transport_type: 'kcp' });
  await eventually(
    'KCP carries',
    async () => JSON.parse(await call('GET', service)).carried_by?.transport === 'kcp',
  );
  await serve('server', 94);
  t.same(
    [await ask(V4.server, 94), await ask(V4.server, 81), await ask(V4.exit, 72)],
    [V4.exit, 'ECONNREFUSED', 'ECONNREFUSED'],
  );
});

t.test('ICMP errors reach a transparent dial, and do not count as dropped', async (t) => {
  await callerOf(member(0))('PUT', service, {
    transport_type: 'tcp',
    requires_interface: true,
    fully_transparent: true,
  });
  for (const { server, exit } of FAMILIES)
    await eventually('the server sees the client', async () => {
      const seen = await ask(server, 80);
      return isIP(seen) !== 0 && seen !== exit;
    });
  t.same(await Promise.all(FAMILIES.flatMap(({ server }) => [ask(server, 83), ask(server, 84)])), [
    'EHOSTUNREACH',
    'EHOSTUNREACH',
    'EHOSTUNREACH',
    'EACCES',
  ]);
  t.equal(await ask('10.91.3.99', 80), 'EHOSTUNREACH', "the exit's own error for an absent host");
  for (const family of ['ipv4', 'ipv6'])
    t.notMatch(await sh('exit', `nft list map inet arctic_iptun unfinished_${family}`), /icmp\S* \. \d/);
});
