import t from 'tap';
import { createTicker } from '../../../../src/engines/iptun/ticker.ts';
import { createVirtualClock } from '../tproxy/virtual-clock.ts';

function start(restMs: number) {
  const clock = createVirtualClock();
  const at: number[] = [];
  const ticker = createTicker(clock, () => {
    at.push(clock.monotonic());
    return clock.monotonic() + restMs;
  });
  ticker.hurry();
  return { clock, at, ticker };
}

t.test('an engine ticks as often as it has work, between ten times a second and once in 10 s', async (t) => {
  for (const [restMs, ticks] of [
    [-Infinity, 99],
    [500, 20],
    [Infinity, 1],
  ] as const) {
    const { clock, at } = start(restMs);
    clock.advance(10_000);
    t.equal(at.length, ticks, `with work after ${restMs} ms`);
  }
});

t.test('news ends a rest at the next step, and a flood of it adds no ticks', async (t) => {
  const { clock, at, ticker } = start(Infinity);
  clock.advance(450);
  ticker.hurry();
  clock.advance(100);
  t.same(at, [101, 502]);
  for (let ms = 0; ms < 1_000; ms += 1) {
    ticker.hurry();
    clock.advance(1);
  }
  t.equal(at.length, 12);
  ticker.stop();
  t.equal(clock.pending(), 0);
});
