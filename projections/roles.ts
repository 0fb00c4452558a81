import type { PeerId } from '../src/vocabulary/brand.ts';
import type { PeerView, Views } from './views.ts';

export const isLimited = (views: Pick<Views, 'roles'>, peer: PeerId): boolean =>
  views.roles().terms.has(peer);

/** Whether a member is or was limited. */
export const usesRoles = (views: Pick<Views, 'roles'>): boolean => views.roles().spans.size > 0;

export const fullMembers = (views: Pick<Views, 'peers'>): readonly PeerView[] =>
  views.peers.list().filter(({ membership, role }) => membership === 'member' && role === undefined);

export const limitedMembers = (views: Pick<Views, 'peers'>): readonly PeerView[] =>
  views.peers.list().filter(({ departures, role }) => departures.length === 0 && role === 'limited');

/** The refused events of a limited member, unless a full member has stated its limit again since the last of them. */
export function unreviewedRefusals(views: Pick<Views, 'roles'>, peer: PeerId) {
  const { refusals, terms } = views.roles();
  const refused = refusals.get(peer);
  return refused && refused.last.seq > (terms.get(peer)?.reviewed ?? refused.last.seq) ? refused : undefined;
}
