/** The input of the merge (../verdict/merge.ts) from copied logs: each member's account of a range, and the services in it. */
import type { ServiceId } from '../../events/brand.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { inSlices } from '../../events/slices.ts';
import { isoTime, timeOf } from '../../events/time/hlc.ts';
import { namedExits } from '../desired/relevant.ts';
import { Fold } from '../fold.ts';
import type { ServicePlan } from '../verdict/story.ts';
import type { ServiceView } from '../views.ts';
import { createDirectory } from './directory.ts';
import { hubPeriods } from './hub-periods.ts';
import { foldAt } from './past.ts';
import { periodsOf } from './periods.ts';
import { problemsIn } from './problems.ts';

/** Milliseconds since the epoch. */
interface Range {
  readonly first: number;
  readonly last: number;
}

/** @param copiedAt the time of the copy. A fault that lasted then has no end, and the time after it is no downtime. */
export async function accountOf(log: LogReader, host: string, { first, last }: Range, copiedAt: number) {
  const { fold: views } = await foldAt(log, undefined);
  const { nameOf } = createDirectory(log, views);
  const end = Math.min(last, copiedAt - 1);
  const range = { since: { first, last: first }, until: { first: end, last: end } };
  const ids = new Map(views.services.list().map(({ id, name }) => [name, id]));
  const { conditions, periods, downtimes } = await inSlices(
    problemsIn(log, nameOf, range, (name) => ids.get(name)),
  );
  const hubs = await hubPeriods(
    { log, history: log, views, nameOf },
    { ...range, wants: () => true, traffic: undefined, local: { id: log.origin, networks: [] } },
  );
  const lasting = <Span extends { readonly until: string | null }>(span: Span): Span =>
    span.until === isoTime(copiedAt) ? { ...span, until: null } : span;
  return {
    host,
    conditions,
    periods: periods.map(lasting),
    /** With the traffic that has lost its route for good. */
    allPeriods: (await inSlices(periodsOf(log, { ...range, exposed: 'all' }))).periods.map(lasting),
    downtimes: downtimes.map(lasting),
    hubs: { uses: hubs.uses, periods: hubs.periods.map((one) => ({ ...one, period: lasting(one.period) })) },
  };
}

/** Every service that existed in a range, in its last state there, and the names of the peers that have departed since its start. */
export function servicePlans(log: LogReader, { first, last }: Range) {
  const fold = new Fold(log.claims());
  const existed = new Map<string, ServiceView>();
  const departed = new Set<string>();
  for (const page of log.stored({ stream: 'config' }))
    for (const event of page) {
      const { type, entity, hlc } = event;
      if (type.startsWith('route.')) continue;
      fold.apply(event);
      const service = fold.services.get(entity as ServiceId);
      if (service !== undefined && timeOf(hlc) <= last) existed.set(entity, service);
      if (service === undefined && timeOf(hlc) < first) existed.delete(entity);
      if ((type === 'peer.left' || type === 'peer.removed') && timeOf(hlc) >= first) departed.add(entity);
    }
  const names = new Map<string, string>(fold.peers.list().map(({ id, name }) => [id, name]));
  const nameOf = (id: string): string => names.get(id) ?? id;
  const plans = [...existed.values()].map(
    (one): ServicePlan => ({
      name: fold.services.get(one.id)?.name ?? one.name,
      entry: nameOf(one.source_peer_id),
      exits: namedExits(one).map(nameOf),
      on_failure: one.on_failure,
    }),
  );
  return {
    services: [...new Map(plans.map((plan) => [plan.name, plan])).values()],
    former: fold.peers
      .list()
      .flatMap(({ id, name, membership }) => (departed.has(id) && membership !== 'member' ? name : [])),
  };
}
