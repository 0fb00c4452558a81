import type { PeerId } from '../../../events/brand.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { isPeerId } from '../../../events/ids.ts';
import type { Reply, Request } from '../messages.ts';
import { JOIN_LIMIT } from '../parameters.ts';
import { newSession, type Session, type Sessions } from '../sessions.ts';
import type { MachineDeps } from './core.ts';
import type { Agreement } from './handshake.ts';

/** Takes the peers that a history names; undefined when it did not fit into one message. */
type Verdict = (knownPeers: readonly PeerId[] | undefined) => void;

/**
 * An invited agent of v1.5 does not name its departed peers in the handshake. It gets a session in which this host appears empty, and
 * so sends its history. Nothing is stored or revealed. The session then ends, and an admitted agent shakes hands again as a member.
 */
export interface Probation {
  begin(agreement: Agreement, verdict: Verdict): void;
  covers(session: Session): boolean;
  /** Undefined when this request has ended the session. */
  answer(session: Session, request: Request): Reply | undefined;
}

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
    version: party.version,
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

export function createProbation(
  { clock, identity }: Pick<MachineDeps, 'clock' | 'identity'>,
  sessions: Sessions,
): Probation {
  const verdicts = new WeakMap<Session, Verdict>();
  return {
    begin: (agreement, verdict) =>
      void verdicts.set(openProbation(agreement, sessions, clock.monotonic()), verdict),
    covers: (session) => verdicts.has(session),
    answer(session, request) {
      if (request.kind === 'ping') return EMPTY;
      if (request.kind !== 'push' || request.batches[0]?.events[0]?.seq !== 1) return { kind: 'ok' };
      sessions.end(session, 'removed');
      // A stranger enters a history only through an admission by its host, and that of this host is the latest.
      const own: readonly Partial<AnyEvent>[] =
        request.batches.find(({ origin }) => origin === session.peerId)?.events ?? [];
      const named = [
        ...request.batches.map(({ origin }) => origin),
        ...own.map(({ entity }) => entity),
      ].filter(isPeerId);
      verdicts.get(session)?.(own[0]?.seq === 1 && named.includes(identity.peerId) ? named : undefined);
      return undefined;
    },
  };
}
