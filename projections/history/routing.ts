/** The answer of `which`: the route that takes some traffic on this host, now or by the state in force at a past moment. */

import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { tellLate } from '../../events/time/late-changes.ts';
import { endOf, joinedAt, lateIn, sinceJoining, upTo } from '../../events/time/two-times.ts';
import { inSlices } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { setsRoutes } from '../../src/vocabulary/route-settings.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { AccessLookup } from '../access/lookup.ts';
import { compareStamps } from '../folds/stamp.ts';
import type { Lookup } from '../lookup.ts';
import type { Views } from '../views.ts';
import { tellChange } from './activity.ts';
import { contestedFields } from './explain.ts';
import { endsOf, type History, pathThrough, withAuthor } from './life.ts';
import { pastAt } from './past.ts';
import { type Contested, createRemarks } from './remarks.ts';
import type { PastSource } from './replay-question.ts';
import { impliedPages } from './service-events.ts';

/** Last events of a thing that are searched for its newest change. */
const LOOK_BACK = 16;

export function routingOf(
  { log, nameOf }: PastSource<History>,
  { winner, others, otherCount }: Lookup,
  until: Position,
  contested: Contested,
  access: AccessLookup | undefined,
) {
  const { inStory } = createRemarks(log, nameOf);
  /** The creation and the last change. The change that arrived last may be an older one, and may have lost. */
  const firstAndLast = (entity: string): readonly StoredEvent[] => {
    const filter = { entity, stream: 'config', until } as const;
    const [page = []] = log.pages({ ...filter, limit: LOOK_BACK }, { reverse: true });
    // The mark or the ID of a connection changes no traffic.
    const last = page.filter(({ type }) => !/^service\.(site_link|connection)_set$/.test(type));
    const causes = [...impliedPages(log, { entity, types: ['service.created'] })].flat();
    const winners = last
      .slice(0, 1)
      .flatMap((event) => contested(event).flatMap((one) => log.get(one.winner) ?? []));
    return [
      ...causes.flatMap(({ id, position }) => (position <= until && log.get(id)) || []),
      ...log.read({ ...filter, limit: 1 }),
      ...last.slice(0, 1),
      ...last.toSorted(compareStamps).slice(-1),
      ...winners,
    ];
  };
  const events = (winner === undefined ? [] : [winner.service.id, winner.route.key].flatMap(firstAndLast))
    .sort(compareStamps)
    .filter((event, at, all) => event.id !== all[at - 1]?.id)
    .map((event) => ({ ...tellChange(log, event, nameOf), ...inStory(event, contested(event)) }));
  return {
    route: winner
      ? { ...pathThrough(winner.route, winner.service, nameOf), priority: winner.route.priority, events }
      : null,
    others: others.map(({ route, service, reason }) => ({ ...pathThrough(route, service, nameOf), reason })),
    other_count: otherCount,
    ...(access && { access: { ...access, rule: access.rule && withAuthor(log, nameOf, access.rule) } }),
  };
}

/** The ids of the routes and services of a lookup, and of their peers. */
const thingsOf = ({ winner, others }: Lookup): readonly string[] =>
  [...(winner ? [winner] : []), ...others].flatMap(({ route, service }) => [
    route.key,
    service.id,
    ...endsOf(service),
  ]);

/** With the late changes of the routes and services that either of the two times would show. */
export async function routingAt<
  Judged extends { readonly found: Lookup; readonly access: AccessLookup | undefined },
>(source: PastSource<History>, at: Moment, judge: (state: Views) => Promise<Judged>) {
  const { log, history, nameOf } = source;
  const { fold, position } = await pastAt(history, upTo(log, at, 'effect'));
  const judged = await judge(fold);
  const { found, access } = judged;
  const past = routingOf(source, found, position, (event) => contestedFields(fold, event), access);
  const runs = lateIn(log, undefined, endOf(at));
  const differs = runs.length > 0 && sinceJoining(log, runs, joinedAt(log)).length > 0;
  const byMaking = differs
    ? thingsOf((await judge((await pastAt(history, upTo(log, at, 'made'))).fold)).found)
    : [];
  const things = new Set([...thingsOf(found), ...byMaking]);
  const concerns = (event: AnyEvent): boolean =>
    setsRoutes(event)
      ? event.data.routes.some((key) => things.has(key))
      : (things.has(event.entity) || event.entity.startsWith('rule_')) &&
        !/^peer\.(updated|moved|address_adopted|\w+_(set|announced))/.test(event.type);
  return {
    past,
    judged,
    late: (await inSlices(tellLate(log, runs, nameOf, concerns), history.signal)) ?? null,
  };
}
