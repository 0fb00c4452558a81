/** Why a peer cannot be reached, or why a handshake with it failed. */
import { ArcticError, type ErrorCode, type ErrorDetail } from '../errors.ts';
import type { Reason } from './reason.ts';

const TEXTS = {
  refused: 'connection refused',
  timeout: 'connection timeout',
  reset: 'connection reset',
  not_found: 'host name not found',
  no_route: 'no route to host',
  too_large: 'answer too large',
  not_arctic: 'the address does not answer like an Arctic agent',
  silent: 'it does not answer',
  unreported: 'this host keeps no session with it, and no full member reports its state',
  unverified: 'its answers do not verify',
  stopped: 'the peer announced that it stops',
  receives_nothing: "it responds, but does not receive this host's changes",
  other_history: 'it holds another history of this host, so it receives no changes',
  same_private_address: 'it does not answer, and this host has the same private address',
  invalid_signature: 'invalid signature',
  license_mismatch: 'license mismatch',
  node_limit: 'node limit exceeded',
  not_bootstrapped: 'the remote agent is not bootstrapped; run `arctic bootstrap` against it first',
  removed_there:
    'the remote agent has removed this host from its cluster; add this host there, or the remote one on a third member ' +
    '(`arctic peers add HOST:PORT`); if both fail, install this host again and invite it',
  unknown_peer: 'the remote agent does not know this peer yet',
  already_member: 'peer already exists in cluster',
  self: 'the address leads back to this agent',
  removed:
    'the peer was removed from this cluster; re-bootstrap it, which gives it a new identity, and add it again',
  other_issuer:
    'the agent at this address did not issue the invitation; use the address of the member that did',
  inventory_changed: "the remote cluster has changed since it was listed; run 'arctic peers add' again",
  join_unfinished:
    "the remote agent is joining another cluster and cannot admit peers until then; repeat that join, or run 'arctic peers add' there",
  protocol: 'no common protocol version; upgrade the older agent',
  expired: 'the handshake took too long or was answered before',
  license_changed: 'the license was replaced during the handshake',
  malformed: 'malformed message',
  busy: 'too many handshakes at once',
  catching_up: 'the remote agent is catching up with its own history',
  clock_ahead: "the clock of the remote agent is ahead of its peers'; set it, and add the peer again",
  not_ready: 'the remote agent is not ready',
} as const;

/** `other` has no remedy of its own, and no fixed text. */
export type PeerReasonCode = keyof typeof TEXTS | 'other';
export type PeerReason = Reason<PeerReasonCode>;

export const peerReason = (code: keyof typeof TEXTS): PeerReason => ({ code, text: TEXTS[code] });
export const otherReason = (text: string): PeerReason => ({ code: 'other', text });

/** A newer agent may send a code that this one lacks. */
export const isPeerReasonCode = (code: unknown): code is PeerReasonCode =>
  code === 'other' || (typeof code === 'string' && Object.hasOwn(TEXTS, code));

export const handshakeText = ({ code, text }: PeerReason): string =>
  code === 'already_member' ? text : `handshake failed: ${text}`;

export class HandshakeError extends ArcticError {
  readonly reason: PeerReason;

  constructor(code: ErrorCode, reason: PeerReason, details: readonly ErrorDetail[] = []) {
    super(code, handshakeText(reason), details);
    this.reason = reason;
  }
}
