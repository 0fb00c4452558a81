/** Seeded pairs of lines. */
import type { Test } from 'tap';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../virtual-clock.ts';
import { createSite, type Line, type SiteOptions } from './site.ts';

const SEEDS = seeds('1-3');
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
  t: Test,
  name: string,
  holds: (draw: ReturnType<typeof draws>) => Record<string, boolean>,
  kept: readonly number[] = [],
): void {
  t.test(name, { timeout: 120_000 * SEEDS.length }, async (t) => {
    const broken = SEEDS.concat(kept).flatMap((seed) =>
      Object.entries(holds(draws(seed))).flatMap(([promise, held]) =>
        held ? [] : `seed ${seed}: ${promise}`,
      ),
    );
    t.same(broken, []);
  });
}
