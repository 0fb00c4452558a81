/** The tunnel on the kernels and paths that real hosts have. */
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { joinByVeth, mayMakeNamespaces, type Netns } from '../netns.ts';
import { configOf, INSIDE, makeLab } from './lab.ts';
import { ping, serve, tcpTransfer } from './traffic.ts';
import { sendUdp, sendUdpTogether } from './wire.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const LIMIT_MS = 60_000;
const DISCARD = 9;
const lab = await makeLab(t);
const { a, b } = lab.spaces;

const sh = (netns: Netns, script: string) => netns.exec('sh', '-ec', script);
async function peerOf(side: 'a' | 'b') {
  const [peer] = (await lab.hosts[side].stats()).peers;
  if (peer === undefined) throw new Error(`${side} has no peer`);
  return peer;
}
const framesIn = async () => Number(await b.exec('cat', '/sys/class/net/arctun0/statistics/rx_packets'));
const reachAt = (address: string) => lab.hosts.a.call({ verb: 'configure', config: configOf('a', address) });

async function drop(t: Test, netns: Netns, match: string): Promise<void> {
  await netns.exec(
    'nft',
    `table inet path { chain in { type filter hook input priority 0; iifname wire0 ${match} drop; }; }`,
  );
  t.teardown(() => netns.exec('nft', 'delete table inet path'));
}

/** Waits until a datagram of this size, sent from now on, comes out of the tunnel at `to`. */
async function reaches(to: 'a' | 'b', size = 100): Promise<boolean> {
  return eventually(
    `${size} bytes reach ${to}`,
    async () => {
      const before = (await peerOf(to)).received.bytes;
      await sendUdp(to === 'a' ? b : a, INSIDE[to].v4, DISCARD, [Buffer.alloc(size)]);
      await sleep(100);
      return (await peerOf(to)).received.bytes >= before + size;
    },
    LIMIT_MS,
  );
}

/** Sends 40 datagrams at once and waits for all. Answers how many frames b's device received meanwhile. */
async function burst(): Promise<number> {
  const [frames, { received }] = [await framesIn(), await peerOf('b')];
  sendUdpTogether(a, INSIDE.b.v4, DISCARD, Array(40).fill(Buffer.alloc(1_000)));
  await eventually(
    'the burst',
    async () => (await peerOf('b')).received.bytes >= received.bytes + 40 * 1_028,
  );
  return (await framesIn()) - frames;
}

// No "port unreachable" comes back, so each direction is tested alone.
for (const netns of [a, b])
  await netns.exec(
    'nft',
    `table inet sink { chain in { type filter hook input priority 0; udp dport ${DISCARD} drop; }; }`,
  );

t.test('a burst of UDP arrives whether or not the kernel takes it as one frame', async (t) => {
  await reaches('b');
  await burst();
  t.equal((await peerOf('b')).refused.undelivered, 0);
  await lab.hosts.b.call({ verb: 'denyUdpFrames' });
  await b.exec('ip', 'link', 'delete', 'arctun0');
  await lab.hosts.b.call({ verb: 'configure', config: configOf('b', '10.9.0.1') });
  await lab.address('b');
  await reaches('b');
  t.ok((await burst()) >= 40, 'as before Linux 6.2: one write for each datagram');
});

t.test('a device without checksum offload suspends segmentation, and does not end it', async (t) => {
  await a.exec('ethtool', '-K', 'wire0', 'tx', 'off');
  await burst();
  t.equal((await peerOf('a')).dropped.socket, 0);
  await a.exec('ethtool', '-K', 'wire0', 'tx', 'on');
  await a.exec(
    'nft',
    'table inet runs { chain out { type filter hook output priority 0; oifname wire0 meta length > 2000 counter; }; }',
  );
  const segmented = async () => {
    await sleep(500);
    await burst();
    return /packets [1-9]/.test(await a.exec('nft', 'list table inet runs'));
  };
  t.ok(await eventually('datagrams leave together again', segmented, LIMIT_MS));
});

for (const [first, second, options] of [
  ['fd09::2', 'fd09::3', '/64 nodad preferred_lft 0'],
  ['10.9.0.2', '10.9.0.3', '/24'],
] as const)
  t.test(`a host that is reached at its second address ${second}`, async (t) => {
    await sh(b, `ip address add ${second}${options} dev wire0`);
    await t.test('answers from there', async (t) => {
      await drop(t, a, 'meta l4proto udp ip saddr != 10.9.0.3 drop; meta l4proto udp ip6 saddr fd09::2');
      await reachAt(second);
      await reaches('b');
      t.ok(await reaches('a'));
      t.match((await peerOf('a')).endpoint, second);
    });
    await sh(b, `ip address delete ${second}${options.slice(0, 3)} dev wire0`);
    const moved = async () => (await reaches('a')) && (await peerOf('a')).endpoint?.includes(first);
    t.ok(await eventually('the first address', moved), 'and from the first when the second is gone');
  });

t.test('the tunnel returns to the first line when the backup line vanishes', async (t) => {
  await reachAt('10.9.0.2');
  await joinByVeth(
    { netns: a, name: 'backup0', addresses: ['10.8.0.1/24'] },
    { netns: b, name: 'backup0', addresses: ['10.8.0.2/24'] },
  );
  await sh(a, 'ip route add 10.9.0.2/32 via 10.8.0.2');
  await sh(b, 'ip route add 10.9.0.1/32 via 10.8.0.1');
  await sh(a, 'ip address delete 10.9.0.1/24 dev wire0');
  await eventually(
    'b has moved',
    async () => (await reaches('b')) && (await peerOf('b')).endpoint === '10.8.0.1:51840',
  );
  await sh(b, 'ip address delete 10.9.0.2/24 dev wire0');
  await eventually(
    'a has moved',
    async () => (await reaches('a')) && (await peerOf('a')).endpoint === '10.8.0.2:51840',
  );
  await sh(a, 'ip address add 10.9.0.1/24 dev wire0');
  await sh(b, 'ip address add 10.9.0.2/24 dev wire0');
  await sh(a, 'ip link delete backup0');
  const returned = async () => (await reaches('b')) && (await peerOf('a')).endpoint === '10.9.0.2:51840';
  t.ok(await eventually('the first line', returned), 'with traffic in one direction only');
  t.ok(await reaches('a'));
});

t.test('a narrow hop that sends no ICMP is found by probes', async (t) => {
  await drop(t, b, 'meta length > 1400');
  // A veth passes several datagrams as one packet, which no real line does.
  await a.exec('ethtool', '-K', 'wire0', 'tx', 'off');
  t.ok(await reaches('b', 1_400), 'a long datagram arrives in fragments');
  t.equal((await peerOf('a')).mtu, 1_336);
  t.equal((await peerOf('b')).refused.malformed, 0);
});

t.test('a tunnel with more threads than peers carries both directions', async (t) => {
  const { spaces } = await makeLab(t, { threads: { a: 3, b: 1 } });
  await serve(t, spaces.b);
  t.match(await tcpTransfer(spaces.a, INSIDE.b.v6, 2), { same: true });
  t.match(await ping(spaces.b, INSIDE.a.v4, { size: 4_000 }), { received: 3, bad: 0 });
});
