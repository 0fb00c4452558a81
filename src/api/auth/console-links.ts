/** Sign-in links of the console. A link holds a code, which this agent exchanges once for a token with read scopes. */
import { Type } from 'typebox';
import { covers, SCOPES, type Scope } from '../../commands/scopes.ts';
import { createSecret, hashSecret } from '../../identity/secrets.ts';
import type { ClientId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { type ApiContext, type App, emptyBody } from '../context.ts';
import { consoleIsOff } from '../handlers/console.ts';
import { strict } from '../schemas/fields.ts';
import { bearerOf } from './plain-requests.ts';

/** Time to copy a link into a browser and accept a certificate. */
const LINK_MS = 300_000;
/** Unused links of one credential. A further one replaces the oldest. */
const MOST_LINKS = 16;
const READ_SCOPES = SCOPES.filter((scope) => scope.endsWith('.read'));

interface Link {
  readonly clientId: ClientId;
  readonly scopes: readonly Scope[];
  readonly endsAt: number;
  /** The end of the token that asked for the link. A later one would let a stolen token renew itself. */
  readonly tokenEndsAt: number;
}

export function consoleLinkEndpoints(app: App, context: ApiContext): void {
  const { clock, random, tokens, revocations, views, options } = context;
  /** By the hash of the code, oldest first. */
  const links = new Map<string, Link>();

  app.post(
    '/v1/console/links',
    { preValidation: emptyBody, schema: { body: Type.Object({}, strict) } },
    ({ caller: { clientId, expiresAt, scopes: held } }, reply) => {
      if (options.consoleDirectory === undefined) throw consoleIsOff();
      if (clientId === null || expiresAt === null)
        throw new ArcticError(
          'INVALID_REQUEST',
          "a sign-in link needs a credential, not the recovery token. Create one with 'arctic credentials create --update-config'.",
        );
      const scopes = READ_SCOPES.filter((scope) => covers(held, scope));
      if (scopes.length === 0)
        throw new ArcticError(
          'INVALID_REQUEST',
          `the console needs one of the scopes ${READ_SCOPES.join(', ')}; the token of ${clientId} has none of them.`,
        );
      for (const [key, { endsAt }] of links) if (endsAt <= clock.now()) links.delete(key);
      const own = [...links].filter(([, link]) => link.clientId === clientId);
      for (const [key] of own.slice(0, 1 - MOST_LINKS)) links.delete(key);
      const secret = createSecret(random);
      const endsAt = Math.min(clock.now() + LINK_MS, expiresAt);
      links.set(hashSecret(secret), { clientId, scopes, endsAt, tokenEndsAt: expiresAt });
      return reply
        .code(201)
        .header('cache-control', 'no-store')
        .send({ secret, scopes, expires_at: isoTime(endsAt) });
    },
  );

  app.post(
    '/v1/console/sign-ins',
    { bodyLimit: 1_024, schema: { body: Type.Object({ secret: Type.String({ maxLength: 200 }) }, strict) } },
    ({ body }, reply) => {
      const key = hashSecret(body.secret);
      const link = links.get(key);
      links.delete(key);
      if (!link || link.endsAt <= clock.now() || views.credentials.get(link.clientId)?.revoked !== false)
        throw new ArcticError(
          'UNAUTHORIZED',
          "this sign-in link has already been used, has expired, or belongs to another agent. Run 'arctic console' for a new one.",
        );
      return reply.header('cache-control', 'no-store').send({
        access_token: tokens.issue(link.clientId, link.scopes, link.tokenEndsAt),
        token_type: 'Bearer',
        expires_in: Math.floor((link.tokenEndsAt - clock.now()) / 1_000),
        scope: link.scopes.join(' '),
      });
    },
  );

  app.post('/v1/console/sign-outs', async (request, reply) => {
    await revocations.revoke(
      await tokens.verify(bearerOf(request) ?? ''),
      'signed out',
      request.caller.address,
    );
    return reply.code(204).send();
  });
}
