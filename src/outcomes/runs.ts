/** Joins the growth of counts into runs, and keeps the totals. Pure. */
import type { Clock } from '../../events/clock.ts';
import type { Deviation, OutcomeCount, OutcomeSource } from '../../events/deviation.ts';

/** A run ends after this time without growth. */
export const QUIET_MS = 10_000;

export interface Runs extends OutcomeSource {
  /** `count` is the growth between `since` and `last`. A run keeps its first beginning, and its newest sample and suspect. */
  add(growth: Deviation): void;
}

const keyOf = ({ service_id, side, outcome }: OutcomeCount): string => `${service_id} ${side} ${outcome}`;

export function createRuns(clock: Pick<Clock, 'monotonic'>): Runs {
  const totals = new Map<string, OutcomeCount>();
  const runs = new Map<string, { readonly run: Deviation; readonly grewAt: number }>();
  const lasts = ({ grewAt }: { readonly grewAt: number }): boolean => clock.monotonic() - grewAt < QUIET_MS;

  return {
    add(growth) {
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
      runs.set(key, { run, grewAt: clock.monotonic() });
    },
    deviations() {
      for (const [key, known] of runs) if (!lasts(known)) runs.delete(key);
      return [...runs.values()].map(({ run }) => run);
    },
    totals: () => [...totals.values()],
  };
}

/** Each outcome must have one source. */
export const merged = (sources: readonly OutcomeSource[]): OutcomeSource => ({
  deviations: () => sources.flatMap((source) => source.deviations()),
  totals: () => sources.flatMap((source) => source.totals()),
});
