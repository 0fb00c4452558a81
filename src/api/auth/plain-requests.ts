/** Decides which requests may arrive without TLS, before any handler sees them. */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { isSyncOnly } from '../../commands/scopes.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import type { ApiContext } from '../context.ts';
import { errorBody } from '../http/error-answers.ts';
import { isEncrypted, isOwnSocket, plainAddress, withinAny } from '../http/proxy.ts';
import { HOP_HEADER } from './hop.ts';

const PROBES = new Set(['/livez', '/readyz', '/v1/cluster/identity']);
const SYNC = '/v1/cluster/sync';
/** Gossip seals these itself. A path with a dot or an escape could lead the router elsewhere. */
const SEALED = /^\/v1\/peer\/[\w/-]*$/;

export const bearerOf = ({ headers }: Pick<IncomingMessage, 'headers'>): string | undefined =>
  /^Bearer ([^\s]+)$/i.exec(headers.authorization ?? '')?.[1];

function secureUrl({ headers }: IncomingMessage, path: string): string {
  const host = /^[\w.:[\]-]{1,260}$/.test(headers.host ?? '') ? headers.host : 'HOST:PORT';
  return `https://${host}${/^\/[\w./-]{0,200}$/.test(path) ? path : '/'}`;
}

/** No redirect: a client would follow it, and send its secret in plain again with every request. */
function refuse(response: ServerResponse, sentences: readonly (string | false)[]): void {
  const refusal = new ArcticError('INVALID_REQUEST', sentences.filter(Boolean).join(' '));
  const body = JSON.stringify(errorBody(refusal));
  response.writeHead(refusal.status, {
    'content-type': 'application/json; charset=utf-8',
    'content-length': Buffer.byteLength(body),
    connection: 'close',
  });
  response.end(body);
}

export function screenPlain(context: ApiContext, handler: RequestListener): RequestListener {
  const { tokens, revocations, recovery, logger } = context;
  const isProxy = withinAny(context.options.trustedProxies);

  /** A client of a service never has an address of this host or of a proxy (service-clients.ts). */
  const isProtected = ({ socket, headers }: IncomingMessage): boolean =>
    isEncrypted(socket) ||
    (context.isHeld?.(socket) !== true &&
      (isOwnSocket(socket) || (isProxy(socket.remoteAddress) && headers['x-forwarded-proto'] !== 'http')));

  async function screenSecrets(request: IncomingMessage, response: ServerResponse, path: string) {
    const { headers, method } = request;
    const address = plainAddress(request.socket.remoteAddress);
    const [token, breakGlass] = [bearerOf(request), headers['x-arctic-recovery']];
    const claims = token === undefined ? undefined : await tokens.verify(token).catch(() => undefined);
    const isExposed = claims !== undefined && !isSyncOnly(claims.scopes);
    const isSync = method === 'POST' && path === SYNC;
    // The gatekeeper explains a token that is missing or has expired.
    if (isSync && !isExposed && breakGlass === undefined && !(HOP_HEADER in headers))
      return handler(request, response);
    const isRecovery = breakGlass !== undefined && recovery.matches(String(breakGlass));
    if (isRecovery) {
      logger.warn({ address }, 'the recovery token arrived in plain HTTP, and is replaced');
      recovery.renew();
    }
    const isOnlyHere = isExposed && !(await revocations.revoke(claims, 'sent in plain HTTP', address));
    refuse(response, [
      'this agent refuses the request in plain HTTP.',
      (isExposed || isRecovery) && 'Its token crossed the network unencrypted, and is now revoked.',
      isOnlyHere &&
        `Other members may still accept it, so run 'arctic credentials revoke ${claims.clientId}'.`,
      path === '/v1/oauth/token' && 'If it held a client secret, replace that credential.',
      isSync && "Plain HTTP needs a token from 'arctic credentials token', which can only trigger a sync.",
      `Use ${secureUrl(request, path)}`,
    ]);
  }

  return (request, response) => {
    if (isProtected(request)) return handler(request, response);
    const { socket, headers, method } = request;
    const [path = ''] = (request.url ?? '').split('?');
    const reads = method === 'GET' || method === 'HEAD';
    if (
      !['authorization', 'x-arctic-recovery', 'x-arctic-peer', HOP_HEADER].some((name) => name in headers)
    ) {
      // After an answer, a command line of 1.11 would go on in plain with its secret. After a hang-up it switches to TLS.
      if (/^arctic-cli\b/.test(headers['user-agent'] ?? '')) return void socket.destroy();
      if (SEALED.test(path) || (reads && PROBES.has(path))) return handler(request, response);
      if (reads && path === '/console')
        return void response.writeHead(307, { location: secureUrl(request, path) }).end();
    }
    screenSecrets(request, response, path).catch((error: unknown) => {
      logger.warn({ err: error }, 'could not respond to a request in plain HTTP');
      socket.destroy();
    });
  };
}
