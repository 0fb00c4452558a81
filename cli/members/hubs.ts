/** Follows services through hubs. Only a hub knows the faults of the services that carry the traffic on, so each one is asked. */

import { atHubs, atSilentHubs, transitsUsed, wasUsed } from '../../projections/verdict/hubs.ts';
import { type SiteList, siteServiceIds } from '../../projections/verdict/roster.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Answer, BriefService, ItemOf } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { askMembers, type Member, type Reply } from './members.ts';

type Hubs = Answer<'GET /v1/hubs'>;
type Period = ItemOf<Hubs['periods']>['period'];
type HubQuery = Query & { readonly since?: string | undefined; readonly until?: string | undefined };

export interface AtHubs {
  /** As periods of the services that bring the traffic there. */
  readonly periods: readonly Period[];
  /** The times in which traffic went to a hub that gave no answer. */
  readonly unknown: readonly Period[];
  /** Those that traffic passed, as each hub confirms them. */
  readonly transits: Hubs['transits'];
}

/** By hub: its reply to one query. All entries share it, so that a hub is asked once. */
export type HubReplies = Map<string, Promise<readonly Reply<Hubs>[]>>;

/** Services whose hubs are asked at a time. */
const AT_ONCE = 8;

export const NO_HUBS: AtHubs = { periods: [], unknown: [], transits: [] };
export const NOW = { since: 'now', until: 'now' } as const;

/**
 * @param client reaches every member
 * @param entry speaks to the entry of the services. A credential without the scope learns of no hub.
 * @param exits further members that may have been hubs within the range
 */
export async function askHubs(
  client: Client,
  entry: Client,
  query: HubQuery,
  exits: readonly Member[] = [],
  known: HubReplies = new Map(),
): Promise<AtHubs> {
  const { status, body: own } = await entry.call('GET', '/v1/hubs', { query, accept: [403] });
  if (status !== 200) return NO_HUBS;
  const { since, until = NOW.until } = query;
  const { uses } = own;
  const hubs = new Map<string, Member>([
    ...exits.filter(({ peer_id }) => wasUsed(uses, peer_id)).map((one) => [one.peer_id, one] as const),
    ...transitsUsed(own).map(
      ({ hub_id, hub }) => [hub_id, { peer_id: hub_id, name: hub, is_local: false }] as const,
    ),
  ]);
  const ask = (far: Client) => {
    if (isPosition(since ?? '') || isPosition(until))
      throw new Failure(EXIT.usage, 'a log position is specific to one host; give a time instead');
    return far.get('/v1/hubs', { query });
  };
  for (const [id, hub] of hubs) if (!known.has(id)) known.set(id, askMembers(client, [hub], ask));
  const replies = (await Promise.all([...hubs.keys()].map((id) => known.get(id) ?? []))).flat();
  const answers = replies.flatMap(({ answer }) => answer ?? []);
  // A period is listed whole, so it needs the entry's exits outside the range too.
  const times = answers
    .flatMap(({ periods }) => periods.flatMap(({ period }) => [period.from, period.until ?? NOW.until]))
    .sort();
  const wider = { ...query, since: times[0], until: times.at(-1) };
  const allUses =
    times.length === 0 || since === NOW.since ? uses : (await entry.get('/v1/hubs', { query: wider })).uses;
  const isTime = (bound: string | undefined): bound is string =>
    Date.parse(bound ?? '') >= 0 && !isPosition(bound ?? '');
  const [first, last] = [isTime(since) ? since : '', isTime(until) ? isoTime(Date.parse(until) + 1) : null];
  const errorOf = (hub: string) => replies.find(({ peer_id }) => peer_id === hub)?.error ?? null;
  return {
    periods: atHubs(answers, allUses).filter(
      (one) => (last === null || one.from < last) && (one.until === null || one.until > first),
    ),
    unknown: atSilentHubs(own, errorOf, { from: first, until: last }),
    transits: replies.flatMap(
      ({ peer_id, answer }) =>
        answer?.transits.filter(
          (one) => one.hub_id === peer_id && wasUsed(uses, one.exit_id, one.service_id),
        ) ?? [],
    ),
  };
}

/**
 * The present faults at the hubs of the services that enter at a host.
 * @param only selects services, which are then asked for one by one. With sites, the reply for all has a row for each pair of sites.
 */
export async function askHubsNow<Row extends BriefService>(
  client: Client,
  entry: Client,
  rows: readonly Row[],
  known?: HubReplies,
  only?: (row: Row) => boolean,
): Promise<AtHubs> {
  const running = rows.filter((row) => row.verdict.exits && (only?.(row) ?? true));
  if (only === undefined) return running.length === 0 ? NO_HUBS : askHubs(client, entry, NOW, [], known);
  const all: AtHubs[] = [];
  const ask = ({ id }: Row) => askHubs(client, entry, { ...NOW, service_id: id });
  for (let at = 0; at < running.length; at += AT_ONCE)
    all.push(...(await Promise.all(running.slice(at, at + AT_ONCE).map(ask))));
  return {
    periods: all.flatMap(({ periods }) => periods),
    unknown: all.flatMap(({ unknown }) => unknown),
    transits: all.flatMap(({ transits }) => transits),
  };
}

/** Selects the services whose hubs are worth asking: those of the operator, and those that reach their branch only on a fallback. */
export function throughHubsOf(list: SiteList | undefined) {
  if (list === undefined) return undefined;
  const links = siteServiceIds(list);
  const hub = list.sites.find(({ is_hub }) => is_hub)?.gateways ?? [];
  return ({ id, target_peer_id, verdict }: BriefService): boolean =>
    !links.has(id) || (!hub.some((one) => one.id === target_peer_id) && Boolean(verdict.exits?.fallback));
}
