/** Compares a member's history with a copy of its record. */

import type { LogReader } from '../../events/log/contract.ts';
import type { Position } from '../vocabulary/brand.ts';
import { type HeldEvents, refutes } from './held-times.ts';
import type { Imported } from './import.ts';

/** A number of events whose times are in doubt, and the time that they span by either account, ms since the epoch. */
export interface Redating {
  readonly events: number;
  readonly from: number;
  readonly until: number;
}

export const joinRedatings = (a: Redating | undefined, b: Redating): Redating => ({
  events: (a?.events ?? 0) + b.events,
  from: Math.min(a?.from ?? b.from, b.from),
  until: Math.max(a?.until ?? b.until, b.until),
});

/** One event with two times. */
export const redatingOf = (a: number, b: number): Redating => ({
  events: 1,
  from: Math.min(a, b),
  until: Math.max(a, b),
});

export interface Comparison {
  /** `behind`: the history ends before the copy does. `diverged`: it has another event at some position. */
  readonly events: 'same' | 'behind' | 'diverged';
  /** Of the events that both have. */
  readonly redating: Redating | undefined;
}

export function compareWithCopy(
  log: Pick<LogReader, 'rows' | 'clockCorrection'>,
  { withheld }: Pick<Imported, 'withheld'>,
  copy: readonly HeldEvents[],
): Comparison {
  let redating: Redating | undefined;
  let at = 0;
  /** The differences in the present line. They count once its hash has matched. */
  let found: Redating[] = [];
  for (const page of log.rows({}))
    for (const [position, reading, , , hash] of page) {
      const held = copy[at];
      if (held === undefined) return { events: 'same', redating };
      const correction = log.clockCorrection(position as Position);
      // An export does not state the time of a withheld event.
      if ((reading !== held.reading && !withheld.has(hash)) || refutes(held, correction))
        found.push(redatingOf(held.reading, reading + correction));
      if (position < held.until) continue;
      if (hash !== held.hash) return { events: 'diverged', redating };
      redating = found.reduce(joinRedatings, redating);
      [at, found] = [at + 1, []];
    }
  return { events: at < copy.length ? 'behind' : 'same', redating };
}
