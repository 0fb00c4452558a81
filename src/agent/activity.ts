/** Tells whether the agent is idle. Its polls then read the kernel less often. */

import type { LogReader } from '../../events/log/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';

/** Without traffic and without an event. Gossip and the tunnel wait as long. */
const IDLE_AFTER_MS = 60_000;

export function createActivity(clock: Pick<Clock, 'monotonic'>, log: Pick<LogReader, 'head'>) {
  let trafficAt = Number.NEGATIVE_INFINITY;
  let last = { head: log.head, at: clock.monotonic() };
  return {
    noteTraffic(): void {
      trafficAt = clock.monotonic();
    },
    /** Monotonic. */
    trafficAt: (): number => trafficAt,
    isIdle(): boolean {
      const now = clock.monotonic();
      if (log.head !== last.head) last = { head: log.head, at: now };
      return now - Math.max(trafficAt, last.at) >= IDLE_AFTER_MS;
    },
  };
}
