/**
 * Takes history from a stranger that calls itself a member. A host that went back to a backup or a snapshot has forgotten the
 * members that joined since, and those behind NAT cannot be dialed. The stranger gets a session in which this host appears empty,
 * so it sends its events, as agents of every release do. Only signatures of known full members count. The session ends once those
 * events admit the stranger, which then shakes hands as a member.
 */
import type { PeerId } from '../../../events/brand.ts';
import type { Work } from '../../../events/slices.ts';
import { isLimited } from '../../../projections/roles.ts';
import { networkOf } from '../../identity/network.ts';
import type { Credentials, Hello, Parcel, Reply, Request } from '../messages.ts';
import { JOIN_LIMIT, MAX_RECALLS, RECALL_PROGRESS, RECALL_REQUESTS, recallHoldDown } from '../parameters.ts';
import type { Session, Sessions } from '../sessions.ts';
import type { MachineDeps } from './core.ts';
import type { Exchange } from './exchange.ts';
import type { Agreement } from './handshake.ts';
import { createLink, isPartner, type Link } from './links.ts';
import { EMPTY, openProbation } from './probation.ts';

export interface Recall {
  /** Whether the sender of this hello may prove that it is a member now. */
  admits(hello: Pick<Hello, 'intent' | 'to'>, peer: PeerId, remoteAddress: string): boolean;
  /** Returns the credentials for the stranger. They hold nothing that it has not sent or read in the clear. */
  begin(agreement: Agreement, remoteAddress: string): Credentials;
  /** Undefined when this request has ended the session. */
  answering(session: Session, request: Request): Work<Reply | undefined>;
}

interface Attempt {
  readonly link: Link;
  readonly network: string;
  /** The highest verified number of each origin. */
  readonly verified: Map<string, number>;
  requestsLeft: number;
  hasPushed: boolean;
  /** The number of this host's events that the stranger says it holds. */
  readonly holds: number;
}

/** Strangers that are remembered for their hold-down. */
const MAX_FAILED = 1_024;

export function createRecall(
  deps: {
    readonly machine: MachineDeps;
    readonly sessions: Sessions;
    readonly links: ReadonlyMap<PeerId, Link>;
    readonly exchange: Pick<Exchange, 'receiving'>;
  },
  heartbeat: number,
): Recall {
  const { sessions, links, exchange } = deps;
  const { clock, identity, log, report, views } = deps.machine;
  const attempts = new Map<Session, Attempt>();
  const failedAt = new Map<PeerId, number>();

  function end(session: Session): undefined {
    const attempt = attempts.get(session);
    attempts.delete(session);
    sessions.end(session, 'renewed');
    if (!attempt?.hasPushed || views.peers.get(session.peerId) !== undefined) return;
    // A lost line, a slow clock or a full disk may have kept the rest of the history out.
    if (attempt.link.copy !== 'other' && attempt.holds > (log.versionVector()[identity.peerId] ?? 0)) return;
    failedAt.delete(session.peerId);
    failedAt.set(session.peerId, clock.monotonic());
    const [oldest] = failedAt.keys();
    if (oldest !== undefined && failedAt.size > MAX_FAILED) failedAt.delete(oldest);
  }

  function* storing(session: Session, attempt: Attempt, parcel: Parcel): Work<Reply> {
    const have: [string, number][] = [];
    const isWanted = (origin: PeerId) => origin === identity.peerId || !isLimited(views, origin);
    for (const { origin, last, outcome } of yield* exchange.receiving(attempt.link, parcel, isWanted)) {
      if (outcome.kind !== 'appended') continue;
      const seq = last - outcome.ignored;
      have.push([origin, seq]);
      if (seq < (attempt.verified.get(origin) ?? 0) + RECALL_PROGRESS) continue;
      attempt.verified.set(origin, seq);
      attempt.requestsLeft = RECALL_REQUESTS;
      session.endsAt = clock.monotonic() + JOIN_LIMIT;
    }
    return { kind: 'ack', have };
  }

  return {
    admits({ intent, to }, peer, remoteAddress) {
      if (to === null || views.peers.get(peer) !== undefined || links.has(peer)) return false;
      if (!isPartner(views.peers.get(identity.peerId))) return false;
      // A full member names a newcomer within seconds. A member that stays unknown asks to join later.
      const isTold = [...links.values()].some((one) => one.state === 'active' && !isLimited(views, one.peer));
      if (intent === 'member' && isTold) return false;
      if (clock.monotonic() - (failedAt.get(peer) ?? -Infinity) < recallHoldDown(heartbeat)) return false;
      for (const session of attempts.keys()) if (sessions.find(session.id) === undefined) end(session);
      const network = networkOf(remoteAddress);
      return attempts.size < MAX_RECALLS && [...attempts.values()].every((one) => one.network !== network);
    },
    begin(agreement, remoteAddress) {
      const { license, holds } = agreement.credentials;
      attempts.set(openProbation(agreement, sessions, clock.monotonic()), {
        link: createLink(agreement.party.peer_id),
        network: networkOf(remoteAddress),
        verified: new Map(),
        requestsLeft: RECALL_REQUESTS,
        hasPushed: false,
        holds,
      });
      // A member compares only the ids of its partner's license.
      const license_id = views.license()?.license_id ?? license.license_id;
      return { license: { ...license, license_id }, members: [], holds: 0 };
    },
    *answering(session, request) {
      const attempt = attempts.get(session);
      // A second ping follows the whole history.
      if (
        attempt === undefined ||
        attempt.requestsLeft-- <= 0 ||
        (request.kind === 'ping' && attempt.hasPushed)
      )
        return end(session);
      let reply: Reply = request.kind === 'ping' ? EMPTY : { kind: 'ok' };
      if (request.kind === 'push') {
        // A member also pushes its news unasked.
        attempt.hasPushed ||= request.batches[0]?.events[0]?.seq === 1;
        reply = yield* storing(session, attempt, request);
      }
      if (views.peers.get(session.peerId) === undefined) return reply;
      report('info', 'a peer that this host had forgotten has returned its admission', {
        peer: session.peerId,
      });
      return end(session);
    },
  };
}
