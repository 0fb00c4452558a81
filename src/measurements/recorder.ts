/** The one timer that reads the counters. Each reading gives the live figures, and goes to the recent readings and the store. */

import type { LineLogger } from '../engines/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { Counted, Counts } from './contract.ts';
import type { Interval } from './interval.ts';
import { type Counters, type Reading, type RelayStats, readCounters } from './reading.ts';

/** Long enough for two of a peer's reports, and for a steady rate under a bandwidth limit. It divides a minute. */
export const READING_MS = 2_000;
/** The two clocks may differ by so much within a reading. More is a jump of the wall clock. */
const DRIFT_MS = 500;

export interface RecorderDeps extends Pick<Counters, 'endOf' | 'keepsClients'> {
  readonly clock: Clock;
  readonly logger: Pick<LineLogger, 'warn'>;
  readonly counts: Counts;
  readonly relay: { stats(): RelayStats };
  readonly onReading: (until: number, reading: Interval, flows: Counted['flows']) => void | Promise<void>;
}

export function createRecorder({
  clock,
  logger,
  counts,
  relay,
  endOf,
  keepsClients,
  onReading,
}: RecorderDeps) {
  let latest: Reading | undefined;
  const counters = new Map<string, number>();
  const quiet = new WeakSet<object>();
  let last = { now: clock.now(), monotonic: clock.monotonic() };
  let isFailing = false;
  let running: Promise<void> | undefined;
  let cancel = (): void => {};

  function grown(key: string, count: number): number {
    const before = counters.get(key) ?? 0;
    counters.set(key, count);
    return Math.max(0, count - before);
  }

  async function read(): Promise<void> {
    try {
      const time = { now: clock.now(), monotonic: clock.monotonic() };
      const stats = relay.stats();
      const counted = await counts.take();
      const [byWall, elapsed] = [time.now - last.now, Math.round(time.monotonic - last.monotonic)];
      // By the wall clock the readings of a minute add up exactly.
      const ms = Math.max(0, Math.abs(byWall - elapsed) < DRIFT_MS ? byWall : elapsed);
      last = time;
      latest = readCounters({ ms, counted, relay: stats, grown, quiet, endOf, keepsClients });
      isFailing = false;
      await onReading(time.now, latest, counted.flows);
    } catch (err) {
      if (!isFailing) logger.warn({ err }, 'could not measure the traffic');
      [latest, isFailing] = [undefined, true];
    }
  }

  function look(): void {
    const mine: Promise<void> = read().then(() => {
      if (running !== mine) return;
      // Readings end with the minutes of the wall clock.
      const wait = READING_MS - (clock.now() % READING_MS);
      cancel = clock.after(wait < READING_MS / 2 ? wait + READING_MS : wait, look);
    });
    running = mine;
  }

  return {
    start: look,
    /** Takes a reading out of turn. */
    read,
    /** Takes a last reading. */
    async stop(): Promise<void> {
      const underWay = running;
      running = undefined;
      cancel();
      await underWay?.then(read);
    },
    latest: (): Reading | undefined => latest,
    /** The end of the measured time. */
    present: (): number => (Math.abs(clock.now() - last.now) < 5 * READING_MS ? last.now : clock.now()),
  };
}
