/** The agent at hand, or a file, as the source of the cluster's past. */

import type { HostRecord, RecordQuery, Source } from '../../projections/verdict/collect.ts';
import type { Client } from '../client/client.ts';
import { Failure, orRefusal, Refusal } from '../failure.ts';
import { askCluster, askMembers, type Member, membersAmong, type Reply } from './members.ts';
import { problemsIn } from './problems.ts';

export const ONE_HOST = 'this file has the log of one host; leave out --all.';
const FORMER = 'it is no longer a member';

const recordOf = (host: Client, query: RecordQuery): Promise<HostRecord> =>
  host.get('/v1/history/record', { query: { ...query } });

/** The other members have the faults at this host's hubs, and are not asked. So the hubs are. */
async function recordWithHubs(client: Client, query: RecordQuery): Promise<HostRecord> {
  const { hubs: _, ...own } = await recordOf(client, query);
  const { periods } = await problemsIn(client, client, query.since, query.until);
  return { ...own, periods: [...own.periods, ...periods.filter(({ hub }) => hub !== undefined)] };
}

export interface Asking {
  /** `host`: only the asked one. `all`: every member, also one that is known to be unreachable. */
  readonly scope?: 'host' | 'all' | undefined;
  /** Replaces `usual`, which reads one host's record. */
  readonly record?: (
    host: Client,
    usual: () => Promise<HostRecord>,
    query: RecordQuery,
    id: string,
  ) => Promise<HostRecord>;
  readonly onReplies?: (replies: readonly Reply<HostRecord>[]) => void;
}

/** By default a full member and a bundle speak for the cluster. A limited member, `--peer` and a single log speak for one host. */
export function pastSource(client: Client, { scope, record, onReplies }: Asking = {}): Source {
  return {
    outline: (query) => client.get('/v1/history/outline', { query: { ...query } }),
    async records(members, query, { peer_id, is_limited }) {
      const isWhole =
        scope === 'all' ||
        (!scope && !is_limited && client.reachesMembers && client.forwardedTo === undefined);
      const asked = members.filter(({ id }) => isWhole || id === peer_id);
      function ask(host: Client, id: string): Promise<HostRecord> {
        const usual = () => (isWhole ? recordOf : recordWithHubs)(host, query);
        return record ? record(host, usual, query, id) : usual();
      }
      // A failure of the asked host is one of the command.
      const own = await ask(client, peer_id);
      const status = isWhole ? await orRefusal(client.get('/v1/cluster/status')) : undefined;
      const peers = status instanceof Refusal ? [] : (status?.peers ?? []);
      // A bundle has no status, and it also has the former members.
      const present = asked
        .filter(({ id, until }) => id === peer_id || until === null || peers.length === 0)
        .map(({ id, name }) => ({ peer_id: id, name, is_local: id === peer_id }));
      const askAny = async (host: Client, member: Member) =>
        member.is_local ? own : ask(host, member.peer_id);
      const replies = await (scope === 'all' || peers.length === 0
        ? askMembers(client, present, askAny)
        : askCluster(
            client,
            peers.filter(({ id }) => present.some((one) => one.peer_id === id)),
            askAny,
            undefined,
          ));
      onReplies?.(replies);
      const answers = new Map(replies.map((one) => [one.peer_id, one.answer ?? one.error]));
      return new Map(asked.map(({ id }) => [id, answers.get(id) ?? FORMER]));
    },
    copied: (id, query) =>
      client
        .copyOf(id)
        .get('/v1/history/record', { query: { ...query } })
        .catch((error: unknown) => (error instanceof Failure ? undefined : Promise.reject(error))),
  };
}

/** A bundle has no status of the cluster. The host that answers comes first. */
export async function membersOfBundle(client: Client): Promise<readonly Member[]> {
  const { peer_id, roster } = await client.get('/v1/history/outline', { query: { limit: 0 } });
  return membersAmong(
    roster.members.map(({ id, name, until }) => ({
      id,
      name,
      is_local: id === peer_id,
      state: until === null ? 'active' : 'removed',
    })),
  );
}
