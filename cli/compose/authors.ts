/** Finds the earlier changes that a plan would undo. */

import { addsRoute } from '../../events/log/outline.ts';
import { type AccessTerms, termsKey } from '../../src/vocabulary/access.ts';
import { type AnyChoice, choiceSuffix, choiceText } from '../../src/vocabulary/net/route-choice.ts';
import { ADDED_ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import type { ListedEvent } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { Refusal } from '../failure.ts';
import { isRow, type Row } from '../fields.ts';
import { changesNewestFirst, isMade } from './past.ts';
import type { Change, Plan, Undone } from './plan.ts';
import { type RouteSpec, SERVICE_FIELDS } from './spec.ts';

/** The agent lists 5,000 events in about a second. */
const MOST_EVENTS = 5_000;
/** Routes and deleted services that were created before those events take one request each. */
const MOST_LOOKUPS = 50;

/** The events of one peer, service or route. The first write of a field is the one in force. */
type Life = readonly ListedEvent[];

const isBirth = (event: ListedEvent): boolean => event.type.endsWith('.created') || addsRoute(event);
const isDeletion = ({ type }: ListedEvent): boolean => /[._]deleted$/.test(type);
const isDeleted = (events: readonly ListedEvent[]): boolean => events.some(isDeletion);
const stampOf = ({ hlc, origin }: ListedEvent): string => `${hlc} ${origin}`;
/** As conflicts are decided: a deletion wins, then the later write, whichever arrived last. */
const byPrecedence = (a: ListedEvent, b: ListedEvent): number =>
  Number(isDeletion(b)) - Number(isDeletion(a)) || (stampOf(a) < stampOf(b) ? 1 : -1);
const routeName = (service: unknown, route: Row): string =>
  `${service} ${route.source_site_id ?? route.source_cidr} ${route.dest_site_id ?? route.dest_cidr} ${route.priority}${choiceSuffix(route as AnyChoice)}`;

/** The moment that a rollback returns to: no earlier event is undone. */
interface Since {
  /** Selects the later events. */
  readonly after: Query;
  /** Services and routes as they were then. */
  readonly rows: readonly Row[];
}

/** Lives by id; routes by their content, and deleted services by their name. */
async function readLives(client: Client, since: Since | undefined): Promise<ReadonlyMap<string, Life>> {
  const byEntity = new Map<string, ListedEvent[]>();
  let read = 0;
  for await (const event of changesNewestFirst(client, since?.after)) {
    // One event can set a field of many routes.
    const routes = isRow(event.data) ? event.data.routes : undefined;
    for (const entity of Array.isArray(routes) ? routes : [event.entity]) {
      const events = byEntity.get(entity) ?? [];
      byEntity.set(entity, events);
      events.push(event);
    }
    if (++read === MOST_EVENTS) break;
  }
  const lives = new Map<string, Life>();
  const then = new Map(since?.rows.map((row) => [row.key ?? row.id, row]));
  let lookups = 0;
  for (const [entity, events] of byEntity) {
    events.sort(byPrecedence);
    if (entity.startsWith('rule_')) {
      const key = isDeleted(events)
        ? `deleted ${termsKey(events[0]?.data as object as AccessTerms)}`
        : entity;
      if (!lives.has(key)) lives.set(key, events);
      continue;
    }
    const isRoute = entity.startsWith('rte_');
    const unknown =
      (isRoute || isDeleted(events)) &&
      !then.has(entity) &&
      !events.some(isBirth) &&
      ++lookups <= MOST_LOOKUPS;
    const earlier = unknown ? (await client.get('/v1/events', { query: { entity } })).events : [];
    const fields: Row = Object.assign(
      {},
      then.get(entity),
      ...[...earlier, ...events.toReversed()].map(({ data }) => data),
    );
    const key = isRoute
      ? routeName(fields.service_id, fields)
      : isDeleted(events)
        ? `deleted ${entity.startsWith('site_') ? 'site ' : ''}${fields.name}`
        : entity;
    if (!lives.has(key)) lives.set(key, events);
  }
  return lives;
}

function undoneBy(
  change: Change,
  lives: ReadonlyMap<string, Life>,
  { sites }: Plan,
): readonly (ListedEvent | undefined)[] {
  const siteId = (name: RouteSpec['dest_site']) =>
    name && (sites?.before.find((site) => site.name === name)?.id ?? name);
  const keyOf = (service: string, route: RouteSpec) =>
    routeName(service, {
      ...route,
      source_site_id: siteId(route.source_site),
      dest_site_id: siteId(route.dest_site),
    });
  const eventsOf = (key: string) => lives.get(key) ?? [];
  // A new value for a setting does not undo the creation of its service or route.
  const update = (key: string, field: string) =>
    eventsOf(key).find(
      (event) =>
        !isBirth(event) && event.type !== 'peer.admitted' && isRow(event.data) && field in event.data,
    );
  const deletion = (key: string) => (isDeleted(eventsOf(key)) ? eventsOf(key)[0] : undefined);
  if (change.kind === 'access')
    return change.before ? eventsOf(change.before.key) : [deletion(`deleted ${change.terms}`)];
  if (change.kind === 'site') {
    const { before, after, fields } = change;
    if (before === undefined) return [deletion(`deleted site ${change.name}`)];
    if (after === undefined) return eventsOf(before.id);
    const ofGateways = (field: string) =>
      before.gateway_ids.flatMap((id) => update(id, field) ?? []).sort(byPrecedence)[0];
    const birth = eventsOf(before.id).find(isBirth);
    return fields
      .map(({ field }) => {
        if (field === 'hub' || field === 'branches_reach') return update('sites', 'hub_id');
        if (field === 'standby_hub') return update('sites', 'standby_hub_id');
        if (field === 'direct_paths') return update('sites', field);
        if (field === 'links') return update('sites', 'linked');
        if (field === 'networks') return ofGateways('client_networks');
        return field === 'gateways' ? ofGateways('site_id') : update(before.id, field);
      })
      .filter((event) => event?.correlation_id !== birth?.correlation_id);
  }
  if (change.kind === 'peer')
    return change.action === 'add' ? [] : change.fields.map(({ field }) => update(change.member.id, field));
  if (change.action === 'add') return [deletion(`deleted ${change.name}`)];
  const { id } = change.action === 'remove' ? change.service : change.before;
  const lastOf = (route: RouteSpec) =>
    eventsOf(keyOf(id, route)).find(({ entity }) => entity.startsWith('rte_'));
  if (change.action === 'remove') return [...eventsOf(id), ...change.service.routes.map(lastOf)];
  const { added, changed, removed } = change.routes;
  return [
    ...SERVICE_FIELDS.filter(({ field }) => change.fields.some((one) => one.field === field)).map(
      ({ setting }) => update(id, setting.field),
    ),
    ...added.map((route) => deletion(keyOf(id, route))),
    ...changed.map(({ before, after }) =>
      update(
        keyOf(id, before),
        choiceText(before) !== choiceText(after)
          ? 'ports'
          : before.priority === after.priority
            ? (ADDED_ROUTE_SETTINGS.find(({ field }) => before[field] !== after[field])?.field ?? '')
            : 'priority',
      ),
    ),
    ...removed.map(lastOf),
  ];
}

/** The concurrent writes that lost, by the id of their winner. Their authors may expect their own values to be in force. */
function losersIn(lives: ReadonlyMap<string, Life>): ReadonlyMap<string, Life> {
  const events = [...lives.values()].flat().filter((event) => !isBirth(event));
  const delayed = new Set(events.flatMap(({ id, effective_at }) => (effective_at ? [id] : [])));
  const losers = new Map<string, Life>();
  for (const event of events) {
    // A write that was long on its way came from a host that had no contact with this one.
    const outcomes = [
      ...(event.lost ?? []),
      ...(event.overridden ?? []).filter(({ winner }) => delayed.has(winner)),
    ];
    for (const winner of new Set(outcomes.map((one) => one.winner)))
      losers.set(winner, [...(losers.get(winner) ?? []), event]);
  }
  return losers;
}

/** One entry for each command or run, newest first. */
function summarise(
  found: readonly (ListedEvent | undefined)[],
  losers: ReadonlyMap<string, Life>,
): readonly Undone[] {
  const events = [...new Set(found)].filter((event) => event !== undefined).filter(isMade);
  const runs = new Map<string, Undone>();
  for (const event of events.sort((a, b) => (stampOf(a) < stampOf(b) ? -1 : 1))) {
    const { correlation_id, actor_name, time, position } = event;
    const text = [
      event.text,
      ...(losers.get(event.id) ?? []).map(
        (one) => `a concurrent change by ${one.actor_name} on ${one.origin_name} was overridden: ${one.text}`,
      ),
    ].join('; ');
    const first = runs.get(correlation_id) ?? {
      actor: actor_name,
      time,
      position,
      text,
      events: 0,
    };
    runs.set(correlation_id, { ...first, events: first.events + 1 });
  }
  return [...runs.values()].reverse();
}

/** The plan, with the changes that it would undo. A credential that may not read the log gets the plan as it is. */
export async function withAuthors(client: Client, plan: Plan, since?: Since): Promise<Plan> {
  if (plan.changes.length === 0) return plan;
  try {
    const lives = await readLives(client, since);
    const losers = losersIn(lives);
    return {
      ...plan,
      undoes: new Map(
        plan.changes.map((change) => [change, summarise(undoneBy(change, lives, plan), losers)]),
      ),
    };
  } catch (error) {
    if (error instanceof Refusal && error.status === 403) return plan;
    throw error;
  }
}
