import { Type } from 'typebox';
import type { LogReader, ReadFilter } from '../../../events/log/contract.ts';
import type { Position } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { endOfMs, formatHlc, isoTime } from '../../vocabulary/time/hlc.ts';
import { type Moment as HistoryMoment, MOMENT_SHAPE, momentOf } from '../../vocabulary/time/moment.ts';

/** A query parameter that names a moment. */
export const Moment = Type.String({
  maxLength: 40,
  description: `Either ${MOMENT_SHAPE}. A time without a zone is UTC. A day, minute or second is included whole.`,
});

/** A query parameter that chooses between the two times of a change. */
export const Effective = Type.Boolean({
  description:
    'If true, a time selects changes by when they took effect on this host instead of when they were made.',
});

/** Throws INVALID_REQUEST naming the parameter. */
export function momentIn(text: string, parameter: string, now: number): HistoryMoment {
  const moment = momentOf(text, now);
  if (moment !== undefined) return moment;
  throw new ArcticError('INVALID_REQUEST', `${parameter} must be ${MOMENT_SHAPE}, not '${text}'.`, [
    { pointer: `querystring/${parameter}`, message: 'is neither a position nor a time' },
  ]);
}

type RangeQuery = { readonly since?: string | undefined; readonly until?: string | undefined };

export const momentsIn = ({ since, until }: RangeQuery, now: number) => ({
  since: since === undefined ? undefined : momentIn(since, 'since', now),
  until: until === undefined ? undefined : momentIn(until, 'until', now),
});

/** The parameters `since` and `until`, both inclusive, as a filter of the log. */
export function rangeIn(query: RangeQuery, now: number): ReadFilter {
  const { since, until } = momentsIn(query, now);
  return {
    ...(since &&
      ('position' in since
        ? { after: Math.max(0, since.position - 1) as Position }
        : { sinceHlc: formatHlc(since.first, 0) })),
    ...(until && ('position' in until ? { until: until.position } : { untilHlc: endOfMs(until.last) })),
  };
}

/** The same by when the changes took effect on this host. A time that has not come yet sets no end. */
export function effectiveRangeIn(
  query: RangeQuery,
  log: Pick<LogReader, 'positionAt'>,
  now: number,
): ReadFilter {
  const { since, until } = momentsIn(query, now);
  return {
    ...(since && {
      after:
        'position' in since ? (Math.max(0, since.position - 1) as Position) : log.positionAt(since.first - 1),
    }),
    ...(until &&
      ('position' in until
        ? { until: until.position }
        : until.last < now && { until: log.positionAt(until.last) })),
  };
}

/** The events that reached this host since a moment, by default in the last hour. A change takes effect here when it arrives. */
export function recentIn(
  text: string | undefined,
  log: Pick<LogReader, 'positionAt' | 'recordedAt'>,
  now: number,
): { readonly since: string; readonly range: ReadFilter } {
  const moment = momentIn(text ?? '1h', 'since', now);
  if ('first' in moment)
    return { since: isoTime(moment.first), range: { after: log.positionAt(moment.first - 1) } };
  const first = Math.max(1, moment.position) as Position;
  return { since: isoTime(log.recordedAt(first) ?? now), range: { after: (first - 1) as Position } };
}
