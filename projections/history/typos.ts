/**
 * The correction of a mistyped network takes that network out of its service for good, although nobody sends to it. The traffic that
 * was readable went to the intended network, which had no route until the correction. Pure.
 */
import type { Period } from '../../src/vocabulary/time/period.ts';

/** A network that had a route for longer than this was probably in use. */
const MAX_TYPO_MS = 3_600_000;

/** The traffic that one change has taken out of a service. */
export interface Loss {
  readonly service_id: string;
  readonly from: string;
  /** Several if a gateway blocked the traffic for a part of the time. */
  readonly periods: readonly Period[];
  /** The time of the change that first named all of its networks, if there is one. */
  readonly namedAt: string | undefined;
  /** The period from `namedAt` to `from` of the traffic that got its first route in the same change. */
  readonly replacement: Period | undefined;
}

/** Leaves out the mistyped networks that never get a route again, and adds the periods of the intended ones. */
export function withoutTypos(losses: readonly Loss[]): readonly Period[] {
  const spans = new Set(
    losses.flatMap(({ service_id, from, periods }) =>
      periods.map(({ until }) => `${service_id} ${from} ${until}`),
    ),
  );
  return losses.flatMap(({ service_id, from, periods, namedAt, replacement }) => {
    if (namedAt === undefined || periods.every(({ until }) => until !== null)) return periods;
    // The typo replaced the intended network, which therefore has a period of its own.
    if (spans.has(`${service_id} ${namedAt} ${from}`)) return [];
    return replacement && Date.parse(from) - Date.parse(namedAt) <= MAX_TYPO_MS ? replacement : periods;
  });
}
