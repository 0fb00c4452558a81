/** The traffic that the exits of a route counted at a past moment. The entry's log does not have it. */
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { askMembers } from './members.ts';

/**
 * `unknown`: the exits that cannot tell. `askElsewhere`: the name of this limited member, which may not ask them. With `isForwarded`
 * a full member does the asking. A position belongs to one log, so no exit is asked about it.
 */
export async function periodsAtExits(
  client: Client,
  { past, at }: Answer<'GET /v1/which'>,
  isForwarded: boolean,
) {
  if (!past?.route || at === null || isPosition(at)) return { periods: [], unknown: [] };
  const { service_id, target_peer, fallback_peers = [] } = past.route;
  const peers = await client.list('/v1/peers', 'peers');
  const own = peers.find(({ is_local }) => is_local);
  if (own?.role === 'limited' && !isForwarded) return { periods: [], unknown: [], askElsewhere: own.name };
  const exits = peers.flatMap(({ id: peer_id, name }) =>
    name === target_peer || fallback_peers.includes(name) ? { peer_id, name, is_local: false } : [],
  );
  const replies = await askMembers(client, exits, (far) => far.get('/v1/problems', { query: { at } }));
  return {
    periods: replies.flatMap(
      ({ answer }) => answer?.periods.filter((one) => one.service_id === service_id && one.counted) ?? [],
    ),
    unknown: replies.flatMap(({ name, answer }) => (answer === null ? name : [])),
  };
}
