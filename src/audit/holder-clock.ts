/** The readings of a holder's own clock that later turned out wrong. They prove nothing about a member's times (held-times.ts). */

import type { LogReader } from '../../events/log/contract.ts';
import type { Position } from '../vocabulary/brand.ts';
import { MAX_NOTICE_MS } from '../vocabulary/time/clock-steps.ts';

export type HolderLog = Pick<LogReader, 'head' | 'read' | 'recordedAt' | 'clockCorrection'>;

function wrongReadingsIn(log: HolderLog): readonly (readonly [from: number, until: number])[] {
  const readingAt = (position: number): number =>
    (log.recordedAt(position as Position) ?? 0) - log.clockCorrection(position as Position);
  const edges = log.read({ types: ['agent.started', 'clock.stepped'], stream: 'local' });
  return edges.flatMap(({ position }, at) => {
    const next = edges[at + 1];
    if (next === undefined || log.clockCorrection(position) === 0) return [];
    const until =
      next.type === 'clock.stepped'
        ? readingAt(next.position) - next.data.step_ms
        : readingAt(next.position - 1);
    return [[readingAt(position) - MAX_NOTICE_MS, until + MAX_NOTICE_MS] as const];
  });
}

/** Gives the test whether a reading of this host's clock, in ms since the epoch, may have been wrong. */
export function createClockDoubt(log: HolderLog): (reading: number) => boolean {
  let known = { head: 0, wrong: [] as ReturnType<typeof wrongReadingsIn> };
  return (reading) => {
    if (known.head !== log.head) known = { head: log.head, wrong: wrongReadingsIn(log) };
    return known.wrong.some(([from, until]) => from <= reading && reading <= until);
  };
}
