/** The emulated lines. Their values resemble their names; they are not recordings. `delayMs` is half the round trip. */
import type { LinkOptions } from '../../lab/lab.ts';
import { drawVehicle, meanMbit } from './capacity.ts';

export const LINES: Readonly<Record<string, LinkOptions>> = {
  clean: { rateMbit: 100, delayMs: 15, queueMs: 50 },
  long: { rateMbit: 50, delayMs: 75, lossPercent: 1, queueMs: 100 },
  dsl: { rateMbit: 30, upMbit: 6, delayMs: 15, queueMs: 300 },
  shallow: { rateMbit: 50, delayMs: 40, queueMs: 10 },
  policed: { rateMbit: 30, delayMs: 30, policerKb: 200 },
  lte: {
    rateMbit: 40,
    upMbit: 10,
    delayMs: 30,
    jitterMs: 10,
    lossPercent: 0.1,
    queueMs: 250,
    steps: [
      [2_000, 1],
      [1_500, 0.3],
      [1_500, 0.7],
      [1_000, 0.15],
      [1_500, 0.9],
    ],
  },
  leo: {
    rateMbit: 80,
    upMbit: 12,
    delayMs: 22.5,
    jitterMs: 8,
    lossPercent: 0.5,
    burst: 3,
    queueMs: 100,
    // Each round begins 2 s before the handover.
    rewindToMs: 5_400,
    steps: [
      [7_400, 1],
      [100, 0],
      [7_500, 0.6],
    ],
  },
  geo: { rateMbit: 30, upMbit: 3, delayMs: 300, jitterMs: 10, lossPercent: 0.3, queueMs: 400 },
  thin: { rateMbit: 2, upMbit: 0.5, delayMs: 125, lossPercent: 1, queueMs: 500 },
  ocean: { rateMbit: 300, delayMs: 140, lossPercent: 0.1, queueMs: 50 },
  fast: { rateMbit: 500, delayMs: 75, lossPercent: 0.01, queueMs: 50 },
  programs: { rateMbit: 100, delayMs: 75, lossPercent: 0.5, queueMs: 50 },
};

type Capacity = NonNullable<LinkOptions['capacity']>;

/** The queue holds `queueMs` of each direction's mean rate. */
export const playing = (capacity: Capacity, rest: Omit<LinkOptions, 'rateMbit'>): LinkOptions => ({
  ...rest,
  rateMbit: meanMbit(capacity.down),
  upMbit: meanMbit(capacity.up),
  capacity,
});

export const vehicle = (seed: number, rest: Omit<LinkOptions, 'rateMbit'>): LinkOptions =>
  playing(drawVehicle(seed, 5, 2), rest);

/** A faster line needs both cores of a small machine. */
export const runsAlone = (link: LinkOptions): boolean => link.rateMbit > 100;
