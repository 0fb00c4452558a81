/** The pairs of emulated lines. */
import { hash } from 'node:crypto';
import type { LinkOptions } from '../../lab/lab.ts';
import { LINES } from '../lines/kinds.ts';

export type Pair = readonly [first: LinkOptions, second: LinkOptions];

const { leo, lte, geo } = LINES as Record<'leo' | 'lte' | 'geo', LinkOptions>;
const CABLE: LinkOptions = { rateMbit: 40, upMbit: 10, delayMs: 25, queueMs: 100 };

export const PAIRS: Readonly<Record<string, Pair>> = {
  equal: [CABLE, CABLE],
  'leo+lte': [{ ...leo, rateMbit: 50 }, lte],
  'dsl+geo': [{ rateMbit: 15, upMbit: 3, delayMs: 15, queueMs: 200 }, geo],
  'fast+throttled': [CABLE, { rateMbit: 0.5, upMbit: 0.25, delayMs: 45, queueMs: 2_000 }],
};

/** Rates of 1 to 50 Mbit/s, round trips of 10 to 600 ms and queues of 20 ms to 1 s, each even on a logarithmic scale. */
export function drawPair(seed: number): Pair {
  let draws = 0;
  const fraction = (): number => hash('sha256', `${seed} ${draws++}`, 'buffer').readUInt32BE() / 2 ** 32;
  const between = (least: number, most: number): number =>
    Number((least * (most / least) ** fraction()).toPrecision(2));
  const line = (): LinkOptions => {
    const rateMbit = between(1, 50);
    return {
      rateMbit,
      upMbit: between(rateMbit / 8, rateMbit),
      delayMs: between(5, 300),
      queueMs: between(20, 1_000),
      lossPercent: fraction() < 0.5 ? 0 : between(0.05, 2),
      seed,
    };
  };
  return [line(), line()];
}
