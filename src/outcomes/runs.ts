/** Joins the growth of counts into runs, and keeps the totals. Pure. */
import type { Clock } from '../vocabulary/clock.ts';
import type { Deviation, OutcomeCount, OutcomeSource } from '../vocabulary/deviation.ts';
import { createWallTime } from '../vocabulary/time/wall-time.ts';

/** A run lasts at least so long after its growth. */
export const QUIET_MS = 10_000;

/** Whether a fault is still there although no packet meets it. */
export type Remains = () => boolean | Promise<boolean>;

export interface Runs extends OutcomeSource {
  /**
   * `count` is the growth between `since` and `last`, which are monotonic here. A run keeps its first beginning, and its newest
   * sample and suspect. With `remains`, silence alone does not end it.
   */
  add(growth: Deviation, remains?: Remains): void;
  /** Ends the quiet runs whose fault is gone, and extends the others to the present. */
  review(): Promise<void>;
  has(run: Omit<OutcomeCount, 'count'>): boolean;
}

interface Known {
  readonly run: Deviation;
  readonly grewAt: number;
  readonly remains: Remains | undefined;
}

export const keyOf = ({ service_id, side, outcome }: Omit<OutcomeCount, 'count'>): string =>
  `${service_id} ${side} ${outcome}`;

export function createRuns(clock: Pick<Clock, 'now' | 'monotonic'>): Runs {
  const wall = createWallTime(clock);
  const totals = new Map<string, OutcomeCount>();
  const runs = new Map<string, Known>();
  const isQuiet = ({ grewAt }: Known): boolean => clock.monotonic() - grewAt >= QUIET_MS;
  const lasts = (known: Known): boolean => known.remains !== undefined || !isQuiet(known);

  return {
    add(growth, remains) {
      const key = keyOf(growth);
      const { service_id, side, outcome, count } = growth;
      totals.set(key, { service_id, side, outcome, count: (totals.get(key)?.count ?? 0) + count });
      const known = runs.get(key);
      const before = known && lasts(known) ? known.run : { ...growth, count: 0 };
      const run = {
        ...before,
        count: before.count + count,
        last: Math.max(before.last, growth.last),
        sample: growth.sample ?? before.sample,
        suspect: growth.suspect ?? before.suspect,
      };
      // Growth that is reported late must still stay long enough to be recorded.
      const grewAt = Math.max(growth.last, clock.monotonic() - QUIET_MS / 2);
      runs.set(key, { run, grewAt, remains: remains ?? known?.remains });
    },
    async review() {
      for (const [key, known] of runs) {
        if (!isQuiet(known)) continue;
        const remains = await known.remains?.();
        if (runs.get(key) !== known) continue;
        if (remains) runs.set(key, { ...known, run: { ...known.run, last: clock.monotonic() } });
        else runs.delete(key);
      }
    },
    has: (run) => runs.has(keyOf(run)),
    deviations: () =>
      [...runs.values()]
        .filter(lasts)
        .map(({ run }) => ({ ...run, since: wall.of(run.since), last: wall.of(run.last) })),
    totals: () => [...totals.values()],
  };
}

/** Each outcome must have one source. */
export const merged = (sources: readonly OutcomeSource[]): OutcomeSource => ({
  deviations: () => sources.flatMap((source) => source.deviations()),
  totals: () => sources.flatMap((source) => source.totals()),
});
