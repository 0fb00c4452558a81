/** Decides whether a report should have a row for an event. */
import { chainKey } from '../../events/log/heads.ts';
import type { AuditFilter, Statement } from './format.ts';
import { type Reported, reportedAt } from './report-rows.ts';
import { boundMs, fits } from './selection.ts';

export interface Listed extends Reported {
  readonly position: number;
}

export interface Demand {
  /** First pass: takes every event of the full export. */
  survey(event: Listed, hasRow: boolean): void;
  /** `expected`: the event belongs to the report's period, but an honest report may lack it. */
  of(event: Listed): 'required' | 'expected' | undefined;
  /** The number of events that the export has of a chain. */
  lengthOf(chain: string): number;
}

class Range {
  low = Number.POSITIVE_INFINITY;
  high = Number.NEGATIVE_INFINITY;

  add(value: number): void {
    this.low = Math.min(this.low, value);
    this.high = Math.max(this.high, value);
  }

  has(value: number): boolean {
    return this.low <= value && value <= this.high;
  }
}

/**
 * A report states its range. A plain report of 1.5 to 1.11 does not, and may have been filtered: a row is certainly missing only if
 * it lies between two rows of its chain, and no --type or --actor that allows the other rows excludes it.
 * @param period a range that the reader asks for, beside the stated one
 */
export function createDemand(
  stated: Statement | undefined,
  period: Pick<AuditFilter, 'since' | 'until'>,
): Demand {
  const covers = new Map(stated?.covers.map((cover) => [chainKey(cover.origin, cover.stream), cover]));
  const lengths = new Map<string, number>();
  const seqs = new Map<string, Range>();
  const [positions, times] = [new Range(), new Range()];
  const [types, actors] = [new Set<string>(), new Set<string>()];
  const actorOf = ({ body: { actor } }: Listed): string => actor.id ?? actor.kind;
  /** Negative if the event is before the bound, and NaN without a bound. */
  const beyond = (bound: string | null): ((event: Listed) => number) => {
    const ms = boundMs(bound);
    return (event) =>
      ms === undefined ? event.position - Number(bound ?? Number.NaN) : reportedAt(event) - ms;
  };
  const [afterSince, afterUntil] = [beyond(period.since), beyond(period.until)];
  const isAsked = (event: Listed): boolean =>
    (period.since ?? period.until) !== null && !(afterSince(event) < 0) && !(afterUntil(event) > 0);

  function byStatement(event: Listed, { filter, exported_at }: Statement): ReturnType<Demand['of']> {
    const { origin, stream, seq } = event.body;
    const { first_seq = 1, last_seq = 0 } = covers.get(chainKey(origin, stream)) ?? {};
    if (!fits(event.body, filter) || seq < first_seq) return undefined;
    if (seq <= last_seq) return 'required';
    const made = reportedAt(event);
    const wasMadeInPeriod =
      made >= (boundMs(filter.since) ?? 0) &&
      made < Date.parse(exported_at) &&
      !(beyond(filter.until)(event) > 0);
    return stream === 'config' && wasMadeInPeriod ? 'expected' : undefined;
  }

  return {
    survey(event, hasRow) {
      const { origin, stream, seq, type } = event.body;
      const chain = chainKey(origin, stream);
      lengths.set(chain, seq);
      if (!hasRow) return;
      const range = seqs.get(chain) ?? new Range();
      seqs.set(chain, range);
      range.add(seq);
      positions.add(event.position);
      times.add(reportedAt(event));
      types.add(type);
      actors.add(actorOf(event));
    },
    of(event) {
      if (isAsked(event)) return 'required';
      if (stated !== undefined) return byStatement(event, stated);
      const { origin, stream, seq, type } = event.body;
      if (seqs.get(chainKey(origin, stream))?.has(seq))
        return types.has(type) && (actors.size > 1 || actors.has(actorOf(event))) ? 'required' : 'expected';
      return positions.has(event.position) || times.has(reportedAt(event)) ? 'expected' : undefined;
    },
    lengthOf: (chain) => lengths.get(chain) ?? 0,
  };
}
