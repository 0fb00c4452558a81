/** Asks a host for the problems of a past time, and for those of the hubs that carried its traffic on. */
import { EXIT } from '../../events/errors.ts';
import { incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import type { Client } from '../client/client.ts';
import { Failure, Refusal } from '../failure.ts';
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
  const hubs = await askHubs(client, host, { since, until }, [], known);
  const periods = [...body.periods, ...hubs.periods, ...hubs.unknown];
  const ends = new Map(body.services?.map(({ name, peers }) => [name, peers]));
  return {
    ...body,
    periods,
    incidents: worstFirst(incidentsOf({ conditions: body.conditions, periods, ends })),
  };
}
