import t from 'tap';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { mayMakeNamespaces } from '../netns.ts';
import { checkFullLine, startTraffic } from './queues.ts';

if (!mayMakeNamespaces()) t.bailout('these tests need root to make network namespaces');

t.setTimeout(300_000);

t.test('a call passes a bulk flow under a bandwidth limit', async (t) => {
  // The limit's queue holds 36,000 bytes, which take 576 ms.
  const { call, dropped, flood } = await startTraffic(t, { limitBitsPerSecond: 500_000 });
  flood(10);
  await eventually('the queue is full', async () => (await dropped()).limit > 100);
  const overtakes = async () => {
    const { sent, received, p50_us } = await call();
    return received === sent && p50_us < 150_000;
  };
  t.ok(await eventually('a call overtakes the queue', overtakes, 60_000));
});

t.test('bulk traffic queues in the tunnel instead of the line', { timeout: 200_000 }, checkFullLine);

t.test('a local path is neither probed nor held back', async (t) => {
  const { dropped, peer, send } = await startTraffic(t, {});
  const answers = async () => (await peer('b'))?.sent.datagrams ?? 0;
  // A busy machine can delay the first samples. Probes beside a whole second of traffic would be 60.
  const isLeftAlone = async () => {
    const before = await answers();
    await send(50, 1);
    return (await answers()) - before < 15;
  };
  t.ok(await eventually('a bulk flow causes no probes', isLeftAlone, 60_000));
  const before = await dropped();
  await send(50, 0.3);
  t.equal((await dropped()).line, before.line);
});
