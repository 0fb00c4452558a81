/** The tunnel's own probes on seeded slow lines with a long buffer, under a virtual clock. The line counts what it is offered. */
import t from 'tap';
import type { Probe } from '../../src/engines/iptun/steering.ts';
import { seeds } from '../seeds.ts';
import { createSingle } from './tunnel/single.ts';
import { seededRandom } from './virtual-clock.ts';

const TICK_MS = 100;
const HEADERS = 28;
const BUFFER_MS = 5_000;

function slowLine(seed: number) {
  const { fraction } = seededRandom(seed);
  const [kbit, rtt] = [32 * 8 ** fraction(), 300 + 600 * fraction()];
  const end = createSingle();
  end.role = 'exit';
  let [now, busyUntil] = [0, 0];

  /** `queue`: another user keeps so much in the buffer, ms. `busy`: the tunnel carries a few packets. */
  function run(ms: number, { queue = 0, busy = false, mtu = 1_500 } = {}) {
    const seen = { bytes: 0, isDown: false };
    const answerAfter = ({ size }: Probe) => {
      seen.bytes += size + HEADERS;
      const leavesAt = Math.max(busyUntil, now + queue) + ((size + HEADERS) * 8) / kbit;
      if (leavesAt - now > BUFFER_MS) return undefined;
      busyUntil = leavesAt;
      return size + HEADERS > mtu ? undefined : leavesAt - now + rtt;
    };
    for (const until = now + ms; now < until; now += TICK_MS) {
      if (busy) end.count({ sentPackets: now, sentWireBytes: now / 2 });
      end.tick(now, answerAfter);
      seen.isDown ||= end.paths.phase === 'down';
    }
    return { ...seen, kbit: (seen.bytes * 8) / ms, mtu: end.paths.largest + HEADERS };
  }
  return { run, fraction };
}

function onEveryLine(
  name: string,
  holds: (line: ReturnType<typeof slowLine>) => Record<string, boolean>,
): void {
  t.test(name, async (t) => {
    const broken = seeds('1-40').flatMap((seed) =>
      Object.entries(holds(slowLine(seed))).flatMap(([promise, kept]) =>
        kept ? [] : `seed ${seed}: ${promise}`,
      ),
    );
    t.same(broken, []);
  });
}

onEveryLine('a new path costs a few probes, and an idle one next to nothing', ({ run }) => {
  const [first, idle, used] = [run(60_000), run(600_000), run(120_000, { busy: true })];
  return {
    [`the first minute costs ${first.bytes} bytes`]: first.bytes <= 5_000,
    [`idle: ${idle.kbit} kbit/s`]: idle.kbit <= 0.1,
    [`in use: ${used.kbit} kbit/s`]: used.kbit <= 2,
    'never down': !first.isDown && !idle.isDown && !used.isDown,
    'at full size': used.mtu === 1_500,
  };
});

onEveryLine('a queue of seconds is neither an outage nor a narrow hop', ({ run, fraction }) => {
  run(10_000 + 10_000 * fraction());
  const { kbit, isDown, mtu } = run(120_000, { busy: true, queue: 1_000 + 3_000 * fraction() });
  return { [`${kbit} kbit/s`]: kbit <= 2.5, 'never down': !isDown, 'at full size': mtu === 1_500 };
});

onEveryLine('a path that begins behind such a queue comes up', ({ run, fraction }) => {
  const { kbit, isDown, mtu } = run(120_000, { queue: 1_000 + 3_000 * fraction() });
  return { [`${kbit} kbit/s`]: kbit <= 1, 'never down': !isDown, 'at full size': mtu === 1_500 };
});

onEveryLine('a narrow hop is found on a slow line too', ({ run }) => {
  const { mtu, bytes, isDown } = run(60_000, { mtu: 1_400 });
  return { [`fitted to ${mtu}`]: mtu === 1_400, [`${bytes} bytes`]: bytes <= 80_000, 'never down': !isDown };
});
