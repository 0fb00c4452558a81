/** Asks a host for the problems of a past time, and for those of the hubs that carried its traffic on. */

import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import { type Roster, rosterOf } from '../../projections/verdict/roster.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Client } from '../client/client.ts';
import { Failure, orRefusal, Refusal } from '../failure.ts';
import type { Range } from '../parse/filters.ts';
import { askHubs, type HubReplies } from './hubs.ts';

export async function recordedBy(host: Client, since: string, until: string) {
  const ask = (query: { since?: string }) =>
    host.call('GET', '/v1/problems', { query: { ...query, at: until }, accept: [404] });
  const { status, body } = await ask(since === until ? {} : { since }).catch((error: unknown) => {
    // An agent of 1.7 refuses the parameter, and answers for one moment.
    if (error instanceof Refusal && error.status === 400) return ask({});
    throw error;
  });
  if (status === 404)
    throw new Failure(
      EXIT.general,
      "this agent is older than 1.7 and does not record problems. To list a service's outages, run 'arctic history SERVICE'.",
    );
  return body;
}

/**
 * @param client reaches every member
 * @param host speaks to the host whose problems these are
 */
export async function problemsIn(
  client: Client,
  host: Client,
  since: string,
  until: string,
  known?: HubReplies,
) {
  const own = await recordedBy(host, since, until);
  const hubs = await askHubs(client, host, { since, until }, [], known);
  return { ...own, periods: [...own.periods, ...hubs.periods, ...hubs.unknown] };
}

export type Problems = Awaited<ReturnType<typeof problemsIn>>;

/** Adds the incidents as that host sees them. */
export const withIncidents = (peer_id: string, problems: Problems, roster: Roster): Problems => ({
  ...problems,
  incidents: worstFirst(incidentsOf(evidenceOf(roster, [[peer_id, problems]]))),
});

/** An agent before 1.10 knows its members and services only at one moment. */
export async function rosterOver(client: Client, { since = '0', until }: Range): Promise<Roster> {
  const outline = await orRefusal(client.get('/v1/history/outline', { query: { since, until, limit: 0 } }));
  if (!(outline instanceof Refusal)) return outline.roster;
  const state = await orRefusal(client.get('/v1/timeline/state', { query: { at: until } }));
  return state instanceof Refusal ? rosterOf([], []) : rosterOf(state.services, state.sites);
}
