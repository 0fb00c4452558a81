import { createHash, timingSafeEqual } from 'node:crypto';
import type { Random } from '../vocabulary/clock.ts';

/** What verification needs of a credential. */
export interface StoredSecret {
  readonly secret_hash: string;
  /** Secrets before it, and until when (milliseconds since the epoch) each is still taken. */
  readonly previous: readonly { readonly secret_hash: string; readonly valid_until_ms: number }[];
}

/** 256 random bits leave nothing to guess, so one SHA-256 is the right hash and a slow one would only cost. */
const SECRET_BYTES = 32;

export const createSecret = (random: Random): string =>
  `sec_${Buffer.from(random.bytes(SECRET_BYTES)).toString('base64url')}`;

/** `sha256:` and base64url, as it is stored and replicated. */
export const hashSecret = (secret: string): string =>
  `sha256:${createHash('sha256').update(secret, 'utf8').digest('base64url')}`;

/**
 * Whether a secret is the credential's current one, or an earlier one inside its grace period. Takes the same time whatever the
 * secret, and for a client that does not exist (`stored` undefined) as long as for one that was rotated once.
 */
export function secretMatches(secret: string, stored: StoredSecret | undefined, nowMs: number): boolean {
  const offered = hashSecret(secret);
  const current = constantTimeEqual(offered, stored?.secret_hash ?? NOBODY);
  const earlier = stored === undefined || stored.previous.length === 0 ? [NEVER] : stored.previous;
  // Each is compared, whether one before it was right or not.
  const inGrace = earlier.map(
    (one) => constantTimeEqual(offered, one.secret_hash) && nowMs < one.valid_until_ms,
  );
  return current || inGrace.includes(true);
}

/** No text hashes to this: it is not base64url. */
const NOBODY = `sha256:${'!'.repeat(43)}`;
const NEVER = { secret_hash: NOBODY, valid_until_ms: 0 } as const;

/** Compares digests of both, so that neither content nor length shows in the time taken. */
export function constantTimeEqual(a: string, b: string): boolean {
  const digest = (text: string) => createHash('sha256').update(text, 'utf8').digest();
  return timingSafeEqual(digest(a), digest(b));
}
