/** The parts of `status --json` that describe one host. */
import type { Static } from 'typebox';
import type { StatusOfAll } from '../../src/api/schemas/members.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { orRefusal, Refusal } from '../failure.ts';

export type State = Answer<'GET /v1/status'>;
export type Activity = Answer<'GET /v1/activity'>;

export const ownFirst = (members: State['members']) =>
  members.toSorted((a, b) => Number(b.is_local) - Number(a.is_local));

const orNull = <T>(part: T | Refusal): T | null => (part instanceof Refusal ? null : part);

/**
 * A part that the agent refused is null. The services that enter at the queried host get the verdicts of the state, which include
 * the faults at hubs.
 */
export async function ownAnswers(client: Client, state: State, activity: Activity | Refusal) {
  const [cluster, services] = await Promise.all([
    client.get('/v1/cluster/status'),
    orRefusal(briefServices(client)),
  ]);
  const known = new Map(state.services?.map((one) => [one.id, one]));
  function joined(row: BriefService): BriefService {
    const { source_peer_id, verdict } = known.get(row.id) ?? {};
    return source_peer_id === state.peer_id && verdict?.faults.some(({ hub }) => hub)
      ? { ...row, verdict }
      : row;
  }
  const { incidents = [] } = state.members.find(({ is_local }) => is_local) ?? {};
  return { cluster, services: orNull(services)?.map(joined) ?? null, activity: orNull(activity), incidents };
}

/** Each member's report, under the names that its own `status --json` has. */
export function memberAnswers(state: State): Immutable<Static<typeof StatusOfAll>['members']> {
  const entering = Map.groupBy(state.services ?? [], ({ source_peer_id }) => source_peer_id);
  const repairs = Map.groupBy(state.repairs, ({ host }) => host);
  return ownFirst(state.members).map(({ id: peer_id, name, is_local, error, ...member }) => {
    const { version = null, conditions = [], resumption, incidents = [], repaired_count } = member;
    const services = (entering.get(peer_id) ?? []).map(({ id, name, verdict }) => ({ id, name, verdict }));
    const repaired = (repairs.get(name) ?? []).map(({ host: _, ...repair }) => repair);
    const answer = {
      cluster: { peer_id, version, conditions, ...(resumption && { resumption }) },
      services: state.services && services,
      activity: repaired_count === undefined ? null : { repaired, repaired_count },
      incidents,
    };
    return { peer_id, name, is_local, error, answer: error === null ? answer : null };
  });
}
