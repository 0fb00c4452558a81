/** Paces the engine's looks at keys and counters: ten a second while anything happens, and few at rest. Times are ms. */
import type { Clock } from '../../vocabulary/clock.ts';

const STEP_MS = 100;
export const LONGEST_REST_MS = 10_000;

export interface Ticker {
  /** Something has happened, so the next step has a look. Starts the ticker. */
  hurry(): void;
  stop(): void;
}

/** `tick` answers the monotonic time at which it has work again, unless something happens before. */
export function createTicker(clock: Pick<Clock, 'monotonic' | 'after'>, tick: () => number): Ticker {
  let tickedAt = clock.monotonic();
  let next: { readonly at: number; readonly cancel: () => void } | undefined;

  function run(): void {
    next = undefined;
    const dueAt = tick();
    tickedAt = clock.monotonic();
    tickBy(Math.min(Math.max(dueAt, tickedAt + STEP_MS), tickedAt + LONGEST_REST_MS));
  }

  function tickBy(at: number): void {
    if (next !== undefined && next.at <= at) return;
    next?.cancel();
    // Node's timers may fire up to a millisecond early, which would cost one more step.
    next = { at, cancel: clock.after(Math.ceil(at - clock.monotonic()) + 1, run) };
  }

  return {
    hurry() {
      const now = clock.monotonic();
      tickBy(now + STEP_MS - ((now - tickedAt) % STEP_MS));
    },
    stop() {
      next?.cancel();
      next = undefined;
    },
  };
}
