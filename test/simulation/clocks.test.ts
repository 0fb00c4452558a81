/** A late message is no wrong clock, and a wrong clock is found by both hosts. The witness is the simulator's own skew. */
import t from 'tap';
import { GOSSIP_PATH } from '../../src/gossip/messages.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import { type Node, World } from './world.ts';

function pair(seed: number) {
  const world = new World(seed);
  const [a, b] = world.cluster(2, { rests: true }) as [Node, Node];
  world.time.advance(5_000);
  const skews = () => [
    a.running.observed(b.peerId).clock_skew_ms,
    b.running.observed(a.peerId).clock_skew_ms,
  ];
  const reports = () => [a, b].map((one) => one.local('clock.skew_detected').length);
  return { world, a, b, skews, reports };
}

t.test('requests that a dead line delivers a minute late change nothing', async (t) => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const { world, a, b, skews, reports } = pair(seed);
    let isDead = true;
    let [late, worst, holds] = [0, 0, 0];
    // TCP repeats each request after the same pauses, so all of them arrive equally late.
    world.tap = ({ path, body }, from, to) => {
      if (!isDead || path !== GOSSIP_PATH) return body;
      world.time.after(70_000, () => {
        const request = { method: 'POST', path, headers: {}, body, remoteAddress: from.address };
        if (atOnce(to.running.handling(request)).status === 200) late += 1;
        worst = Math.max(worst, ...skews().map((ms) => Math.abs(ms ?? 0)));
        holds += [a, b].filter((one) => one.running.holdReason() !== undefined).length;
      });
      return new Uint8Array();
    };
    world.time.advance(55_000);
    isDead = false;
    world.time.advance(120_000);
    t.ok(late > 0, `seed ${seed}: ${late} late requests were accepted`);
    t.strictSame([worst, holds, reports()], [0, 0, [0, 0]]);
  }
});

t.test('a slow round trip is no skew', async (t) => {
  const { world, skews } = pair(1);
  world.path = { loss: 0, minDelay: 1, maxDelay: 1_900 };
  for (let step = 0; step < 20; step += 1) {
    world.time.advance(5_000);
    t.strictSame(skews(), [0, 0]);
  }
});

t.test('a clock that steps is found by both hosts, also at rest and if one cannot dial', async (t) => {
  for (const undialable of ['', '0>1', '1>0'])
    for (const stepped of [0, 1])
      for (const step of [90_000, -600_000, -8_000]) {
        const { world, a, b, skews, reports } = pair(2);
        world.undialable.add(undialable);
        world.time.advance(600_000);
        const host = stepped === 0 ? a : b;
        const reads = (ms: number) => () =>
          skews().every((seen, at) => Math.abs((seen ?? Infinity) - (at === stepped ? -ms : ms)) < 100);
        const name = `host ${stepped} by ${step} ms, undialable: ${undialable}`;
        const limit = undialable === '' ? 60_000 : 240_000;
        host.skew = step;
        t.ok(world.until(reads(step), limit), name);
        t.notOk(
          world.until(() => !reads(step)(), 120_000),
          `${name}: the figure stays`,
        );
        const isLarge = Math.abs(step) > 60_000;
        t.strictSame(reports(), isLarge ? [1, 1] : [0, 0], name);
        const ahead = step > 0 === (stepped === 0) ? a : b;
        t.equal(/its clock is/.test(ahead.running.holdReason() ?? ''), isLarge, name);
        host.skew = 0;
        t.ok(world.until(reads(0), limit), `${name}: set again`);
      }
});
