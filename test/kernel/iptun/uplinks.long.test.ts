/** Bulk flows over two emulated lines. The witness is the kernel's count of each line. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import t, { type Test } from 'tap';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { INSIDE } from './lab.ts';
import { type EmulatedLine, makeUplinkLab } from './uplinks-lab.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

const LIMIT_MS = 90_000;
const tool = await compileTool('udptool');
const NEAR = { mbit: 12, delayMs: 10, queueMs: 200 };

/** Six flows offer 36 Mbit/s until the test ends. */
async function flood(t: Test, lines: readonly [EmulatedLine, EmulatedLine]) {
  const lab = await makeUplinkLab(t, { lines, threads: 2 });
  await lab.declare('b');
  await lab.declare('a');
  const server = spawn('ip', [...lab.spaces.b.prefix, tool, 'serve', '7700']);
  t.teardown(() => server.kill());
  await once(server.stderr, 'data');
  for (const uplink of [1, 2] as const)
    await eventually('a path', async () => (await lab.path('b', uplink))?.phase === 'up', LIMIT_MS);
  const words = ['flood', INSIDE.b.v4, '7700', '1222', '600', '3600', '6'];
  const client = spawn('ip', [...lab.spaces.a.prefix, tool, ...words]);
  t.teardown(() => client.kill());
  const bytes = () => Promise.all([lab.bytesOn('a', 1), lab.bytesOn('a', 2)]);
  /** The second line's part of the next three megabytes. */
  async function part(): Promise<number> {
    const before = await bytes();
    const [first, second] = await eventually(
      'traffic',
      async () => {
        const after = await bytes();
        const sent = [after[0] - before[0], after[1] - before[1]] as const;
        return sent[0] + sent[1] > 3e6 && sent;
      },
      LIMIT_MS,
    );
    return second / (first + second);
  }
  return { ...lab, part };
}

t.test('flows spread over a near and a far line, and leave one that dies', async (t) => {
  const { cut, part, peer } = await flood(t, [NEAR, { mbit: 12, delayMs: 300, queueMs: 400 }]);
  t.ok(await eventually('both lines carry', async () => Math.abs((await part()) - 0.5) < 0.2, LIMIT_MS));
  t.match(
    await peer('b'),
    { refused: { replayed: 0, forged: 0 } },
    'no datagram of the far line is too late',
  );
  await cut(1);
  t.ok(await eventually('the second line carries all', async () => (await part()) > 0.99, LIMIT_MS));
});

t.test('a throttled line holds no flow, although it is nearer', async (t) => {
  const { part } = await flood(t, [NEAR, { mbit: 0.5, delayMs: 3, queueMs: 2_000 }]);
  t.ok(await eventually('it carries only probes', async () => (await part()) < 0.005, LIMIT_MS));
});
