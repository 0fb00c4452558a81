import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Dispatcher, errors, request as send } from 'undici';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { Way } from '../../gossip/contract.ts';
import { networkOf } from '../../identity/network.ts';
import { ArcticError, FORWARDING_POINTER } from '../../vocabulary/errors.ts';
import { secured } from '../../vocabulary/net/endpoint.ts';
import type { ApiContext } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { PROXY_HEADERS } from '../http/proxy.ts';
import { BodyBuffer } from '../limits/body-buffer.ts';
import type { Holding } from '../limits/held-bytes.ts';
import { operationOf } from '../schemas/operations.ts';
import { HOP_HEADER, writeHop } from './hop.ts';
import { ANSWER_TIMEOUT_MS, checkAnswer, isScrape } from './member-answer.ts';
import { PROOF_HEADER, writeProof } from './site-proof.ts';

/** Headers that belong to one connection (RFC 9110 7.6.1), or that we set anew. */
const NOT_FORWARDED = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'expect',
  'host',
  'content-length',
  'x-request-id',
  HOP_HEADER,
  ...PROXY_HEADERS,
]);
const WAY_TEXT: Partial<Record<Way['by'], string>> = {
  held: 'over the connection that it opened to this host',
  member: 'through another member',
};

const CLOSED = new Set(['UND_ERR_SOCKET', 'ECONNRESET', 'EPIPE']);
const isRead = ({ method }: FastifyRequest): boolean => method === 'GET' || method === 'HEAD';

const SECRET_HEADERS = ['authorization', 'x-arctic-recovery', 'cookie'];

export interface Forwarding {
  /** Headers that take the place of the caller's token. */
  readonly proof?: Readonly<Record<string, string>> | undefined;
  /** Runs before the caller gets the answer. */
  readonly answered?: (headers: Dispatcher.ResponseData['headers']) => Promise<void>;
}

/** A limited member gets a token that works only there, and no request whose body may hold a secret. */
function proofFor(context: ApiContext, peer: PeerView, request: FastifyRequest): Forwarding['proof'] {
  if (!isLimited(context.views, peer.id)) return undefined;
  const { clientId, scopes, expiresAt } = request.caller;
  const isHarmless =
    isRead(request) ||
    (clientId !== null && operationOf(request.method, request.routeOptions.url ?? '')?.transient);
  if (!isHarmless || request.headers['x-arctic-recovery'] !== undefined)
    throw new ArcticError(
      'FORBIDDEN',
      `${peer.name} is a limited member, so this agent does not forward changes, secrets or recovery ` +
        'tokens to it. Omit --peer, or run the command on the limited member.',
    );
  if (clientId === null) return {};
  return {
    authorization: `Bearer ${context.tokens.issue(clientId, scopes, expiresAt ?? undefined, peer.id)}`,
  };
}

/** Sends the request on to a member, as the caller, and passes its checked answer back. */
export async function forwardTo(
  context: ApiContext,
  peer: PeerView,
  request: FastifyRequest,
  reply: FastifyReply,
  address: string,
  { proof = proofFor(context, peer, request), answered }: Forwarding = {},
): Promise<FastifyReply> {
  // Whether a recovery token or a client's secret is right only the other member can tell.
  const holding =
    request.caller.kind === 'anonymous'
      ? context.heldBytes.begin({ key: networkOf(address), stranger: true })
      : undefined;
  try {
    const sent = await readBody(request, holding);
    const ask = () => answerOf(context, peer, request, clientGone(reply), address, sent, proof);
    // The member may close a kept connection just as it is used again. A read can be repeated (RFC 9110 9.2.2).
    const answer = await ask().catch((error: Error) =>
      isRead(request) && CLOSED.has(codeOf(error.cause)) ? ask() : Promise.reject(error),
    );
    await answered?.(answer.headers);
    reply.raw.once('close', () => answer.body.destroy());
    const { headers, body } = await checkAnswer(context, peer, request, {
      status: answer.statusCode,
      headers: endToEnd(answer.headers),
      length: Number(answer.headers['content-length']),
      body: answer.body,
    });
    return reply.code(answer.statusCode).headers(headers).send(body);
  } finally {
    holding?.end();
  }
}

/** A client's request, or one that the agent makes itself. */
type Outgoing = Pick<FastifyRequest, 'id' | 'method' | 'url' | 'headers'> & {
  readonly routeOptions: { readonly url: string | undefined };
};

