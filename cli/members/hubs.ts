/** Follows services through hubs. Only a hub knows the faults of the services that carry the traffic on, so each one is asked. */

import { EXIT } from '../../events/errors.ts';
import { isoTime } from '../../events/time/hlc.ts';
import { isPosition } from '../../events/time/moment.ts';
import type { Verdict } from '../../events/verdict.ts';
import { whileUsed } from '../../projections/verdict/hubs.ts';
import { faultOfPeriod, withFaults } from '../../projections/verdict/verdict.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { askMembers, type Member } from './members.ts';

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

export const NO_HUBS: AtHubs = { periods: [], unknown: [], transits: [] };
export const NOW = { since: 'now', until: 'now' } as const;

async function hubsOf(client: Client, query: HubQuery): Promise<Hubs> {
  const { status, body } = await client.call('GET', '/v1/hubs', { query, accept: [404] });
  if (status === 404) throw new Failure(EXIT.general, 'its agent is older than 1.8');
  return body;
}

/**
 * @param client reaches every member
 * @param entry speaks to the entry of the services. An older agent, or a credential without the scope, learns of no hub.
 * @param exits further members that may have been hubs within the range
 */
export async function askHubs(
  client: Client,
  entry: Client,
  query: HubQuery,
  exits: readonly Member[] = [],
): Promise<AtHubs> {
  const { status, body: own } = await entry.call('GET', '/v1/hubs', { query, accept: [403, 404] });
  if (status !== 200) return NO_HUBS;
  const { since, until = NOW.until } = query;
  const { uses } = own;
  const wasUsed = (exit: string, service?: string): boolean =>
    uses.some(
      ({ service_id, tcp, tunnel }) => (service ?? service_id) === service_id && [tcp, tunnel].includes(exit),
    );
  const expected = own.transits.filter(({ exit_id, service_id }) => wasUsed(exit_id, service_id));
  const hubs = new Map<string, Member>([
    ...exits.filter(({ peer_id }) => wasUsed(peer_id)).map((one) => [one.peer_id, one] as const),
    ...expected.map(({ hub_id, hub }) => [hub_id, { peer_id: hub_id, name: hub, is_local: false }] as const),
  ]);
  const replies = await askMembers(client, [...hubs.values()], (far) => {
    if (isPosition(since ?? '') || isPosition(until))
      throw new Failure(EXIT.usage, 'a position belongs to one log; give a time');
    return hubsOf(far, query);
  });
  const found = replies.flatMap(({ answer }) => answer?.periods ?? []);
  // A period is listed whole, so it needs the entry's exits outside the range too.
  const times = found.flatMap(({ period }) => [period.from, period.until ?? NOW.until]).sort();
  const wider = { ...query, since: times[0], until: times.at(-1) };
  const allUses = found.length === 0 || since === NOW.since ? uses : (await hubsOf(entry, wider)).uses;
  const isTime = (bound: string | undefined): bound is string =>
    Date.parse(bound ?? '') >= 0 && !isPosition(bound ?? '');
  const [first, last] = [isTime(since) ? since : '', isTime(until) ? isoTime(Date.parse(until) + 1) : null];
  return {
    periods: found
      .flatMap(({ exit_id, period }) => whileUsed(period, exit_id, allUses))
      .filter((one) => (last === null || one.from < last) && (one.until === null || one.until > first)),
    unknown: expected.flatMap(
      ({ service_id, service, exit_id, hub_id, hub, onward_service, on_failure, is_whole }) => {
        const detail = replies.find(({ peer_id }) => peer_id === hub_id)?.error ?? null;
        const period: Period = {
          ...{
            service_id,
            service,
            entry: hub,
            traffic: 'unknown',
            protocols: 'all',
            cause: 'hub_silent',
            detail,
            on_failure,
          },
          ...{ hub: { name: hub, service: onward_service, is_whole }, from: first, until: last },
        };
        return detail === null ? [] : whileUsed(period, exit_id, uses);
      },
    ),
    transits: replies.flatMap(
      ({ peer_id, answer }) =>
        answer?.transits.filter((one) => one.hub_id === peer_id && wasUsed(one.exit_id, one.service_id)) ??
        [],
    ),
  };
}

/** Adds the faults that hubs had at one moment to the verdict of the entry. */
export const throughHubs = (verdict: Verdict, service: string, { periods, unknown }: AtHubs): Verdict =>
  withFaults(verdict, [
    ...periods.filter(({ service_id }) => service_id === service).map(faultOfPeriod),
    ...unknown
      .filter(({ service_id }) => service_id === service)
      .map((one) => ({ ...faultOfPeriod(one), since: null })),
  ]);
