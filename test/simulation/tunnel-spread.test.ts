/** The tunnel's bulk flows on seeded pairs of lines (tunnel/spread.cc). */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/tunnel/build.ts';

const builder = createBuilder();
t.teardown(() => builder.remove());
const program = builder.overAddon('spread', ['../../simulation/tunnel/spread.cc'], ['spread']);

type Result = Readonly<Record<'carried' | 'best' | 'sum' | 'moves' | 'stranded', number>>;
const SEEDS = Array.from({ length: 6 }, (_, at) => at + 1);
const run = (seed: number, kind: string, flows: number): Result =>
  JSON.parse(execFileSync(program, [String(seed), kind, String(flows)], { encoding: 'utf8' }));

for (const kind of ['plain', 'throttled', 'policed', 'lossy', 'shared', 'death', 'slowdown'])
  t.test(`a pair of lines: ${kind}`, async (t) => {
    const broken = SEEDS.flatMap((seed) => {
      const [one, eight] = [run(seed, kind, 1), run(seed, kind, 8)];
      return Object.entries({
        'eight flows get the better line': eight.carried >= 0.95 * eight.best,
        'they get the sum': kind === 'lossy' || eight.carried >= 0.9 * eight.sum,
        // It knows the other line only by a train, and pays for each trial itself.
        'one flow gets most of the better line': one.carried >= 0.85 * one.best,
        'a flow seldom moves': one.moves <= 6 && eight.moves <= 8 * 6,
        'none stays on a dead line': one.stranded + eight.stranded === 0,
      }).flatMap(([promise, kept]) => (kept ? [] : `seed ${seed}: ${promise}`));
    });
    t.same(broken, []);
  });
