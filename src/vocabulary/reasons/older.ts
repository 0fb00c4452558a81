/**
 * Reads Arctic's own sentences in refusals that have no code, such as those of agents up to 1.7.
 * The patterns quote those releases, so they never change when a text is reworded.
 */
import { isPeerReasonCode, type PeerReason, type PeerReasonCode } from './peer.ts';

const PEER_SENTENCES: readonly (readonly [RegExp, PeerReasonCode])[] = [
  [/same private address/, 'same_private_address'],
  [/invalid signature/, 'invalid_signature'],
  [/license mismatch/, 'license_mismatch'],
  [/node limit/, 'node_limit'],
  [/is not bootstrapped/, 'not_bootstrapped'],
  [/has removed this host/, 'removed_there'],
  [/does not know this peer yet/, 'unknown_peer'],
  [/announced that it stops/, 'stopped'],
  [/connection refused/, 'refused'],
  [/connection timeout/, 'timeout'],
  [/connection reset/, 'reset'],
  [/host name not found/, 'not_found'],
  [/no route to host/, 'no_route'],
  [/answer too large/, 'too_large'],
  [/does not answer like an Arctic agent/, 'not_arctic'],
  [/answers do not verify/, 'unverified'],
  [/^it does not answer$/, 'silent'],
  [/peer already exists in cluster/, 'already_member'],
  [/leads back to this agent/, 'self'],
  [/was removed from this cluster/, 'removed'],
  [/did not issue the invitation/, 'other_issuer'],
  [/too old to list its cluster/, 'no_inventory'],
  [/has changed since it was listed/, 'inventory_changed'],
  [/too long to check/, 'history_too_long'],
  [/is joining another cluster/, 'join_unfinished'],
  [/no common protocol version/, 'protocol'],
  [/took too long or was answered before/, 'expired'],
  [/replaced during the handshake/, 'license_changed'],
  [/malformed message/, 'malformed'],
  [/too many handshakes at once/, 'busy'],
  [/catching up with its own history/, 'catching_up'],
  [/clock of the remote agent is ahead/, 'clock_ahead'],
  [/the remote agent is not ready/, 'not_ready'],
];

/** The `reason` of a peer's status, of `peer.unreachable` or of `handshake.failed`. The text counts only without a `code`. */
export const readPeerReason = (text: string, code?: unknown): PeerReason => ({
  code: isPeerReasonCode(code)
    ? code
    : (PEER_SENTENCES.find(([pattern]) => pattern.test(text))?.[1] ?? 'other'),
  text,
});

/** The `error` of a refused handshake. */
export const readRefusal = (error: string, code?: unknown): PeerReason =>
  readPeerReason(error.replace(/^handshake failed: /, ''), code);

/** The message of a 404 from an agent that lacks the operation. A missing resource has the same status and code. */
export const isUnknownOperation = (message: string): boolean => /^there is no [A-Z]+ \//.test(message);
