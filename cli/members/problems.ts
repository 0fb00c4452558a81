/** Asks a host for the problems of a past time, and for those of the hubs that carried its traffic on. */

import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import type { Roster } from '../../projections/verdict/roster.ts';
import type { Client } from '../client/client.ts';
import type { Range } from '../parse/filters.ts';
import { askHubs, type HubReplies } from './hubs.ts';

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
  const own = await host.get('/v1/problems', { query: { ...(since !== until && { since }), at: until } });
  const hubs = await askHubs(client, host, { since, until }, [], known);
  return { ...own, periods: [...own.periods, ...hubs.periods, ...hubs.unknown] };
}

export type Problems = Awaited<ReturnType<typeof problemsIn>>;

/** Adds the incidents as that host sees them. */
export const withIncidents = (peer_id: string, problems: Problems, roster: Roster): Problems => ({
  ...problems,
  incidents: worstFirst(incidentsOf(evidenceOf(roster, [[peer_id, problems]]))),
});

export const rosterOver = async (client: Client, { since = '0', until }: Range): Promise<Roster> =>
  (await client.get('/v1/history/outline', { query: { since, until, limit: 0 } })).roster;
