/**
 * Estimates a path's rate before traffic depends on it. Pure. A train is a burst of full-size probes, which arrive as far
 * apart as the line's rate has spaced them. A longer train follows only while the queue that it causes stays short.
 *
 * Without traffic that needs it, a new path gets only the shortest train. That finds a throttled line before the first flow does.
 */
import { type PathTotals, TRAIN } from './totals.ts';

/** Probes in each train. The peer queues at most 64 answers for a path. */
const CARS = [5, 15, 60];
/** The longest queue that a train may cause, and the time between estimates, ms: beside the calls, and elsewhere. */
const BESIDE_CALLS = { queue: 60, period: 600_000 };
const ELSEWHERE = { queue: 150, period: 60_000 };
/** For the last answer beyond two round trips, and for the next try after a lost train, ms. */
const PATIENCE_MS = 500;
const RETRY_MS = 10_000;
/** A shorter train is within the jitter of any host, ms. */
const LEAST_SPAN_MS = 0.5;
/** The shortest train is within the jitter of many lines, so it counts only below 1.5 Mbit/s. Bytes a second. */
const THROTTLED = 187_500;

export class Scout {
  /** Bytes a second; 0 while unknown. A gap or a busy host stretches a train, so the higher of the last two counts. */
  rate = 0;
  #last = 0;
  #train: { readonly ticket: number; readonly stage: number; readonly at: number } | undefined;
  #estimates = 0;
  /** The last estimate was for traffic that needs it. */
  #thorough = false;
  #ticket = TRAIN;
  #endedAt = Number.NEGATIVE_INFINITY;

  /** The train to send now. `size`: of a probe, bytes. */
  due(
    now: number,
    { train, cars, trainUs }: Pick<PathTotals, 'train' | 'cars' | 'trainUs'>,
    path: {
      readonly wanted: boolean;
      readonly hasCalls: boolean;
      readonly rtt: number;
      readonly size: number;
    },
  ): { readonly ticket: number; readonly cars: number } | undefined {
    const { queue, period } = path.hasCalls ? BESIDE_CALLS : ELSEWHERE;
    const start = (stage: number) => {
      this.#ticket = Math.max(this.#ticket, train) + 1;
      this.#train = { ticket: this.#ticket, stage, at: now };
      return { ticket: this.#ticket, cars: CARS[stage] ?? 0 };
    };
    if (this.#train === undefined) {
      // A second look confirms a throttle.
      const isNew = this.#estimates < (this.rate === 0 ? 1 : 2);
      const wait = this.rate === 0 ? RETRY_MS : period;
      const isDue = path.wanted && (now - this.#endedAt >= wait || !this.#thorough);
      if (isDue || isNew) this.#thorough = path.wanted;
      return isDue || isNew ? start(0) : undefined;
    }
    const { ticket, stage, at } = this.#train;
    const [sent = 0, next] = CARS.slice(stage);
    const came = train === ticket ? cars : 0;
    if (came < sent && now - at < 2 * path.rtt + PATIENCE_MS) return undefined;
    const spacing = Math.max(trainUs / 1_000, LEAST_SPAN_MS) / (came - 1);
    if (this.#thorough && next !== undefined && came > sent / 2 && next * spacing <= queue)
      return start(stage + 1);
    this.#train = undefined;
    this.#endedAt = now;
    this.#estimates += 1;
    if (came < 3) return undefined;
    const rate = Math.round((path.size * 1_000) / spacing);
    const counts = this.#thorough || rate < THROTTLED;
    this.rate = counts ? Math.max(rate, this.#last) : 0;
    this.#last = counts ? rate : 0;
    return undefined;
  }
}
