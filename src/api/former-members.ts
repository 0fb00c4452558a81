/** Gathers the facts about former members, for their health conditions. */

import { isMember } from '../commands/peers.ts';
import type { FormerMemberFacts } from '../health/facts.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { ApiContext } from './context.ts';

type Context = Pick<ApiContext, 'views' | 'log' | 'identity' | 'peerSide'>;

const othersOf = ({ views, identity }: Context) =>
  views.peers.list().filter((peer) => isMember(peer) && peer.id !== identity.peerId);

/** The members that keep counting other events of a former member. */
export const disputing = (context: Context, former: PeerId) =>
  othersOf(context).filter(({ id }) => context.peerSide.observed(id).disputes?.includes(former));

export function formerMemberFacts(context: Context): FormerMemberFacts {
  const { views, log } = context;
  const roles = views.roles();
  const formers = views.peers.list().filter(({ departures }) => departures.length > 0);
  if (formers.length === 0) return { all: [] };
  const held = log.versionVector();
  const others = othersOf(context).map((peer) => ({ peer, seen: context.peerSide.observed(peer.id) }));
  return {
    all: formers.map(({ id, name, role }) => {
      const end = roles.ends.get(id)?.seq ?? Number.POSITIVE_INFINITY;
      const wasFull = role === undefined;
      const removedAt = (wasFull && roles.ends.get(id)?.asOf) || 0;
      const missing = others.filter(
        ({ seen }) => seen.state === 'unreachable' && Date.parse(seen.last_seen_at ?? '') < removedAt,
      );
      // A member that has removed this host sends no heartbeat, so its refusal is the only sign.
      const refusing = missing.filter(({ seen }) => seen.reason_code === 'removed_there');
      const disputedBy = others.flatMap((one) =>
        one.seen.disputes?.includes(id) || refusing.includes(one) ? one.peer : [],
      );
      const ignored = wasFull ? Math.max(0, (held[id] ?? 0) - end) : 0;
      const [newest] = ignored > 0 ? log.chain(id, 'config', end + ignored, 1) : [];
      return {
        id,
        name,
        wasFull,
        ignored,
        ignoredAt: (newest && log.recordedAt(newest.position)) ?? 0,
        missedBy: missing.flatMap(({ peer }) => (disputedBy.includes(peer) ? [] : peer.name)),
        disputedBy: disputedBy.map((peer) => peer.name),
      };
    }),
  };
}
