/** Seeded pairs of lines. PATH_SEEDS=first,count draws others. */
import t from 'tap';
import { seededRandom } from '../virtual-clock.ts';
import { createSite, type Line, type SiteOptions } from './site.ts';

const [FIRST = 1, COUNT = 3] = process.env['PATH_SEEDS']?.split(',').map(Number) ?? [];
t.setTimeout(120_000 * COUNT);
export const BOTH = ['site', 'exit'] as const;
export const FOREVER = Number.POSITIVE_INFINITY;
export const DAY_MS = 86_400_000;

export function draws(seed: number) {
  const { fraction } = seededRandom(seed);
  const between = (least: number, most: number) => least + (most - least) * fraction();
  return {
    between,
    /** Under 100 ms, with its jitter. */
    line: (given: Partial<Line> = {}): Line => ({
      rttMs: between(10, 80),
      jitterMs: between(0, 8),
      loss: fraction() < 0.5 ? 0 : between(0, 0.005),
      mbit: between(5, 100),
      busy: { site: 0, exit: 0 },
      ...given,
    }),
    talkers: () => ([BOTH, ['site'], ['exit']] as const)[seed % 3] ?? BOTH,
    site: (options: SiteOptions) => createSite(options, fraction),
  };
}

export function onEveryPair(
  name: string,
  holds: (draw: ReturnType<typeof draws>) => Record<string, boolean>,
  kept: readonly number[] = [],
): void {
  t.test(name, async (t) => {
    const broken = Array.from({ length: COUNT }, (_, n) => FIRST + n)
      .concat(kept)
      .flatMap((seed) =>
        Object.entries(holds(draws(seed))).flatMap(([promise, held]) =>
          held ? [] : `seed ${seed}: ${promise}`,
        ),
      );
    t.same(broken, []);
  });
}
