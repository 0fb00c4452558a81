import t from 'tap';
import { firstSeed } from '../../seeds.ts';
import { runStorm } from './resume-storm.ts';

const seed = firstSeed(1);

t.setTimeout(400_000);
await t.test('over TCP, with four threads', { timeout: 180_000 }, (t) => {
  process.env['RELAY_THREADS'] = '4';
  return runStorm(t, 'tcp', seed);
});
await t.test('over KCP, with one thread', { timeout: 180_000 }, (t) => {
  process.env['RELAY_THREADS'] = '1';
  return runStorm(t, 'kcp', seed + 1);
});
