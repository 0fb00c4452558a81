import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { MachineDeps } from './core.ts';

/**
 * A host that learns that it is limited signs that it knows. A thief who gets its key later can then not pass off a limit on
 * another member as made at the same time (events/roles/contest.ts).
 */
export function acceptanceOf({
  identity,
  views,
}: Pick<MachineDeps, 'identity' | 'views'>): readonly AnyNewEvent[] {
  const terms = views.roles().terms.get(identity.peerId);
  const limit = terms?.limits[0];
  if (limit === undefined || terms?.isAccepted) return [];
  if (views.peers.get(identity.peerId)?.membership !== 'member') return [];
  return [{ type: 'peer.limit_accepted', entity: identity.peerId, data: { limit } }];
}
