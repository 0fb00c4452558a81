import formbody from '@fastify/formbody';
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox';
import type { FastifyRequest } from 'fastify';
import { misplacedCredential, refuseLockedOut, revokedCredential } from '../../commands/gate.ts';
import { covers, knownScopes, parseScopes, SCOPES } from '../../commands/scopes.ts';
import { networkOf } from '../../identity/network.ts';
import { secretMatches } from '../../identity/secrets.ts';
import { TOKEN_SECONDS } from '../../identity/tokens.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { parseClientId } from '../../vocabulary/ids.ts';
import type { ApiContext, App } from '../context.ts';
import { baseUrl } from '../http/proxy.ts';
import { challenge, HttpRefusal } from '../http/refusal.ts';
import { createRateLimit } from '../limits/rate-limit.ts';
import { TokenBody } from '../schemas/oauth.ts';

const FORM = 'application/x-www-form-urlencoded';
const FORM_LIMIT_BYTES = 16_384;
/**
 * A secret has 256 bits, so this protects the agent's time, not the secret. An address may come with a fleet of CLIs
 * behind it; one client at one address has no reason for more than a token now and then.
 */
const PER_ADDRESS = { burst: 60, perSecond: 2, maxKeys: 10_000 } as const;
const PER_CLIENT = { burst: 30, perSecond: 1, maxKeys: 10_000 } as const;

/** `POST /v1/oauth/token` (RFC 6749 4.4) and what describes it (RFC 8414, RFC 7517). */
export function oauthEndpoints(app: App, context: ApiContext): void {
  const { clock, tokens, views, identity } = context;
  const perAddress = createRateLimit(PER_ADDRESS, { clock });
  const perClient = createRateLimit(PER_CLIENT, { clock });

  const metadata = (request: FastifyRequest) => {
    const base = baseUrl(request);
    return {
      issuer: base,
      access_token_issuer: identity.peerId,
      token_endpoint: `${base}/v1/oauth/token`,
      jwks_uri: `${base}/.well-known/jwks.json`,
      grant_types_supported: ['client_credentials'],
      // There is no authorization endpoint, but the list must not be empty.
      response_types_supported: ['none'],
      subject_types_supported: ['public'],
      token_endpoint_auth_methods_supported: ['client_secret_basic', 'client_secret_post'],
      id_token_signing_alg_values_supported: ['EdDSA'],
      scopes_supported: SCOPES,
    };
  };
  app.get('/.well-known/openid-configuration', metadata);
  app.get('/.well-known/oauth-authorization-server', metadata);
  app.get('/.well-known/jwks.json', () => tokens.keys());

  // In a scope of its own, so that no other route takes forms.
  app.register(async (scope) => {
    await scope.register(formbody, { bodyLimit: FORM_LIMIT_BYTES });
    scope.removeContentTypeParser('application/json');
    scope.withTypeProvider<TypeBoxTypeProvider>().post(
      '/v1/oauth/token',
      {
        bodyLimit: FORM_LIMIT_BYTES,
        schema: { consumes: FORM, body: TokenBody },
      },
      (request, reply) => {
        const { address } = request.caller;
        const { clientId, secret } = clientOf(request, request.body);
        const wait = Math.max(
          perAddress.take(networkOf(address)),
          perClient.take(`${clientId} ${networkOf(address)}`),
        );
        if (wait > 0) {
          reply.header('retry-after', String(wait));
          throw new ArcticError('RATE_LIMITED', `too many token requests; try again in ${wait} s.`);
        }
        if (request.body.grant_type !== 'client_credentials') {
          throw fault('grant_type', 'must be client_credentials');
        }
        const id = parseClientId(clientId);
        const credential = id && views.credentials.get(id);
        const matches = secretMatches(secret, credential, clock.now());
        if (credential !== undefined && (!matches || credential.revoked))
          context.refusals.noteFailedSignIn(
            request,
            credential.client_id,
            matches ? 'revoked' : 'wrong secret',
          );
        if (credential === undefined || !matches)
          throw new ArcticError('UNAUTHORIZED', 'the client id or the client secret is wrong.');
        if (credential.revoked) throw revokedCredential(views, identity.peerId, credential.client_id);
        refuseLockedOut(context.peerSide, credential);
        const misplaced = misplacedCredential(views, identity.peerId, credential);
        if (misplaced !== undefined) throw misplaced;
        const held = knownScopes(credential.scopes);
        request.caller = { ...request.caller, kind: 'client', clientId: credential.client_id };
        const asked = request.body.scope?.split(' ').filter((one) => one !== '');
        const scopes = asked === undefined || asked.length === 0 ? held : parseScopes(asked, '/scope');
        const wider = scopes.filter((one) => !covers(held, one));
        if (wider.length > 0) {
          throw new ArcticError(
            'FORBIDDEN',
            `${credential.client_id} does not have the scope ${wider.join(', ')}; it has ${held.join(', ')}.`,
            [{ pointer: '/scope', message: 'is wider than the credential' }],
          );
        }
        context.credentialUse.note(credential.client_id, { address, correlationId: request.id });
        // RFC 6749 5.1: nobody on the way may keep it.
        return reply.headers({ 'cache-control': 'no-store', pragma: 'no-cache' }).send({
          access_token: tokens.issue(credential.client_id, scopes),
          token_type: 'Bearer',
          expires_in: TOKEN_SECONDS,
          scope: scopes.join(' '),
        });
      },
    );
  });
}

/** From HTTP Basic (RFC 6749 2.3.1: each part form-encoded) or from the form; not from both. */
function clientOf(
  request: FastifyRequest,
  body: { readonly client_id?: string; readonly client_secret?: string },
): { readonly clientId: string; readonly secret: string } {
  const { authorization } = request.headers;
  if (authorization === undefined) {
    if (body.client_id === undefined && body.client_secret === undefined) throw unauthenticated();
    if (body.client_id === undefined) throw fault('client_id', 'is required');
    if (body.client_secret === undefined) throw fault('client_secret', 'is required');
    return { clientId: body.client_id, secret: body.client_secret };
  }
  if (body.client_secret !== undefined) {
    throw fault('client_secret', 'is both in the form and in the Authorization header; send it once');
  }
  const encoded = /^Basic ([A-Za-z0-9+/]+=*)$/i.exec(authorization)?.[1];
  const text = Buffer.from(encoded ?? '', 'base64').toString('utf8');
  const colon = text.indexOf(':');
  if (encoded === undefined || colon === -1) {
    throw new ArcticError('UNAUTHORIZED', 'the Authorization header of a token request must be HTTP Basic.');
  }
  try {
    const decode = (part: string) => decodeURIComponent(part.replaceAll('+', ' '));
    return { clientId: decode(text.slice(0, colon)), secret: decode(text.slice(colon + 1)) };
  } catch {
    throw new ArcticError('UNAUTHORIZED', 'the Authorization header of a token request is not well formed.');
  }
}

/** Ansible's `uri` and Python's urllib send HTTP Basic only after a challenge. */
const unauthenticated = () =>
  new HttpRefusal(
    new ArcticError(
      'UNAUTHORIZED',
      'the token request has no client ID. Send client_id and client_secret in the form body, or use HTTP Basic authentication.',
    ),
    { headers: { 'www-authenticate': challenge('Basic') } },
  );

const fault = (field: string, message: string) =>
  new ArcticError('INVALID_REQUEST', `${field} ${message}.`, [{ pointer: `/${field}`, message }]);
