import type { AnyNewEvent } from '../../events/envelope.ts';
import { isConsent } from '../../events/roles/consent.ts';
import { isLimited } from '../../projections/roles.ts';
import type { LicenseDocumentView, Views } from '../../projections/views.ts';
import { decideAdmitOnTerms, vacated } from '../commands/admission-terms.ts';
import type { AdmissionTerms } from '../commands/contract.ts';
import type { DecisionContext } from '../commands/decision.ts';
import { decideImportNothing, refuseOtherPeers } from '../commands/imports.ts';
import { closingEvents, decideUseInvitation } from '../commands/invitations.ts';
import { licenseStateAt } from '../commands/license-state.ts';
import { isBeforeGate, requireReadsSites } from '../commands/release-gate.ts';
import { isUnclaimed } from '../commands/unclaimed.ts';
import { hashSecret } from '../identity/secrets.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { Ids } from '../vocabulary/ids.ts';
import { HandshakeError, otherReason } from '../vocabulary/reasons/peer.ts';
import { FAILURES, toError } from './failures.ts';
import type { AdmissionCandidate, JoinContext } from './machine/core.ts';

export interface AdmissionDeps {
  readonly views: Views;
  readonly localPeer: PeerId;
  readonly ids: Ids;
  readonly now: () => number;
  readonly fraction: () => number;
}

/** The license that is in force once both clusters are one: the latest issued, ties to the larger id (as the fold has it). */
function laterIssued(a: LicenseDocumentView, b: LicenseDocumentView): LicenseDocumentView {
  const difference = Date.parse(a.issued_at) - Date.parse(b.issued_at);
  return difference > 0 || (difference === 0 && a.license_id > b.license_id) ? a : b;
}

/**
 * A join puts one license in the place of two, for good: an earlier one cannot be installed again. So the one that stays must give
 * both sides at least what they have. Both ask this of the same two, so neither admits the other.
 */
function refuseLesser(ours: LicenseDocumentView, theirs: LicenseDocumentView): void {
  const stays = laterIssued(ours, theirs);
  const goes = stays === ours ? theirs : ours;
  const lesser =
    Date.parse(stays.expires_at) < Date.parse(goes.expires_at) ||
    stays.max_nodes < goes.max_nodes ||
    stays.max_services < goes.max_services;
  if (stays.license_id === goes.license_id || !lesser) return;
  const terms = ({ license_id, expires_at, max_nodes, max_services }: LicenseDocumentView): string =>
    `${license_id} (until ${expires_at.slice(0, 10)}, nodes ${max_nodes}, services ${max_services})`;
  // The other side reads 300 characters of it.
  throw new HandshakeError(
    'HANDSHAKE_FAILED',
    otherReason(
      `${terms(stays)} was issued later and would replace license ${terms(goes)}; install one license on both sides first`,
    ),
  );
}

/** A license that is past its grace period admits nobody. */
function refuseSpent({ license_id, expires_at }: LicenseDocumentView, now: number): void {
  if (licenseStateAt(expires_at, now) === 'read_only')
    throw new HandshakeError(
      'LICENSE_EXPIRED',
      otherReason(`license ${license_id} expired on ${expires_at}; install a new one first`),
    );
}

/** The caller's operator may have meant to add this host or to join it. An invitation serves both. */
const notUnclaimed = () =>
  new HandshakeError(
    'HANDSHAKE_FAILED',
    otherReason(
      'that host is in use, or was bootstrapped more than 24 hours ago, so the join requires an invitation; ' +
        "run 'arctic peers invite' on a member of the cluster, and 'arctic setup --join TOKEN' on the new host",
    ),
  );

/**
 * Whether a peer that has proved itself is admitted. A merge brings a whole cluster along, so the node cap counts the
 * union of both, and their licenses are compared; everything else is the decision's own affair.
 */
export function createAdmission(
  deps: AdmissionDeps,
): (candidate: AdmissionCandidate, context: JoinContext) => readonly AnyNewEvent[] | ArcticError {
  return (candidate, context) => {
    const license = deps.views.license();
    if (license === undefined) return toError(FAILURES.unavailable);
    const at: DecisionContext = {
      now: deps.now(),
      actor: context.actor,
      localPeer: deps.localPeer,
      ids: deps.ids,
      fraction: deps.fraction,
      fence: undefined,
    };
    if (isLimited(deps.views, deps.localPeer))
      return new HandshakeError(
        'HANDSHAKE_FAILED',
        otherReason("a limited member cannot admit peers; run 'arctic peers invite' on a full member"),
      );
    try {
      // First, so that a host without an invitation learns nothing about the cluster from the other refusals.
      const { peer_id: peer, public_key, consent: signature, invited } = candidate;
      const secret = invited ? undefined : candidate.invitation;
      const signed = signature === undefined ? undefined : { public_key, signature };
      const consent = signed && isConsent(signed, peer, deps.localPeer) ? signed : undefined;
      if (!invited && secret === undefined && !isUnclaimed(deps.views, deps.localPeer, at.now))
        throw notUnclaimed();
      const { events, result: invitation } =
        secret === undefined
          ? { events: [], result: undefined }
          : decideUseInvitation(deps.views, { peer, secretHash: hashSecret(secret), consent }, at);
      const returns = candidate.terms?.areDefault && deps.views.peers.get(peer) !== undefined;
      const terms: AdmissionTerms = invitation ?? (returns ? undefined : candidate.terms) ?? {};
      const isFull = terms.reach === undefined && !isLimited(deps.views, peer);
      const merges = candidate.merges && isFull;
      if (candidate.isGuest && !merges) refuseOtherPeers(deps.views, candidate, deps.localPeer);
      const voided = candidate.isGuest && isFull && !merges ? decideImportNothing(deps.views, candidate) : [];
      const union = new Set<PeerId>([...candidate.members, candidate.peer_id]);
      for (const peer of vacated(deps.views, terms).peers.list())
        if (peer.membership === 'member') union.add(peer.id);
      if (union.size > laterIssued(license, candidate.license).max_nodes) return toError(FAILURES.nodeLimit);
      refuseSpent(candidate.license, at.now);
      refuseLesser(license, candidate.license);
      requireReadsSites(deps.views, candidate);
      const admitted = { ...candidate, invited: invited || invitation !== undefined, consent };
      // Without the event, a member of 1.11 would admit every host that has the license.
      const closure =
        candidate.isGuest && isBeforeGate(deps.views, candidate.version) ? closingEvents(deps.views) : [];
      return [
        ...decideAdmitOnTerms(deps.views, admitted, terms, at).events,
        ...events,
        ...voided,
        ...closure,
      ];
    } catch (error) {
      if (error instanceof ArcticError) return error;
      throw error;
    }
  };
}
