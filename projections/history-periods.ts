/** The periods that belong to the history of a service or a network, and the entries that know them. */
import type { NameOf } from '../events/describe.ts';
import type { Period } from '../events/period.ts';
import type { Access } from './life.ts';
import { type PeriodLog, type PeriodQuestion, periodsOf } from './periods.ts';

export const namedPeriod = (log: Pick<PeriodLog, 'origin'>, nameOf: NameOf, period: Period) => ({
  service: nameOf(period.service_id) ?? period.service_id,
  entry: nameOf(log.origin) ?? log.origin,
  ...period,
});

/** With `access`, a period counts only if a route of its service led to the network during it. */
export function* historyPeriods(
  log: PeriodLog,
  nameOf: NameOf,
  question: PeriodQuestion & { readonly services: readonly string[] },
  access?: readonly Access[],
) {
  const ids = new Set<string>();
  for (const entity of question.services)
    for (const page of log.pages({ entity, types: ['service.created', 'service.updated'] })) {
      for (const { data } of page)
        if ('source_peer_id' in data && data.source_peer_id) ids.add(data.source_peer_id);
      yield;
    }
  const ledThere = ({ service_id, from, until }: Period): boolean =>
    access?.some(
      ({ opened, closed, ...route }) =>
        route.service_id === service_id &&
        (until === null || (log.recordedAt(opened.position) ?? 0) < Date.parse(until)) &&
        (closed === null || (log.recordedAt(closed.position) ?? 0) > Date.parse(from)),
    ) ?? true;
  const { periods, period_count } = yield* periodsOf(log, { ...question, counts: ledThere });
  return {
    periods: periods.map((period) => namedPeriod(log, nameOf, period)),
    period_count,
    entries: [...ids].map((id) => ({ peer_id: id, name: nameOf(id) ?? id, is_local: id === log.origin })),
  };
}
