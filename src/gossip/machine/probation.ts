/** The session of a stranger that claims to be a member (recall.ts). This host appears empty in it, and so reveals nothing. */
import type { Reply } from '../messages.ts';
import { JOIN_LIMIT } from '../parameters.ts';
import { newSession, type Session, type Sessions } from '../sessions.ts';
import type { Agreement } from './handshake.ts';

export const EMPTY: Extract<Reply, { kind: 'pong' }> = {
  kind: 'pong',
  state: { digest: '0'.repeat(64), head: 0, projection: null },
  vector: [],
};

/** A session that is never confirmed, so this host sends no request under it. `now` is monotonic ms. */
export function openProbation(
  { party, side, keys, offset }: Agreement,
  sessions: Sessions,
  now: number,
): Session {
  const session = newSession({
    peerId: party.peer_id,
    side,
    keys,
    offset,
    establishedAt: now,
    confirmed: false,
    isProbation: true,
    endsAt: now + JOIN_LIMIT,
  });
  sessions.add(session);
  return session;
}
