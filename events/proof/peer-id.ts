import { hash } from 'node:crypto';
import type { PeerId } from '../../src/vocabulary/brand.ts';

/** Separates this digest from every other one that is made of a key. */
const DOMAIN = Buffer.from('arctic/peer-id/v1\0', 'latin1');
/** ULIDs, which older peers are named by, begin with 0 until the year 3084. */
const DERIVED = 'peer_7';
const CROCKFORD = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
/** With the first one, as many as a ULID has. */
const DIGITS = 25;

/** The id that a key has: 125 bits of its digest, in the form of a ULID. Nobody finds a second key for it. */
export function peerIdOf(publicKey: Uint8Array): PeerId {
  const bits = BigInt(`0x${hash('sha256', Buffer.concat([DOMAIN, publicKey]), 'hex')}`);
  const digit = (at: number): string => CROCKFORD[Number((bits >> BigInt(256 - 5 * (at + 1))) & 31n)] ?? '';
  return `${DERIVED}${Array.from({ length: DIGITS }, (_, at) => digit(at)).join('')}` as PeerId;
}

/** A question about the past folds the same admissions once for each member, and more often. */
const provenKeys = new Map<PeerId, string>();
const MAX_PROVEN_KEYS = 5_000;

/**
 * Whether this may be the peer's key (base64). An id made of a key has that one alone, whoever says otherwise and whenever.
 * Older peers' ids were drawn at random and tell nothing of their keys.
 */
export function mayBeKeyOf(peer: PeerId, publicKey: string): boolean {
  if (!isMadeOfKey(peer)) return true;
  if (provenKeys.get(peer) === publicKey) return true;
  const bytes = Buffer.from(publicKey, 'base64');
  // One text a key: others are compared with it as it stands.
  if (bytes.toString('base64') !== publicKey || peerIdOf(bytes) !== peer) return false;
  if (provenKeys.size >= MAX_PROVEN_KEYS) provenKeys.clear();
  provenKeys.set(peer, publicKey);
  return true;
}

export const isMadeOfKey = (peer: PeerId): boolean => peer.startsWith(DERIVED);
