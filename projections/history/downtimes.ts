/** The times in which a host had no working agent, or no reliable record. */

import type { AnyEvent } from '../../events/envelope.ts';
import { gapBetween, lastBoundary, nextBoundary, type RunLog } from '../../events/time/gaps.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Cause } from '../../src/vocabulary/time/period.ts';
import type { Point } from './episodes.ts';

export interface Downtime {
  readonly cause: Cause;
  readonly from: string;
  readonly until: string | null;
  /** The agent has ended with its host. */
  readonly is_host_reset?: true;
}

const followsReset = (log: RunLog, start: AnyEvent): boolean =>
  log.pages({ after: (start.position + 1) as Position, limit: 1 }).next().value?.[0]?.type === 'host.reset';

/** Those that overlap the range, oldest first. */
export function* downtimesIn(log: RunLog, first: Point, last: Point): Work<readonly Downtime[]> {
  const timeOf = (event: AnyEvent | undefined) => event && log.recordedAt(event.position);
  const found: Downtime[] = [];
  let begin = lastBoundary(log, first.position);
  for (let after = first.position; after <= last.position; yield) {
    const end = nextBoundary(log, after);
    const stop =
      begin?.type === 'agent.stopped' ? { cause: 'agent_stopped' as const, from: timeOf(begin) } : undefined;
    const { cause, from } = gapBetween(log, begin, end) ?? stop ?? {};
    const until = timeOf(end) ?? Number.POSITIVE_INFINITY;
    if (cause && from !== undefined && from <= last.ms && from < until && until >= first.ms)
      found.push({
        cause,
        from: isoTime(from),
        until: end ? isoTime(until) : null,
        ...(cause === 'agent_crashed' && end && followsReset(log, end) && { is_host_reset: true }),
      });
    if (end === undefined) break;
    [begin, after] = [end, end.position];
  }
  return found;
}
