/** The members that `--all` asks with `--db`. */
import type { Client } from '../client/client.ts';
import { type Member, membersAmong } from './members.ts';

export const ONE_HOST = 'this file has the log of one host; leave out --all.';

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
