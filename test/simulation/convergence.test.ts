import t from 'tap';
import { runScenario, type ScenarioOptions } from './scenario.ts';

/**
 * Lives of whole clusters, each from its seed. Which cluster a seed has follows from its range, so `ARCTIC_SEED=17` alone repeats one.
 * `ARCTIC_LONG=1` lives the long ranges too.
 */
interface Range {
  readonly name: string;
  readonly from: number;
  readonly count: number;
  /** With `ARCTIC_LONG=1`. */
  readonly long: number;
  readonly options: ScenarioOptions;
}

const RANGES: readonly Range[] = [
  { name: 'of 2 to 5 hosts', from: 1, count: 150, long: 5_000, options: { light: true } },
  { name: 'of 2 to 5 hosts with real keys', from: 100_000, count: 10, long: 200, options: {} },
  { name: 'of 2 to 15 hosts', from: 200_000, count: 5, long: 300, options: { mostHosts: 15, light: true } },
  { name: 'of 50 hosts', from: 300_000, count: 1, long: 20, options: { hosts: 50, light: true } },
  { name: 'of 200 hosts', from: 400_000, count: 0, long: 3, options: { hosts: 200, light: true } },
];

const only = process.env['ARCTIC_SEED'];
const long = process.env['ARCTIC_LONG'] === '1';
t.setTimeout(long ? 14_400_000 : 900_000);

function live({ name, options }: Range, seeds: readonly number[]): void {
  t.test(`clusters ${name} end in agreement`, async (t) => {
    const startedAt = performance.now();
    let writes = 0;
    let slowest = 0;
    for (const seed of seeds) {
      const { story, ...outcome } = runScenario(seed, options);
      writes += outcome.writes;
      slowest = Math.max(slowest, outcome.healedInMs);
      const { converged, lost, quarantines, unexplained, broken } = outcome;
      if (converged && lost.length === 0 && quarantines === 0 && unexplained === 0 && broken.length === 0)
        continue;
      t.fail(`seed ${seed}; repeat it with ARCTIC_SEED=${seed}`, { ...outcome, story });
    }
    const each = (performance.now() - startedAt) / seeds.length;
    t.comment(
      `${seeds.length} lives (${Math.round(each)} ms each), ${writes} writes; the slowest healed within ${slowest} ms of virtual time after peace`,
    );
    t.ok(writes >= seeds.length, 'the lives were not empty');
  });
}

for (const range of RANGES) {
  const count = only !== undefined ? Math.max(range.count, range.long) : long ? range.long : range.count;
  const seeds = Array.from({ length: count }, (_, i) => range.from + i).filter(
    (seed) => only === undefined || seed === Number(only),
  );
  if (seeds.length > 0) live(range, seeds);
}
