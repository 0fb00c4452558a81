import type { LineDirection } from '../../../../src/engines/line/contract.ts';

/** A direction that has just been measured and has carried nothing yet, with these changes. */
export const direction = (changes: Partial<LineDirection> = {}): LineDirection => ({
  rateBits: 0,
  limitFound: false,
  baseRttMs: 60,
  queueMs: 0,
  ownLoss: null,
  congestionLoss: 0,
  full: false,
  shared: false,
  cpuBound: false,
  ageMs: 0,
  fresh: true,
  ...changes,
});
