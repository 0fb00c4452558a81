/** Asks the hosts for the parts of `status`. */

import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import type { Roster, SiteList } from '../../projections/verdict/roster.ts';
import type { Incident } from '../../projections/verdict/story.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Answer, BriefService } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { orRefusal, Refusal } from '../failure.ts';
import { type Checked, joinEntries, withHubs } from '../members/entry-states.ts';
import { type HubReplies, throughHubsOf } from '../members/hubs.ts';
import {
  askCluster,
  askMembers,
  type Member,
  membersAmong,
  type Reply,
  SILENT_THROUGH_MS,
  speaksForCluster,
} from '../members/members.ts';

export type Cluster = Answer<'GET /v1/cluster/status'>;
export type Activity = Answer<'GET /v1/activity'>;

/** The answers of one host. */
export interface Report {
  readonly cluster: Cluster;
  readonly services: readonly BriefService[] | Refusal;
  readonly activity: Activity | Refusal;
}

/** The asked host first, then the other members that were asked. */
export type Hosts = readonly Reply<Report>[];

export const listed = (rows: Report['services']) => (rows instanceof Refusal ? [] : rows);

/**
 * @param host speaks to the host whose report this is
 * @param briefly a member's ID. The report then has only the services that enter there, so it does not grow with the cluster.
 */
async function reportOf(
  host: Client,
  since: string | undefined,
  addHubs: (host: Client, rows: readonly BriefService[]) => Promise<readonly BriefService[]>,
  briefly?: string,
): Promise<Report> {
  const cluster = await host.get('/v1/cluster/status', { query: { brief: briefly && true } });
  const [services, activity] = await Promise.all([
    orRefusal(briefServices(host, { source_peer_id: briefly }).then((rows) => addHubs(host, rows))),
    orRefusal(host.get('/v1/activity', { query: { since } })),
  ]);
  return { cluster, services, activity };
}

/** A member speaks for its end of a service. The name and the entry are those that the asked host knows. */
function asKnownHere(far: Report, own: Report): Report {
  if (far.services instanceof Refusal || own.services instanceof Refusal) return far;
  const known = new Map(own.services.map((one) => [one.id, one]));
  const services = far.services.map((row) => {
    const { name, source_peer_id } = known.get(row.id) ?? { ...row, name: row.id };
    return { ...row, name, source_peer_id };
  });
  return { ...far, services };
}

export async function askHosts(
  client: Client,
  list: SiteList | undefined,
  since: string | undefined,
  all: boolean,
) {
  const hubs: HubReplies = new Map();
  const addHubs = (host: Client, rows: readonly BriefService[]) =>
    withHubs(client, host, rows, hubs, throughHubsOf(list, host === client));
  const own = await reportOf(client, since, addHubs);
  const { cluster, activity } = own;
  const ask = async (far: Client, { peer_id, is_local }: Member): Promise<Report> => {
    if (is_local) return own;
    // A position belongs to this host's log.
    const time = isPosition(since ?? '') && !(activity instanceof Refusal) ? activity.since : since;
    return asKnownHere(await reportOf(far, time, addHubs, all ? undefined : peer_id), own);
  };
  const members = membersAmong(cluster.peers).filter(({ is_local }) => all || is_local);
  const hosts: Hosts = await (!all && speaksForCluster(client, cluster.peers)
    ? askCluster(client, cluster.peers, ask, SILENT_THROUGH_MS)
    : askMembers(client, members, ask));
  return { own, hosts };
}

/** Each service with the state at its entry. */
export function checkedServices({ services }: Report, hosts: Hosts): readonly Checked<BriefService>[] {
  const replies = hosts.map(({ answer, error, ...member }): Reply<readonly BriefService[]> => {
    if (answer === null) return { ...member, answer, error };
    return answer.services instanceof Refusal
      ? { ...member, answer: null, error: answer.services.message }
      : { ...member, answer: answer.services, error: null };
  });
  return joinEntries(listed(services), replies);
}

export const evidenceIn = (roster: Roster, hosts: Hosts) =>
  evidenceOf(
    roster,
    hosts.map(({ peer_id, answer, error }) => [
      peer_id,
      answer ? { ...answer.cluster, services: listed(answer.services) } : error,
    ]),
  );

/** The incidents as one host sees them. */
export const problemsOf = (roster: Roster, host: Hosts[number]): readonly Incident[] =>
  worstFirst(incidentsOf(evidenceIn(roster, [host])).filter(({ severity }) => severity !== 'info'));
