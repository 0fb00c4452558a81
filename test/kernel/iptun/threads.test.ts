/** The tunnel with several threads, and a different number at each end. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { threadsOf } from '../../../ops/bench/cpu-quota.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { configOf, INSIDE, makeLab } from './lab.ts';
import { comesThrough } from './traffic.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const tool = await compileTool('udptool');
const { hosts, spaces, address } = await makeLab(t, { threads: { a: 4, b: 3 } });
const server = spawn('ip', [...spaces.b.prefix, tool, 'serve', '7700']);
t.teardown(() => server.kill());
await once(server.stderr, 'data');
await comesThrough(spaces.a, INSIDE.b.v4);

const PAYLOAD = 1_000;
/** 128 flows for 0.4 s. `late` counts packets that arrived behind a later one of their flow. */
const flood = async (perSecond: number): Promise<{ received: number; late: number }> =>
  JSON.parse(
    await spaces.a.exec(tool, ...['flood', INSIDE.b.v4, 7700, PAYLOAD, 0.4, perSecond, 128].map(String)),
  );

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
const readByEgress = () => bytesOf('a', /^arctic-tun-out/, 'rchar');

t.test('the counters of all threads add up', async (t) => {
  const { received } = await flood(2_000);
  const packets = await eventually('both ends count the same', async () => {
    const [sent, got] = [(await hosts.a.stats()).peers[0]?.sent, (await hosts.b.stats()).peers[0]?.received];
    return sent?.bytes === got?.bytes && sent?.packets === got?.packets && got?.packets;
  });
  t.ok(received > 0 && packets >= received, `${packets} counted, ${received} at the server`);
});

t.test('an answer does not move a flow to another thread', async (t) => {
  for (let flow = 0; flow < 6; flow += 1) {
    const before = readByEgress();
    await spaces.a.exec(tool, 'echo', INSIDE.b.v4, '7700', String(PAYLOAD), '0.02');
    t.ok(readByEgress().filter((bytes, thread) => bytes - (before[thread] ?? 0) > PAYLOAD).length <= 1);
  }
});

t.test('flows spread over all threads and keep their order', async (t) => {
  // A limit on any service turns overtaking off, which depends on time.
  await limit('svc_other', 1_000);
  const before = readByEgress();
  let late = 0;
  await eventually('every delivery thread has written', async () => {
    late += (await flood(100_000)).late;
    return bytesOf('b', /^arctic-tun-in[1-9]/, 'wchar').filter((bytes) => bytes > 100 * PAYLOAD).length === 3;
  });
  t.equal(late, 0);
  t.equal(readByEgress().filter((bytes, thread) => bytes - (before[thread] ?? 0) > PAYLOAD).length, 4);
  t.match((await hosts.b.stats()).peers[0]?.refused, { replayed: 0, forged: 0, undelivered: 0 });
});

t.test('one limit holds for all threads together', async (t) => {
  await limit('svc_lab', 8 * PAYLOAD * 1_000);
  const begun = performance.now();
  const { received, late } = await flood(20_000);
  const allowed = performance.now() - begun;
  t.ok(received > 0 && received < allowed, `${received} packets, at most one a millisecond`);
  t.equal(late, 0);
});

t.test('a deleted device is replaced, and its queues are closed', async (t) => {
  const descriptors = () => readdirSync(`/proc/${hosts.a.child.pid}/fd`).length;
  const before = descriptors();
  await spaces.a.exec('ip', 'link', 'delete', 'arctun0');
  await hosts.a.call({ verb: 'configure', config: configOf('a', '10.9.0.2') });
  await address('a');
  t.ok(await comesThrough(spaces.a, INSIDE.b.v4));
  t.ok(await eventually('the descriptors are closed', async () => descriptors() <= before));
});
