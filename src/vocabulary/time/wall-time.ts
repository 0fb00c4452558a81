/** Converts between the wall clock and monotonic time, so that a step of the wall clock moves all noted times alike. */
import type { Clock } from '../clock.ts';

/** A smaller difference is jitter or slewing. Ignoring it keeps a converted time the same from one question to the next. */
export const MIN_STEP_MS = 1_000;

export function createWallTime(clock: Pick<Clock, 'now' | 'monotonic'>) {
  let known = Number.POSITIVE_INFINITY;
  function offset(): number {
    const now = clock.now() - clock.monotonic();
    if (Math.abs(now - known) >= MIN_STEP_MS) known = now;
    return known;
  }
  return {
    of: (monotonic: number): number => Math.round(monotonic + offset()),
    toMonotonic: (wall: number): number => wall - offset(),
  };
}
