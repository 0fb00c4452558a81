/**
 * Which hours the file keeps. Measurements expire when newer hours displace them, never by the clock, which may be wrong.
 * Addresses expire by the clock too, because an agent that was off for months must not keep them. Pure.
 */
import type { Clock } from '../vocabulary/clock.ts';
import { DAY_MS, floorTo, HOUR_MS, MINUTE_MS } from './interval.ts';

/** A week and 13 long months, each with the unfinished hour. */
export const HOURS_WITH_MINUTES = 7 * 24 + 1;
export const MOST_HOURS = 397 * 24 + 1;
/** A clock before this time has not been set. */
export const EARLIEST = Date.UTC(2025, 0, 1);

/** The first hour whose clients are kept. */
export const clientsSince = (now: number, days: number): number => floorTo(HOUR_MS, now - days * DAY_MS);

/** The wall clock, which follows a jump forward only after a day. A jump that is undone before then expires no address. */
export function doubtingClock(clock: Pick<Clock, 'now' | 'monotonic'>): () => number {
  let offset = clock.now() - clock.monotonic();
  let agreedAt = clock.monotonic();
  return () => {
    const [now, monotonic] = [clock.now(), clock.monotonic()];
    const believed = offset + monotonic;
    if (now < believed + MINUTE_MS || believed < EARLIEST || monotonic - agreedAt > DAY_MS)
      [offset, agreedAt] = [now - monotonic, monotonic];
    return offset + monotonic;
  };
}
