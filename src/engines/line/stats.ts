import type { LineDirection } from './contract.ts';

/** Three of a peer's reports. */
const FRESH_MS = 3_000;

/** The figures of a `line` record of the relay's counters; the flags are `View::Flag` (src/native/line/feedback.h). */
export function readLineDirection(fields: readonly string[]): LineDirection {
  const number = (index: number): number => Number(fields[index] ?? 0);
  const has = (flag: number): boolean => (number(5) & flag) !== 0;
  const ageMs = number(6) / 1_000;
  const fresh = ageMs < FRESH_MS;
  return {
    rateBits: number(0) * 8,
    limitFound: has(1),
    baseRttMs: number(1) / 1_000,
    queueMs: number(2) / 1_000,
    ownLoss: has(8) ? number(3) / 1e6 : null,
    congestionLoss: number(4) / 1e6,
    full: fresh && has(2),
    shared: fresh && has(4),
    cpuBound: fresh && has(16),
    ageMs,
    fresh,
  };
}
