/**
 * Takes history from a stranger that calls itself a member. A host that went back to a backup or a snapshot has forgotten the
 * members that joined since, and those behind NAT cannot be dialed. The stranger gets a session in which this host appears empty,
 * so it sends its events, as agents of every release do. The session ends once those events admit the stranger, which then shakes
 * hands as a member.
 *
 * A stranger can only give back what is missing, and its own admission is the evidence that something is. Only events that extend
 * the chains of this host and of present full members are stored (offered-history.ts), and a former member's up to its pinned hash.
 */

import { isLimited } from '../../../projections/roles.ts';
import { licenseStateAt } from '../../commands/license-state.ts';
import { networkOf } from '../../identity/network.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Batch, Credentials, Hello, Parcel, Reply, Request } from '../messages.ts';
import { JOIN_LIMIT, MAX_RECALLS, RECALL_PROGRESS, RECALL_REQUESTS, recallHoldDown } from '../parameters.ts';
import type { Session, Sessions } from '../sessions.ts';
import type { MachineDeps } from './core.ts';
import type { Exchange } from './exchange.ts';
import type { Agreement } from './handshake.ts';
import type { History } from './history.ts';
import type { Intake } from './intake.ts';
import { createLink, isPartner, type Link } from './links.ts';
import { createOfferedHistory, type OfferedHistory } from './offered-history.ts';
import type { OtherHistories } from './other-histories.ts';
import { EMPTY, openProbation } from './probation.ts';

export interface Recall {
  /** Whether the sender of this hello may prove that it is a member now. */
  admits(
    hello: Pick<Hello, 'intent' | 'to'>,
    peer: PeerId,
    remoteAddress: string,
    license?: Credentials['license'],
  ): boolean;
  /** Returns the credentials for the stranger. They hold nothing that it has not sent or read in the clear. */
  begin(agreement: Agreement, remoteAddress: string): Credentials;
  /** Undefined when this request has ended the session. */
  answering(session: Session, request: Request): Work<Reply | undefined>;
  /** Whether the stranger has sent a verified event that this host lacks. */
  hasReturned(session: Session): boolean;
}

interface Attempt {
  readonly link: Link;
  readonly network: string;
  readonly offered: OfferedHistory;
  /** The number of known origins at the stranger's last ping. */
  origins: number;
  /** The highest verified number of each origin. */
  readonly verified: Map<string, number>;
  requestsLeft: number;
  hasPushed: boolean;
  hasReturned: boolean;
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
    readonly exchange: Pick<Exchange, 'accept' | 'applying'>;
    readonly history: Pick<History, 'head'>;
    readonly intake: Pick<Intake, 'keptOf'>;
    readonly others: Pick<OtherHistories, 'dismiss'>;
    readonly isCatchingUp: () => boolean;
  },
  heartbeat: number,
): Recall {
  const { sessions, links, exchange } = deps;
  const { clock, identity, log, report, views } = deps.machine;
  const attempts = new Map<Session, Attempt>();
  const failedAt = new Map<PeerId, number>();

  const hearsFullMember = (): boolean =>
    [...links.values()].some((one) => one.state === 'active' && !isLimited(views, one.peer));

  const isSpent = (license: { readonly expires_at: string } | undefined): boolean =>
    license !== undefined && licenseStateAt(license.expires_at, clock.now()) === 'read_only';

  function end(session: Session): undefined {
    const attempt = attempts.get(session);
    attempts.delete(session);
    sessions.end(session, 'renewed');
    deps.others.dismiss(session.peerId);
    if (!attempt?.hasPushed || views.peers.get(session.peerId) !== undefined) return;
    // A lost line, a slow clock or a full disk may have kept the rest of the history out.
    if (attempt.link.copy !== 'other' && attempt.holds > (log.versionVector()[identity.peerId] ?? 0)) return;
    failedAt.delete(session.peerId);
    failedAt.set(session.peerId, clock.monotonic());
    const [oldest] = failedAt.keys();
    if (oldest !== undefined && failedAt.size > MAX_FAILED) failedAt.delete(oldest);
  }

  /** Returns the last number of the batch's origin that the stranger need not send again. */
  function* taking({ link, offered }: Attempt, batch: Batch): Work<number | undefined> {
    const origin = batch.origin as PeerId;
    const isPinned = views.roles().ends.has(origin) && !isLimited(views, origin);
    if (!isPinned && !offered.accepts(origin)) return undefined;
    const kept = isPinned ? undefined : yield* offered.adding(batch);
    if (kept !== undefined) return kept === 'refused' ? undefined : kept;
    // The batch repeats or contradicts the log, unless the origin is pinned.
    const outcome = yield* exchange.applying(link, batch, 'push');
    if (outcome.kind === 'appended') return (batch.events.at(-1)?.seq ?? 0) - outcome.ignored;
    return deps.intake.keptOf(link, origin);
  }

  function* storing(session: Session, attempt: Attempt, parcel: Parcel): Work<Reply> {
    const have: [string, number][] = [];
    for (const batch of exchange.accept(attempt.link, parcel)) {
      const seq = yield* taking(attempt, batch);
      attempt.hasReturned ||= attempt.offered.vector().length > 0;
      for (const proven of attempt.offered.release()) yield* exchange.applying(attempt.link, proven, 'push');
      if (seq === undefined) continue;
      have.push([batch.origin, seq]);
      if (seq < (attempt.verified.get(batch.origin) ?? 0) + RECALL_PROGRESS) continue;
      attempt.verified.set(batch.origin, seq);
      attempt.requestsLeft = RECALL_REQUESTS;
      session.endsAt = clock.monotonic() + JOIN_LIMIT;
    }
    return { kind: 'ack', have };
  }

  return {
    hasReturned: (session) => attempts.get(session)?.hasReturned === true,
    admits({ intent, to }, peer, remoteAddress, license) {
      if (to === null || views.peers.get(peer) !== undefined || links.has(peer)) return false;
      if (!isPartner(views.peers.get(identity.peerId))) return false;
      // A full member names a newcomer within seconds. A member that stays unknown asks to join later.
      if (intent === 'member' && hearsFullMember()) return false;
      if (isSpent(license) && !isSpent(views.license()) && !deps.isCatchingUp()) return false;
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
        offered: createOfferedHistory(deps.machine, deps.history, agreement.party.peer_id),
        origins: views.peers.size,
        verified: new Map(),
        requestsLeft: RECALL_REQUESTS,
        hasPushed: false,
        hasReturned: false,
        holds,
      });
      // A member compares only the ids of its partner's license.
      const license_id = views.license()?.license_id ?? license.license_id;
      return { license: { ...license, license_id }, members: [], holds: 0 };
    },
    *answering(session, request) {
      const attempt = attempts.get(session);
      if (attempt === undefined || attempt.requestsLeft-- <= 0) return end(session);
      let reply: Reply = { kind: 'ok' };
      if (request.kind === 'ping') {
        // A second ping follows the whole history. The stranger sends it again if that has brought the key of another origin.
        const origins = attempt.offered.admissions() + views.peers.size;
        if (attempt.hasPushed && origins === attempt.origins) return end(session);
        attempt.origins = origins;
        reply = { ...EMPTY, vector: attempt.offered.vector() };
      }
      if (request.kind === 'push') {
        // A member also pushes its news unasked.
        attempt.hasPushed ||= request.batches[0]?.events[0]?.seq === 1;
        reply = yield* storing(session, attempt, request);
      }
      if (views.peers.get(session.peerId) === undefined) return reply;
      report('info', "a peer that was missing from this host's log has supplied its admission record", {
        peer: session.peerId,
      });
      return end(session);
    },
  };
}
