import { MIN_PEER_VERSION } from '../../events/release.ts';
import type { ArcticError, ErrorCode, ErrorDetail } from '../vocabulary/errors.ts';
import {
  HandshakeError,
  handshakeText,
  otherReason,
  type PeerReason,
  peerReason,
} from '../vocabulary/reasons/peer.ts';

/** Why bytes did not reach a peer or no answer came back. */
export type TransportFault =
  'refused' | 'timeout' | 'reset' | 'not_found' | 'no_route' | 'too_large' | 'not_arctic';

/** A handshake that did not come about. `text` is what people see, word for word the troubleshooting page's where it has one. */
export interface HandshakeFailure {
  readonly code: ErrorCode;
  readonly reason: PeerReason;
  readonly text: string;
  /** Another try may help; false: nothing changes until somebody changes something. */
  readonly retry: boolean;
  /** The other side does not know us yet, but may learn of us by gossip. */
  readonly unknown?: boolean;
}

const failed = (code: ErrorCode, reason: PeerReason, retry = false): HandshakeFailure => ({
  code,
  reason,
  text: handshakeText(reason),
  retry,
});

export const FAILURES = {
  licenseMismatch: failed('LICENSE_MISMATCH', peerReason('license_mismatch')),
  invalidSignature: failed('HANDSHAKE_FAILED', peerReason('invalid_signature')),
  nodeLimit: failed('NODE_LIMIT_EXCEEDED', peerReason('node_limit')),
  alreadyMember: failed('ALREADY_EXISTS', peerReason('already_member')),
  self: failed('HANDSHAKE_FAILED', peerReason('self')),
  removed: failed('HANDSHAKE_FAILED', peerReason('removed')),
  /** What the one before means to the peer that is told so. */
  removedThere: failed('HANDSHAKE_FAILED', peerReason('removed_there')),
  remoteNotBootstrapped: failed('HANDSHAKE_FAILED', peerReason('not_bootstrapped')),
  otherIssuer: failed('HANDSHAKE_FAILED', peerReason('other_issuer')),
  inventoryChanged: failed('CONFLICT', peerReason('inventory_changed')),
  joinUnfinished: failed('UNAVAILABLE', peerReason('join_unfinished'), true),
  protocol: failed('HANDSHAKE_FAILED', peerReason('protocol')),
  unknownPeer: {
    ...failed('HANDSHAKE_FAILED', peerReason('unknown_peer'), true),
    unknown: true,
  } satisfies HandshakeFailure,
  expired: failed('HANDSHAKE_FAILED', peerReason('expired'), true),
  licenseChanged: failed('HANDSHAKE_FAILED', peerReason('license_changed'), true),
  malformed: failed('HANDSHAKE_FAILED', peerReason('malformed')),
  busy: failed('RATE_LIMITED', peerReason('busy'), true),
  catchingUp: failed('UNAVAILABLE', peerReason('catching_up'), true),
  clockAhead: failed('UNAVAILABLE', peerReason('clock_ahead')),
  unavailable: failed('HANDSHAKE_FAILED', peerReason('not_ready'), true),
} as const satisfies Readonly<Record<string, HandshakeFailure>>;

/** The version is not signed yet, so only its numbers reach a log. */
export const tooOld = ({
  name,
  version,
}: {
  readonly name: string;
  readonly version: string;
}): HandshakeFailure =>
  failed(
    'HANDSHAKE_FAILED',
    otherReason(
      `${name} runs ${/^v?[\d.]+/.exec(version)?.[0] ?? 'an unknown version'}, and an agent before v${MIN_PEER_VERSION} cannot share a cluster with this one; run 'arctic agent upgrade' on ${name}`,
    ),
  );

export const transportFailure = (fault: TransportFault): HandshakeFailure =>
  failed('HANDSHAKE_FAILED', peerReason(fault), fault !== 'not_arctic' && fault !== 'too_large');

/** A portal, a proxy or another agent at the same private address answers like this. */
export const mayBeForeign = ({ reason }: HandshakeFailure): boolean =>
  ['not_arctic', 'malformed', 'not_ready', 'busy', 'invalid_signature', 'not_bootstrapped'].includes(
    reason.code,
  );

/** A refusal of the pure admission decision, in the handshake's words. */
export function admissionFailure(error: ArcticError): HandshakeFailure {
  switch (error.code) {
    case 'NODE_LIMIT_EXCEEDED':
      return FAILURES.nodeLimit;
    case 'LICENSE_MISMATCH':
      return FAILURES.licenseMismatch;
    case 'ALREADY_EXISTS':
      return FAILURES.alreadyMember;
    default:
      return failed(error.code, error instanceof HandshakeError ? error.reason : otherReason(error.message));
  }
}

export const toError = (failure: HandshakeFailure, details: readonly ErrorDetail[] = []): ArcticError =>
  new HandshakeError(failure.code, failure.reason, details);

/** HTTP status with which a responder says it; 503 tells the initiator to come again. */
export const statusOf = (failure: HandshakeFailure): number =>
  failure.code === 'RATE_LIMITED' ? 429 : failure.retry ? 503 : toError(failure).status;

/** Printable ASCII: the text of an unauthenticated refusal ends in logs and on terminals. */
const PRINTABLE = /^[\x20-\x7e]{1,300}$/;

/** What a refusal of the other side means here. It is not authenticated, so it can only end or delay this one handshake. */
export function remoteFailure(status: number, body: unknown): HandshakeFailure {
  const field = (name: string): unknown =>
    typeof body === 'object' && body !== null ? Reflect.get(body, name) : undefined;
  const text = field('error');
  const known = Object.values(FAILURES).find(({ reason }) => reason.code === field('reason'));
  if (known === FAILURES.alreadyMember) return FAILURES.unavailable;
  if (known === FAILURES.removed) return FAILURES.removedThere;
  if (known !== undefined) return known;
  if (field('code') === 'NOT_BOOTSTRAPPED') return FAILURES.remoteNotBootstrapped;
  if (status === 429) return FAILURES.busy;
  if (status >= 500 || status === 408) return FAILURES.unavailable;
  return typeof text === 'string' && PRINTABLE.test(text)
    ? failed('HANDSHAKE_FAILED', otherReason(text.replace(/^handshake failed: /, '')))
    : transportFailure('not_arctic');
}
