/** Bounds the work on data that another member has written. Such data can make any loop long, also one that has no `yield`. */
import type { Clock } from '../../vocabulary/clock.ts';

/** Without a turn of the event loop. An honest record needs a hundredth of this, and the unit's watchdog allows 30 s. */
const MAX_TURN_MS = 2_000;
/** For one request. The command line waits for 30 s. */
const MAX_TOTAL_MS = 30_000;

export interface WorkBudget {
  /** Begins a request. */
  renew(): void;
  /** Call it between small steps. Throws once the budget is used up, and from then on. */
  spend(): void;
}

export function createWorkBudget(clock: Pick<Clock, 'monotonic'>, exceeded: () => Error): WorkBudget {
  let requestStart = clock.monotonic();
  let turnStart: number | undefined;
  let isSpent = false;
  return {
    renew() {
      requestStart = clock.monotonic();
    },
    spend() {
      const now = clock.monotonic();
      if (turnStart === undefined)
        setImmediate(() => {
          turnStart = undefined;
        });
      turnStart ??= now;
      isSpent ||= now - turnStart > MAX_TURN_MS || now - requestStart > MAX_TOTAL_MS;
      if (isSpent) throw exceeded();
    },
  };
}
