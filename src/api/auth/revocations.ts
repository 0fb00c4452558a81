/** Access tokens that were revoked before their expiry. Every member accepts a token, so its revocation is an event. */
import type { AnyNewEvent, Entry, StoredEvent } from '../../../events/envelope.ts';
import { outlineOf } from '../../../events/log/outline.ts';
import { CLOCK_TOLERANCE_SECONDS, type TokenClaims } from '../../identity/tokens.ts';
import { calling } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { newCorrelationId } from '../../vocabulary/ids.ts';
import { createRateLimit } from '../limits/rate-limit.ts';
import type { ApiDeps } from '../ports.ts';

const TYPES = ['token.revoked', 'token.revoked_locally'] as const;
const isRevocation = ({ type }: StoredEvent): boolean => TYPES.some((one) => one === type);
/** Events that the tokens of one credential can cause: 100 at once, then 100 a day. A script may expose a new token every minute. */
const EVENTS = { burst: 100, perSecond: 100 / 86_400, maxKeys: 10_000 } as const;

export interface Revocations {
  has(token: TokenClaims): boolean;
  /** This agent refuses the token from this tick on. Gives false if the other members may still accept it. Never rejects. */
  revoke(token: TokenClaims, reason: 'signed out' | 'sent in plain HTTP', address: string): Promise<boolean>;
  stop(): void;
}

export function createRevocations({ log, clock, ids, executor, logger }: ApiDeps): Revocations {
  /** By the token's ID: the time from which it fails verification anyway. */
  const revoked = new Map<string, number>();
  /** Those of them that an event has revoked on all members. */
  const shared = new Set<string>();
  const events = createRateLimit(EVENTS, { clock });

  function add(tokenId: string, expiresAt: number): void {
    const until = expiresAt + CLOCK_TOLERANCE_SECONDS * 1_000;
    if (until > Math.max(clock.now(), revoked.get(tokenId) ?? 0)) revoked.set(tokenId, until);
  }

  function follow(all: readonly Entry[]): void {
    for (const event of all)
      if (event.type === 'token.revoked' || event.type === 'token.revoked_locally') {
        add(event.data.token_id, event.data.expires_at_ms);
        if (event.type === 'token.revoked' && revoked.has(event.data.token_id))
          shared.add(event.data.token_id);
      }
  }
  for (const page of log.pages({ types: TYPES })) follow(page);

  return {
    stop: log.subscribe((all) => follow(outlineOf(all).filter(isRevocation).map(log.check))),
    has: ({ tokenId }) => revoked.has(tokenId),
    async revoke({ tokenId, clientId, expiresAt }, reason, address) {
      if (revoked.has(tokenId)) return shared.has(tokenId);
      for (const [id, until] of revoked)
        if (until < clock.now()) for (const all of [revoked, shared]) all.delete(id);
      add(tokenId, expiresAt);
      logger.info({ client_id: clientId, reason, address }, 'an access token was revoked');
      if (events.take(clientId) > 0) return false;
      const data = { token_id: tokenId, expires_at_ms: expiresAt, reason };
      const record = (type: (typeof TYPES)[number]) =>
        executor.executeInSlices(
          { actor: { kind: 'system', id: null, address }, correlationId: newCorrelationId(ids) },
          () => calling(() => ({ events: [{ type, entity: clientId, data } as AnyNewEvent], result: null })),
        );
      try {
        // The executor refuses the shared event during an upgrade, and while this host may not write changes.
        await record('token.revoked').catch((error: unknown) =>
          error instanceof ArcticError ? record('token.revoked_locally') : Promise.reject(error),
        );
      } catch (error) {
        logger.warn({ err: error, client_id: clientId }, 'the revocation of a token was not recorded');
      }
      return shared.has(tokenId);
    },
  };
}
