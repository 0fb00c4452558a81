import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify';
import type { Logger } from 'pino';
import type { Static } from 'typebox';
import { ArcticError, ERRORS, type ErrorDetail } from '../../vocabulary/errors.ts';
import type { TokenError } from '../schemas/oauth.ts';
import { operationOf } from '../schemas/operations.ts';
import { badHeader, challenge, HttpRefusal, oauthText } from './refusal.ts';

export interface ErrorBody {
  readonly error: string;
  readonly code: string;
  readonly details?: readonly ErrorDetail[];
}

export const errorBody = (error: ArcticError): ErrorBody => ({
  error: error.message,
  code: error.code,
  ...(error.details.length > 0 ? { details: error.details } : {}),
});

/** Answers every failure in the one shape. An unexpected error is logged in full and answered without details. */
export function answerError(
  logger: Logger,
  error: FastifyError | ArcticError,
  request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const refusal = error instanceof ArcticError ? error : refusalOf(error, request);
  if (refusal.status >= 500) {
    const which = { request_id: request.id, method: request.method, path: request.url.split('?')[0] };
    // Prometheus reports a silent member, and asks for it again every minute.
    if (refusal === error && operationOf(request.method, request.routeOptions.url ?? '')?.forwardedAs)
      logger.debug({ ...which, reason: error.message }, 'a request was refused');
    // An agent that has just started refuses changes for a moment: that is no fault.
    else if (refusal === error && error.cause === undefined)
      logger.warn({ ...which, reason: error.message }, 'a request was refused');
    else logger.error({ err: error, ...which }, 'a request failed');
  }
  reply.type('application/json; charset=utf-8');
  if (refusal instanceof HttpRefusal) reply.headers(refusal.wire.headers ?? {});
  if (request.routeOptions.url === '/v1/oauth/token') return answerTokenError(refusal, request, reply);
  if (refusal.code === 'UNAUTHORIZED') {
    // RFC 6750 3.1: a request without a token gets no error word.
    const sentToken = /^Bearer /i.test(request.headers.authorization ?? '');
    reply.header(
      'www-authenticate',
      challenge('Bearer', sentToken ? { error: 'invalid_token', error_description: refusal.message } : {}),
    );
  }
  return reply.code(refusal.status).send(errorBody(refusal));
}

/** RFC 6749 5.2. A client that sent its secret in the form gets no challenge, which would hide the body from OAuth libraries. */
function answerTokenError(refusal: ArcticError, request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const oauth = { error: oauthWord(refusal, request), error_description: oauthText(refusal.message) };
  if (refusal.code === 'UNAUTHORIZED' && request.headers.authorization !== undefined)
    reply.header('www-authenticate', challenge('Basic', oauth));
  return reply
    .code(ERRORS[refusal.code].status)
    .header('cache-control', 'no-store')
    .send({ ...errorBody(refusal), ...oauth });
}

function oauthWord(
  { code, details }: ArcticError,
  { body }: FastifyRequest,
): Static<typeof TokenError>['error'] {
  const field = details[0]?.pointer;
  if (code === 'UNAUTHORIZED') return 'invalid_client';
  if (field === '/scope') return 'invalid_scope';
  if (field === '/grant_type' && typeof Object(body).grant_type === 'string') return 'unsupported_grant_type';
  if (code === 'INVALID_REQUEST' || code === 'TOO_LARGE' || code === 'NOT_FOUND') return 'invalid_request';
  if (code === 'FORBIDDEN') return 'unauthorized_client';
  return code === 'INTERNAL' ? 'server_error' : 'temporarily_unavailable';
}

function refusalOf(error: FastifyError, request: FastifyRequest): ArcticError {
  if (
    String(error.code).startsWith('FST_ERR_CTP_INVALID') &&
    (request.headers['content-encoding'] ?? 'identity') !== 'identity'
  ) {
    const refusal = badHeader('Content-Encoding', 'is not supported; send the body uncompressed');
    return new HttpRefusal(refusal, { status: 415, headers: { 'accept-encoding': 'identity' } });
  }
  switch (error.code) {
    case 'FST_ERR_CTP_BODY_TOO_LARGE':
      return new ArcticError(
        'TOO_LARGE',
        `the request body is too large; the limit is ${request.routeOptions.bodyLimit / 1_024} KiB.`,
      );
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE': {
      const accept = request.routeOptions.schema?.consumes ?? 'application/json';
      return new HttpRefusal(badHeader('Content-Type', `is not supported here; send ${accept}`), {
        status: 415,
        headers: { accept },
      });
    }
    case 'FST_ERR_CTP_INVALID_JSON_BODY':
      return malformed('it is not JSON');
    case 'FST_ERR_CTP_INVALID_CONTENT_LENGTH':
      return malformed('it is not as long as its Content-Length says');
  }
  if (error instanceof SyntaxError) return malformed(`it is not JSON (${error.message})`);
  if (error.statusCode !== undefined && error.statusCode >= 400 && error.statusCode < 500) {
    return new ArcticError('INVALID_REQUEST', error.message);
  }
  return new ArcticError(
    'INTERNAL',
    `the agent failed on this request; its log says why under request_id=${request.id}.`,
  );
}

const malformed = (why: string) =>
  new ArcticError('INVALID_REQUEST', `the request body cannot be read: ${why}.`, [
    { pointer: '', message: why },
  ]);
