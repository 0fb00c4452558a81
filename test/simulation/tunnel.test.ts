/** The state of an entry's tunnel (src/engines/iptun/liveness.ts) on seeded lines, under a virtual clock. */
import t from 'tap';
import type { Phase } from '../../src/engines/contract.ts';
import { Liveness } from '../../src/engines/iptun/liveness.ts';
import { seededRandom } from './virtual-clock.ts';

const TICK_MS = 100;
const SOUND = { lossOut: 0, lossBack: 0, moved: false };

/** An idle tunnel to an exit that answers probes, and itself probes an entry that has been silent for 4 s. */
function tunnel(seed: number) {
  const { fraction } = seededRandom(seed);
  const rtt = 10 + 600 * fraction() ** 2;
  const liveness = new Liveness();
  const answersAt: number[] = [];
  let [now, answers, exitHeardAt] = [0, 0, 0];

  /** Answers when each phase first held, and how many probes left. With `moved`, only the configured address works. */
  function run(ms: number, fault: Partial<typeof SOUND> = {}) {
    const line = { ...SOUND, ...fault };
    const first: Partial<Record<Phase, number>> = {};
    let probes = 0;
    for (let passed = 0; passed < ms; passed += TICK_MS, now += TICK_MS) {
      for (; (answersAt[0] ?? Infinity) <= now; answersAt.shift()) {
        answers += 1;
        liveness.heard(now);
      }
      if (now % 1_000 === 0) {
        if (!line.moved && now - exitHeardAt >= 4_000 && fraction() >= line.lossBack) liveness.heard(now);
        liveness.review(answers, true);
      }
      for (const target of liveness.due(now, answers > 0)) {
        probes += 1;
        if (target === 'configured') line.moved = false;
        if (line.moved || fraction() < line.lossOut) continue;
        exitHeardAt = now;
        if (fraction() >= line.lossBack) answersAt.push(now + rtt);
      }
      first[liveness.phase] ??= passed;
    }
    return { probes, up: Infinity, suspect: Infinity, down: Infinity, ...first };
  }
  run(5_000 + 30_000 * fraction());
  return { run, fraction };
}

function onEveryLine(name: string, holds: (one: ReturnType<typeof tunnel>) => Record<string, boolean>): void {
  t.test(name, async (t) => {
    const broken = Array.from({ length: 200 }, (_, n) => n + 1).flatMap((seed) =>
      Object.entries(holds(tunnel(seed))).flatMap(([promise, kept]) =>
        kept ? [] : `seed ${seed}: ${promise}`,
      ),
    );
    t.same(broken, []);
  });
}

onEveryLine('a sound tunnel stays up', ({ run }) => {
  const { suspect, down, probes } = run(300_000);
  return {
    'no doubt': Math.min(suspect, down) === Infinity,
    'a probe in 3 s, and keepalives': probes <= 113,
  };
});

for (const [name, fault] of [
  ['both directions', { lossOut: 1, lossBack: 1 }],
  ['the way there', { lossOut: 1 }],
  ['the way back', { lossBack: 1 }],
] as const)
  onEveryLine(`a block of ${name} is found, and so is its end`, ({ run, fraction }) => {
    const gap = run(6_000 * fraction(), fault);
    const after = run(10_000);
    const block = run(13_000 + 100_000 * fraction(), fault);
    return {
      'a gap under 6 s is not down': Math.min(gap.down, after.down) === Infinity,
      'suspect within 6 s': block.suspect <= 6_000,
      'down within 12 s': block.down <= 12_000,
      'up within 5 s': run(10_000).up <= 5_000,
    };
  });

onEveryLine('a throttle that drops half in each direction is no outage', ({ run }) => ({
  'never down': run(600_000, { lossOut: 0.5, lossBack: 0.5 }).down === Infinity,
}));

onEveryLine('the address in use vanishes, and the configured one works', ({ run }) => ({
  'never down': run(60_000, { moved: true }).down === Infinity,
}));
