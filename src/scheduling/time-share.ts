/**
 * Limits recurring work to a share of the time. The share is an average, because a busy host can stretch any single run. A rest in
 * proportion to that one run would delay the next by many seconds.
 */

/** So much work needs no rest after a quiet time. */
const BURST_MS = 2_000;

export interface TimeShare {
  /** Counts a run. All times are monotonic. */
  spend(startedAt: number, tookMs: number): void;
  /** The next run should not start earlier. */
  restUntil(): number;
  /** Forgets all runs. */
  reset(): void;
}

export function createTimeShare(share: number, maxRestMs = Number.POSITIVE_INFINITY): TimeShare {
  let until = Number.NEGATIVE_INFINITY;
  return {
    spend(startedAt, tookMs) {
      const from = Math.max(until, startedAt - BURST_MS / share);
      until = Math.min(from + tookMs / share, startedAt + maxRestMs);
    },
    restUntil: () => until,
    reset() {
      until = Number.NEGATIVE_INFINITY;
    },
  };
}
