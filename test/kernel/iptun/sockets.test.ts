/** Each path of the tunnel has its own socket, and a fresh source port when its translation in a NAT has gone stale. */
import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { joinByVeth, makeNetns, mayMakeNamespaces, type Netns } from '../netns.ts';
import { configOf, INSIDE, type Lab, makeLab, PORT, startHost } from './lab.ts';
import { makeUplinkLab } from './uplinks-lab.ts';
import { sendUdpTogether } from './wire.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const LIMIT_MS = 60_000;

/** The interface keeps its packets, as a modem without a radio link does. */
const stall = (netns: Netns, device: string) =>
  netns.exec(
    'sh',
    '-ec',
    `tc qdisc replace dev ${device} root handle 1: tbf rate 8bit burst 3000 limit 1
     tc qdisc add dev ${device} parent 1:1 pfifo limit 10240`,
  );
const filter = (netns: Netns, hook: string, rules: string) =>
  netns.exec(
    'nft',
    `add table inet test; delete table inet test
     table inet test { chain rules { type filter hook ${hook} priority 0; ${rules}\n }; }`,
  );
const comesThrough = (from: Netns): Promise<boolean> =>
  from.exec('ping', '-c1', '-W1', INSIDE.b.v4).then(
    () => true,
    () => false,
  );
const peerOf = async ({ hosts }: Lab, side: 'a' | 'b') => (await hosts[side].stats()).peers[0];

t.test('a full queue towards one peer does not stop the tunnel to another', async (t) => {
  const lab = await makeLab(t);
  const { a } = lab.spaces;
  const c = await makeNetns('c');
  await joinByVeth(
    { netns: a, name: 'wire1', addresses: ['10.9.1.1/24'] },
    { netns: c, name: 'wire1', addresses: ['10.9.1.2/24'] },
  );
  const third = await startHost(c);
  t.teardown(async () => {
    await third.kill();
    c.remove();
  });
  const secret = randomBytes(32).toString('hex');
  await lab.hosts.a.call({ verb: 'session', peerId: 'peer_c', secret, side: 'initiator' });
  await third.call({ verb: 'session', peerId: 'peer_a', secret, side: 'responder' });
  await third.call({ verb: 'configure', config: configOf('b', '10.9.1.1') });
  const toC = configOf('a', '10.9.1.2').peers.map((one) => ({ ...one, peerId: 'peer_c', device: 'arctun1' }));
  await lab.hosts.a.call({
    verb: 'configure',
    config: { peers: [...configOf('a', '10.9.0.2').peers, ...toC] },
  });
  await a.exec('sh', '-ec', 'ip route add 10.78.0.0/24 dev arctun1; ping -c1 10.9.1.2');
  await stall(a, 'wire1');
  const isFull = async () => {
    for (let burst = 0; burst < 20; burst += 1)
      sendUdpTogether(a, '10.78.0.2', 9, Array(40).fill(Buffer.alloc(1_300)));
    return ((await lab.hosts.a.stats()).peers[1]?.dropped.socket ?? 0) > 0;
  };
  await eventually('the socket towards c is full', isFull, LIMIT_MS);
  t.ok(await eventually('b answers', () => comesThrough(a)));
  t.match(await peerOf(lab, 'a'), { dropped: { socket: 0 } });
  t.equal((await peerOf(lab, 'b'))?.endpoint, `10.9.0.1:${PORT}`, "every socket has the tunnel's port");
});

t.test('a second agent cannot take the port, although the sockets share it', async (t) => {
  const lab = await makeLab(t);
  const second = await startHost(lab.spaces.a);
  t.teardown(() => second.kill());
  await t.rejects(second.call({ verb: 'configure', config: configOf('a', '10.9.0.2') }), /UDP port 51840/);
});

