/** The host's own answers, which `status --json` includes, and `status --all --json` for every member. */
import type { Static } from 'typebox';
import type { StatusOfAll } from '../../src/api/schemas/members.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { orRefusal, Refusal } from '../failure.ts';
import type { Reply } from '../members/members.ts';

export type State = Answer<'GET /v1/status'>;
export type Activity = Answer<'GET /v1/activity'>;

/** A part that the agent refused is null. */
type HostAnswers = Immutable<
  Required<Pick<Static<typeof StatusOfAll>, 'cluster' | 'services' | 'activity' | 'incidents'>>
>;
export type Hosts = readonly Reply<HostAnswers>[];

const orNull = <T>(part: T | Refusal): T | null => (part instanceof Refusal ? null : part);

/** The services that enter at the host get the verdicts of the state, which include the faults at hubs. */
export async function answersOf(
  host: Client,
  id: string,
  state: State,
  since?: string,
): Promise<HostAnswers> {
  const [cluster, services, activity] = await Promise.all([
    host.get('/v1/cluster/status'),
    orRefusal(briefServices(host)),
    orRefusal(host.get('/v1/activity', { query: { since } })),
  ]);
  const known = new Map(state.services?.map((one) => [one.id, one]));
  function joined(row: BriefService): BriefService {
    const { source_peer_id, verdict } = known.get(row.id) ?? {};
    return source_peer_id === id && verdict?.faults.some(({ hub }) => hub) ? { ...row, verdict } : row;
  }
  const { incidents = [] } = state.members.find((one) => one.id === id) ?? {};
  return { cluster, services: orNull(services)?.map(joined) ?? null, activity: orNull(activity), incidents };
}