export async function answerOf(
  context: ApiContext,
  peer: PeerView,
  request: Outgoing,
  signal: AbortSignal,
  address: string,
  body: Buffer,
  proof: Forwarding['proof'],
): Promise<Dispatcher.ResponseData> {
  const way = await context.peerSide.findWay(peer.id);
  const endpoints = endpointsOf(peer, way);
  const unreachable = (reason: string, cause?: unknown) => {
    const message = `${WAY_TEXT[way.by] ?? `at ${endpoints.map(secured).join(', ')}`}: ${reason}`;
    return new ArcticError(
      'UNAVAILABLE',
      `peer ${peer.id} (${peer.name}) could not be reached ${message}.`,
      [{ pointer: FORWARDING_POINTER, message }],
      { cause },
    );
  };
  // Another host may have the peer's private address, and must not get the caller's token.
  if (way.by === 'none')
    throw unreachable(way.code === 'invalid_signature' ? 'its address leads to another agent' : way.fault);
  const headers = endToEnd(request.headers);
  if (proof !== undefined) {
    for (const name of SECRET_HEADERS) delete headers[name];
    Object.assign(headers, proof);
  }
  if (way.by === 'held' || way.by === 'member') headers['host'] = peer.address;
  const { forwardedAs } = operationOf(request.method, request.routeOptions.url ?? '') ?? {};
  const url = forwardedAs ?? request.url;
  if (forwardedAs !== undefined) headers['x-arctic-peer'] = peer.id;
  headers['x-request-id'] = request.id;
  headers[HOP_HEADER] = writeHop(context.identity, {
    to: peer.id,
    at: Math.floor(context.clock.now()),
    address,
    method: request.method,
    url,
    requestId: request.id,
  });
  if (isLimited(context.views, context.identity.peerId))
    headers[PROOF_HEADER] = writeProof(context.identity, headers, body);
  // The size of a compressed answer says nothing about the memory that it needs.
  if (peer.role !== undefined) delete headers['accept-encoding'];
  // Metrics are unpacked within a limit. They cross the site's line every minute, and gzip saves most of that.
  if (peer.role !== undefined && isScrape(request)) headers['accept-encoding'] = 'gzip';
  let failure: unknown;
  for (const endpoint of endpoints) {
    try {
      return await send(`${endpoint}${url}`, {
        method: request.method as Dispatcher.HttpMethod,
        headers,
        body: body.length > 0 ? body : null,
        dispatcher: (peer.role && context.limitedDispatcher) ?? context.dispatcher,
        signal,
        headersTimeout: ANSWER_TIMEOUT_MS,
        // A full member's stream may be silent for any time.
        bodyTimeout: peer.role === undefined ? 0 : ANSWER_TIMEOUT_MS,
      });
    } catch (error) {
      signal.throwIfAborted();
      // Only a request that never left may be tried elsewhere; what kept it from the first endpoint says most.
      failure ??= error;
      if (neverSent(error)) continue;
      failure = error;
      break;
    }
  }
  throw unreachable(reasonOf(failure), failure);
}

/** The dispatchers use TLS for each of them (over-tls.ts). */
function endpointsOf(peer: PeerView, way: Way): readonly string[] {
  if (way.by === 'held' || way.by === 'member') return way.endpoints;
  if (way.by === 'direct') return [way.endpoint];
  // The address may have been changed since the endpoints were given.
  return [...new Set([...peer.endpoints, `https://${peer.address}`])];
}

/** The whole of it, because a request that finds no peer at one endpoint is sent to the next. */
async function readBody(request: FastifyRequest, holding: Holding | undefined): Promise<Buffer> {
  const body = new BodyBuffer();
  const limit = request.routeOptions.bodyLimit;
  try {
    // One that comes with a GET means nothing here either.
    if (isRead(request)) return Buffer.alloc(0);
    for await (const chunk of request.raw.iterator({ destroyOnReturn: false })) {
      const size = body.size + (chunk as Buffer).length;
      if (size > limit)
        throw new ArcticError('TOO_LARGE', `the request body is larger than ${limit / 1_024} KiB.`);
      holding?.grow(size);
      body.append(chunk as Buffer);
    }
    return body.bytes;
  } finally {
    // What is not read passes by and is stored nowhere, so that the sender gets to read its answer.
    request.raw.resume();
  }
}

const endToEnd = (
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Record<string, string | string[]> =>
  Object.fromEntries(
    Object.entries(headers).filter(
      (entry): entry is [string, string | string[]] => entry[1] !== undefined && !NOT_FORWARDED.has(entry[0]),
    ),
  );

const NEVER_SENT = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

const neverSent = (error: unknown): boolean =>
  error instanceof errors.ConnectTimeoutError || NEVER_SENT.has(codeOf(error));

const codeOf = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : '';

function reasonOf(error: unknown): string {
  if (error instanceof errors.ConnectTimeoutError) return 'connection timeout';
  if (error instanceof errors.HeadersTimeoutError) return 'it did not respond in time';
  if (codeOf(error) === 'ECONNREFUSED') return 'connection refused';
  if (/^(ERR_SSL_(MISSING|WRONG_VERSION|PACKET_LENGTH)|EPROTO$)/.test(codeOf(error)))
    return 'its API has no TLS, so the request was not sent. Upgrade its agent, or run the command on its host';
  return error instanceof Error ? error.message : String(error);
}