t.test('a failed path names the cause that this host has seen', async (t) => {
  const { cut, declare, path, spaces } = await makeUplinkLab(t);
  await declare('b');
  await declare('a');
  const shows = (phase: string, cause?: string) =>
    eventually(
      `${phase}, ${cause}`,
      async () => {
        // Traffic makes the probes frequent.
        await comesThrough(spaces.a);
        const report = await path('a', 2);
        return report?.phase === phase && report.cause === cause && report;
      },
      LIMIT_MS,
    );
  t.type((await shows('up')).heardAgo, 'number');
  await cut(2);
  t.ok(((await shows('down', 'silent')).failingFor ?? 0) >= 2_000);
  await filter(spaces.a, 'output', 'oifname wan2 drop');
  await shows('down', 'filtered');
  await filter(spaces.a, 'output', '');
  await stall(spaces.a, 'wan2');
  await shows('down', 'stalled');
  await spaces.a.exec('ip', 'route', 'replace', 'unreachable', 'default', 'table', '2');
  await shows('down', 'no_route');
  t.match(await path('a', 1), { phase: 'up', carries: true });
});

/** Host a is the entry. The other host knows no address of the one behind the NAT. */
async function behindNat(t: Test, side: 'a' | 'b') {
  const lab = await makeLab(t);
  const other = side === 'a' ? 'b' : 'a';
  await lab.hosts[other].call({ verb: 'configure', config: { peers: [] } });
  await lab.hosts[other].call({ verb: 'configure', config: configOf(other, undefined) });
  await lab.address(other);
  await lab.agree();
  await eventually('the tunnel works', () => comesThrough(lab.spaces.a), LIMIT_MS);
  const portSeen = async () => Number((await peerOf(lab, other))?.endpoint?.split(':')[1]);
  const carries = () => eventually('packets pass', () => comesThrough(lab.spaces.a), LIMIT_MS);
  return { lab, near: lab.spaces[side], far: lab.spaces[other], portSeen, carries };
}

for (const side of ['a', 'b'] as const)
  t.test(`the ${side === 'a' ? 'entry' : 'exit'} leaves a stale translation for a fresh port`, async (t) => {
    const { near, far, portSeen, carries } = await behindNat(t, side);
    await filter(near, 'input', `iifname wire0 ct state new udp dport != ${PORT} drop`);
    await filter(far, 'input', `iifname wire0 udp sport ${PORT} drop`);
    t.ok(await carries(), "behind a stateful firewall that opens only the tunnel's port");
    t.not(await portSeen(), PORT);
    await filter(far, 'input', `iifname wire0 udp sport != ${PORT} drop`);
    await carries();
    t.equal(await portSeen(), PORT, 'it returns when only that port passes');
  });

t.test('a stale translation that still lets datagrams out is left too', async (t) => {
  const { near, portSeen, carries } = await behindNat(t, 'a');
  await filter(near, 'input', `iifname wire0 udp dport ${PORT} drop`);
  await carries();
  // The path tries its own port once more at once, and the peer follows that probe until the next packet.
  t.ok(await eventually('the fresh port', async () => (await carries()) && (await portSeen()) !== PORT));
});

t.test('after an outage the tunnel has its own port, whether or not a fresh one passes', async (t) => {
  const { lab, near, portSeen, carries } = await behindNat(t, 'a');
  for (const rules of [`iifname wire0 udp dport != ${PORT} drop`, '']) {
    await filter(near, 'input', 'iifname wire0 meta l4proto udp drop');
    const hasTried = async () =>
      (await near.exec('cat', '/proc/net/udp6'))
        .split('\n')
        .some((line) => /^ *\d+: \w+:(?!CA80)/.test(line));
    await eventually(
      'the tunnel is suspect',
      async () => (await peerOf(lab, 'a'))?.phase === 'suspect',
      LIMIT_MS,
    );
    await eventually('a fresh port is tried', hasTried, LIMIT_MS);
    await filter(near, 'input', rules);
    await carries();
    t.ok(await eventually('its own port', async () => (await portSeen()) === PORT));
  }
});
