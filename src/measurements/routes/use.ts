/** The use of one route, and the spans in which routes were measured. Pure. */
import type { RouteUsage } from '../../vocabulary/effect.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { Period } from '../contract.ts';
import { DAY_MS, floorTo } from '../interval.ts';

const DAYS = 7;
/** Restarts may take this share of a time that counts as unused: two hours of 90 days. A stopped agent carries nothing. */
const MAX_STOPPED_SHARE = 0.001;
/** One for each run of the agent and each jump of its clock. */
export const MAX_SPANS = 500;

export interface Use {
  readonly last: number;
  /** Bytes on the day of `last`, then on each day before. */
  readonly days: readonly number[];
}

const daysBetween = (from: number, to: number): number => Math.floor(to / DAY_MS) - Math.floor(from / DAY_MS);

export function addUses(a: Use | undefined, b: Use): Use {
  if (a === undefined) return b;
  const [older, newer] = a.last <= b.last ? [a, b] : [b, a];
  const shift = daysBetween(older.last, newer.last);
  const length = Math.min(DAYS, Math.max(newer.days.length, older.days.length + shift));
  const days = Array.from({ length }, (_, at) => (newer.days[at] ?? 0) + (older.days[at - shift] ?? 0));
  return { last: newer.last, days };
}

/** Appends a span to sorted ones. A clock that was set back voids the time after the span's start. */
export function addSpan(spans: readonly Period[], { since, until }: Period): readonly Period[] {
  const earlier = spans.filter((span) => span.since < since);
  const last = earlier.at(-1);
  if (last === undefined || last.until < since) return [...earlier, { since, until }].slice(-MAX_SPANS);
  return [...earlier.slice(0, -1), { since: last.since, until }];
}

/** Without use since `from`, the route was unused for the longest time before `now` that the spans nearly fill. */
function unusedMs(spans: readonly Period[], from: number, now: number): number {
  let [measured, longest] = [0, 0];
  for (let at = spans.length - 1; at >= 0; at -= 1) {
    const span = spans[at] as Period;
    if (span.until <= from) break;
    const since = Math.max(span.since, from);
    measured += Math.max(0, Math.min(span.until, now) - since);
    if (measured >= (now - since) * (1 - MAX_STOPPED_SHARE)) longest = now - since;
  }
  return Math.max(0, longest);
}

/**
 * @param since the route has had its present form from then on
 * @param doubted the last time at which traffic of its service could not be told apart
 */
export function usageOf(
  use: Use | undefined,
  spans: readonly Period[],
  { since, doubted, now }: { readonly since: number; readonly doubted: number; readonly now: number },
): RouteUsage {
  const first = Math.max(since, floorTo(DAY_MS, now) - (DAYS - 1) * DAY_MS);
  const days = use?.days.slice(0, Math.max(0, DAYS - daysBetween(use.last, now))) ?? [];
  const measured = spans.reduce(
    (sum, span) => sum + Math.max(0, Math.min(span.until, now) - Math.max(span.since, first)),
    0,
  );
  return {
    bytes: days.reduce((sum, bytes) => sum + bytes, 0),
    measured_seconds: Math.floor(measured / 1_000),
    // A clock that was ahead has dated the use. The stored time stays, because the present clock may be the wrong one.
    last_used_at: use === undefined ? null : isoTime(Math.min(use.last, now)),
    unused_seconds: Math.floor(unusedMs(spans, Math.max(since, doubted, use?.last ?? 0), now) / 1_000),
  };
}
