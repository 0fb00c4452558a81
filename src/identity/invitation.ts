/**
 * The secret of an invitation: 16 random bytes and a fingerprint of the issuing member's key. A new host shows the secret only
 * to the agent that has proved that key. It has the form of a client secret, so logs and bundles mask it.
 */
import { hash } from 'node:crypto';
import type { Random } from '../vocabulary/clock.ts';

const PREFIX = 'sec_';
const HALF = 16;

const fingerprint = (publicKey: Uint8Array): Buffer => hash('sha256', publicKey, 'buffer').subarray(0, HALF);

const pinOf = (secret: string): Buffer =>
  Buffer.from(secret.slice(PREFIX.length), 'base64url').subarray(HALF);

export const createInvitationSecret = (issuerKey: Uint8Array, random: Random): string =>
  PREFIX + Buffer.concat([random.bytes(HALF), fingerprint(issuerKey)]).toString('base64url');

/** The secret that a host makes for itself. It pins the same member as the shared one. */
export const createOwnSecret = (shared: string, random: Random): string =>
  PREFIX + Buffer.concat([random.bytes(HALF), pinOf(shared)]).toString('base64url');

export const isIssuedBy = (secret: string, publicKey: Uint8Array): boolean =>
  pinOf(secret).equals(fingerprint(publicKey));
