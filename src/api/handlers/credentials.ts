import { isDeepStrictEqual } from 'node:util';
import { Type } from 'typebox';
import {
  decideCreateCredential,
  decideRenameCredential,
  decideRevokeCredential,
  decideRotateCredential,
  requireCredential,
  requireSharedCredential,
} from '../../commands/credentials.ts';
import { parseScopes } from '../../commands/scopes.ts';
import { createSecret, hashSecret } from '../../identity/secrets.ts';
import type { ClientId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { type ApiContext, type App, commandOf, etag } from '../context.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { credentialResource } from '../resources.ts';
import { CreateCredentialBody, CredentialParams, RenameCredentialBody } from '../schemas/credentials.ts';

const ListQuery = Type.Object({ ...PagingQuery }, { additionalProperties: false });

export function credentialEndpoints(app: App, context: ApiContext): void {
  const { views, executor, random, clock } = context;

  app.get('/v1/credentials', { schema: { querystring: ListQuery } }, (request) => {
    const live = views.credentials.list().filter((one) => !one.revoked);
    const { items, next_cursor } = pageOf(live, request.query, (one) => ({
      hlc: one.created_hlc,
      id: one.client_id,
    }));
    return { credentials: items.map((one) => credentialResource(context, one)), next_cursor };
  });

  app.post('/v1/credentials', { schema: { body: CreateCredentialBody } }, (request, reply) => {
    const secret = createSecret(random);
    const { result } = executor.execute(commandOf(request), (now, at) =>
      decideCreateCredential(
        now,
        {
          name: request.body.name,
          scopes: request.body.scopes && parseScopes(request.body.scopes, '/scopes'),
          callerScopes: request.caller.scopes,
          secretHash: hashSecret(secret),
        },
        at,
      ),
    );
    const credential = result && views.credentials.get(result);
    if (credential === undefined) throw shownBefore();
    return reply
      .code(201)
      .header('etag', etag(credential.version))
      .send({ ...credentialResource(context, credential), client_secret: secret });
  });

  /** A listed credential may be written back. Edited scopes are refused, because ignoring them would look like success. */
  const requireSameScopes = async ({ body, params }: { body: unknown; params: { client_id: string } }) => {
    if (typeof body !== 'object' || body === null || !('scopes' in body)) return;
    if (isDeepStrictEqual(body.scopes, requireCredential(views, params.client_id as ClientId).scopes)) return;
    const message = 'cannot be changed; create another credential and revoke this one';
    throw new ArcticError('INVALID_REQUEST', `the scopes of a credential ${message}.`, [
      { pointer: '/scopes', message },
    ]);
  };

  app.put(
    '/v1/credentials/:client_id',
    { schema: { params: CredentialParams, body: RenameCredentialBody }, preValidation: requireSameScopes },
    (request, reply) => {
      const clientId = request.params.client_id as ClientId;
      const command = { clientId, name: request.body.name, callerScopes: request.caller.scopes };
      executor.execute(commandOf(request, clientId), (now, at) => decideRenameCredential(now, command, at));
      const credential = requireCredential(views, clientId);
      return reply.header('etag', etag(credential.version)).send(credentialResource(context, credential));
    },
  );

  app.delete('/v1/credentials/:client_id', { schema: { params: CredentialParams } }, (request, reply) => {
    const id = request.params.client_id as ClientId;
    executor.execute(commandOf(request, id), (now, at) =>
      decideRevokeCredential(now, id, request.caller.clientId, at),
    );
    return reply.code(204).send();
  });

  app.get('/v1/cluster/credentials', (request, reply) => {
    const credential = requireSharedCredential(views, request.caller.clientId);
    const until = credential.previous[0]?.valid_until_ms;
    return reply.header('etag', etag(credential.version)).send({
      ...credentialResource(context, credential),
      previous_secret_valid_until: until !== undefined && until > clock.now() ? isoTime(until) : null,
    });
  });

  app.post('/v1/cluster/credentials/rotate', (request) => {
    const secret = createSecret(random);
    const { clientId, scopes } = request.caller;
    const shared = requireSharedCredential(views, clientId);
    const { result } = executor.execute(commandOf(request, shared.client_id), (now, at) =>
      decideRotateCredential(
        now,
        { callerClientId: clientId, callerScopes: scopes, secretHash: hashSecret(secret) },
        at,
      ),
    );
    if (result === undefined) throw shownBefore();
    return {
      client_id: result.clientId,
      client_secret: secret,
      previous_secret_valid_until: isoTime(result.previousValidUntil),
    };
  });
}

/** A secret exists once, in the first answer; a repetition cannot give it again. */
const shownBefore = () =>
  new ArcticError(
    'ALREADY_EXISTS',
    'the secret is shown only once, and was already returned to an earlier request with this Idempotency-Key. To get a new secret, send a new Idempotency-Key.',
  );
