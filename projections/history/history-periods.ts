/** The periods that belong to the history of a service or a network, and the peers that know them. */

import type { NameOf } from '../../events/text/describe.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import type { Period } from '../../src/vocabulary/time/period.ts';
import type { Life } from './life.ts';
import { type PeriodLog, type PeriodQuestion, periodsOf } from './periods.ts';
import { endsEver } from './service-ends.ts';

export const namedPeriod = (log: Pick<PeriodLog, 'origin'>, nameOf: NameOf, period: Period) => ({
  service: nameOf(period.service_id) ?? period.service_id,
  entry: nameOf(log.origin) ?? log.origin,
  ...period,
});

/** For a network, a period counts only if a route of its service led there during it. */
export function* historyPeriods(
  log: PeriodLog,
  nameOf: NameOf,
  question: PeriodQuestion & { readonly services: readonly string[] },
  network?: Pick<Life, 'access'> & { readonly cidr: Cidr },
) {
  const { entries, exits } = yield* endsEver(log, question.services);
  const named = (id: string) => ({ peer_id: id, name: nameOf(id) ?? id, is_local: id === log.origin });
  const ledThere = ({ service_id, cause, from, until }: Period): boolean =>
    cause === 'no_route' ||
    (network?.access.some(
      ({ opened, closed, ...route }) =>
        route.service_id === service_id &&
        (until === null || (log.recordedAt(opened.position) ?? 0) < Date.parse(until)) &&
        (closed === null || (log.recordedAt(closed.position) ?? 0) > Date.parse(from)),
    ) ??
      true);
  const { periods, period_count } = yield* periodsOf(log, {
    ...question,
    exposed: network?.cidr ?? 'all',
    network: network?.cidr,
    counts: ledThere,
  });
  return {
    periods: periods.map((period) => namedPeriod(log, nameOf, period)),
    period_count,
    entries: [...entries].map(named),
    exits: [...exits].map(named),
  };
}
