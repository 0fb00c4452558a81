/** The tunnel with eight peers on several threads, and a different number of threads at each end. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { threadsOf } from '../../../ops/bench/cpu-quota.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { routesOf } from '../../unit/projections/route-tables.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { configOf, INSIDE, makeLab, PORT } from './lab.ts';
import { comesThrough } from './traffic.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const tool = await compileTool('udptool');
const { hosts, spaces, address } = await makeLab(t, { threads: { a: 4, b: 2 }, rekeyAfterMs: 1_000 });
const server = spawn('ip', [...spaces.b.prefix, tool, 'serve', '7700']);
t.teardown(() => server.kill());
await once(server.stderr, 'data');
await comesThrough(spaces.a, INSIDE.b.v4);

const PAYLOAD = 1_000;
/** 128 flows for 0.4 s. `late` counts packets that arrived behind a later one of their flow. */
const flood = async (
  perSecond: number,
  to: string = INSIDE.b.v4,
): Promise<{ received: number; late: number }> =>
  JSON.parse(await spaces.a.exec(tool, ...['flood', to, 7700, PAYLOAD, 0.4, perSecond, 128].map(String)));

const limit = (serviceId: string, bitsPerSecond: number) =>
  hosts.a.call({
    verb: 'configure',
    config: {
      peers: configOf('a', '10.9.0.2').peers.map((peer) => ({
        ...peer,
        limits: [{ serviceId, bitsPerSecond }],
      })),
    },
  });

/** Bytes that each thread has read or written. */
const bytesOf = (side: 'a' | 'b', name: RegExp, field: 'rchar' | 'wchar'): number[] =>
  threadsOf(hosts[side].child.pid ?? 0, name).map((id) =>
    Number(new RegExp(`${field}: (\\d+)`).exec(readFileSync(`/proc/${id}/task/${id}/io`, 'utf8'))?.[1]),
  );

t.test('both ends count the same', async (t) => {
  const { received } = await flood(2_000);
  const packets = await eventually('both ends count the same', async () => {
    const [sent, got] = [(await hosts.a.stats()).peers[0]?.sent, (await hosts.b.stats()).peers[0]?.received];
    return sent?.bytes === got?.bytes && sent?.packets === got?.packets && got?.packets;
  });
  t.ok(received > 0 && packets >= received, `${packets} counted, ${received} at the server`);
});

t.test('a limit holds for all flows together', async (t) => {
  await limit('svc_lab', 8 * PAYLOAD * 1_000);
  const begun = performance.now();
  const { received, late } = await flood(20_000);
  const allowed = performance.now() - begun;
  t.ok(received > 0 && received < allowed, `${received} packets, at most one a millisecond`);
  t.equal(late, 0);
});

t.test('a deleted device is replaced, and its descriptors are closed', async (t) => {
  const descriptors = () => readdirSync(`/proc/${hosts.a.child.pid}/fd`).length;
  const before = descriptors();
  await spaces.a.exec('ip', 'link', 'delete', 'arctun0');
  await hosts.a.call({ verb: 'configure', config: configOf('a', '10.9.0.2') });
  await address('a');
  t.ok(await comesThrough(spaces.a, INSIDE.b.v4));
  t.ok(await eventually('the descriptors are closed', async () => descriptors() <= before));
});

t.test(
  'each peer keeps to one thread, and its packets keep their order, while its keys change',
  async (t) => {
    const PEERS = [1, 2, 3, 4, 5, 6, 7];
    const inside = (peer: number, side: 'a' | 'b'): string => `10.77.${peer}.${side === 'a' ? 1 : 2}`;
    const secrets = PEERS.map(() => randomBytes(32).toString('hex'));
    for (const side of ['a', 'b'] as const) {
      const host = side === 'a' ? '10.9.0.2' : '10.9.0.1';
      const nothing = { fallback: null, classes: [] };
      const further = PEERS.map((peer) => {
        const carried = { fallback: null, classes: routesOf('svc_lab', [`${inside(peer, 'b')}/32`]) };
        return {
          peerId: `peer_${peer}`,
          device: `arctun${peer}`,
          endpoint: { host, port: PORT },
          policy: side === 'a' ? { entries: carried, exits: nothing } : { entries: nothing, exits: carried },
        };
      });
      for (const [at, { peerId }] of further.entries())
        await hosts[side].call({
          verb: 'session',
          peerId,
          secret: secrets[at] ?? '',
          side: side === 'a' ? 'initiator' : 'responder',
        });
      // A limit on any service turns overtaking off, which depends on time.
      const limits = [{ serviceId: 'svc_other', bitsPerSecond: 1_000 }];
      const peers = [...configOf(side, host).peers, ...further].map((peer) => ({ ...peer, limits }));
      await hosts[side].call({ verb: 'configure', config: { peers } });
      for (const peer of PEERS)
        await spaces[side].exec('ip', 'address', 'add', `${inside(peer, side)}/24`, 'dev', `arctun${peer}`);
    }
    const ends = [
      () => bytesOf('a', /^arctic-tun-out/, 'rchar'),
      () => bytesOf('b', /^arctic-tun-in/, 'wchar'),
    ];
    const peersByThread = ends.map((read) => read().map(() => 0));
    for (const peer of [0, ...PEERS]) {
      await comesThrough(spaces.a, inside(peer, 'b'));
      const before = ends.map((read) => read());
      t.match(await flood(5_000, inside(peer, 'b')), { late: 0 });
      for (const [end, read] of ends.entries())
        peersByThread[end] = read().map(
          (bytes, at) => (peersByThread[end]?.[at] ?? 0) + Number(bytes - (before[end]?.[at] ?? 0) > PAYLOAD),
        );
    }
    t.strictSame(peersByThread, [
      [2, 2, 2, 2],
      [4, 4],
    ]);
    for (const { refused } of (await hosts.b.stats()).peers)
      t.match(refused, { replayed: 0, forged: 0, undelivered: 0 });
  },
);
