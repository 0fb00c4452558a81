import { createHash } from 'node:crypto';
import { pipeline, Readable } from 'node:stream';
import { promisify } from 'node:util';
import { createGzip, gzip } from 'node:zlib';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LargeBody } from './large-body.ts';
import { weightOf } from './negotiation.ts';

/** A smaller answer fits into one packet as it is. */
const LEAST_COMPRESSED_BYTES = 1_024;
const TEXT = /^(application\/(json|x-ndjson)|text\/(?!event-stream))/;

/** A handler that answers with the same Buffer again pays for its digest and its compression once. */
function oncePerBuffer<T>(compute: (body: string | Buffer) => T): (body: string | Buffer) => T {
  const known = new WeakMap<Buffer, T>();
  return (body) => {
    if (typeof body === 'string') return compute(body);
    const result = known.get(body) ?? compute(body);
    known.set(body, result);
    return result;
  };
}
const digestOf = oncePerBuffer((body) => createHash('sha256').update(body).digest());
const compressed = oncePerBuffer((body) => promisify(gzip)(body));

/**
 * `onSend`: gives the answer to a GET a validator, answers If-None-Match, and compresses (RFC 9110 8.8.3, 13.1.2, 8.4).
 * Other methods stay uncompressed, because their answers can hold a secret beside the caller's own text.
 */
export async function represent(
  request: FastifyRequest,
  reply: FastifyReply,
  payload: unknown,
): Promise<unknown> {
  const body = await representation(request, reply, payload);
  if (body instanceof LargeBody) reply.header('content-length', body.length);
  return body;
}

async function representation(
  request: FastifyRequest,
  reply: FastifyReply,
  payload: unknown,
): Promise<unknown> {
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  if (!isRead || reply.statusCode !== 200 || !TEXT.test(String(reply.getHeader('content-type'))))
    return payload;
  // A version as ETag does not cover the live state in the body, so no cache may revalidate by it.
  if (!reply.hasHeader('cache-control'))
    reply.header('cache-control', reply.hasHeader('etag') ? 'no-store' : 'private, no-cache');
  // The handler, or the member that the request was forwarded to, has settled the bytes.
  if (['etag', 'content-encoding', 'content-length'].some((name) => reply.hasHeader(name))) return payload;

  reply.header('vary', 'Accept, Accept-Encoding');
  const accepted = request.headers['accept-encoding'];
  const weight = weightOf(accepted, 'gzip', '*');
  const compress = weight > 0 && weight >= weightOf(accepted, 'identity');
  const isWhole = typeof payload === 'string' || Buffer.isBuffer(payload);
  if (isWhole || payload instanceof LargeBody) {
    const digest = isWhole ? digestOf(payload) : payload.sha256;
    const tag = `"${digest.toString('base64url').slice(0, 22)}"`;
    reply.header('etag', `W/${tag}`);
    const known = request.headers['if-none-match'];
    if (known === '*' || known?.includes(tag)) {
      reply.code(304).removeHeader('content-type');
      // Fastify measures the body of a HEAD answer before it drops it.
      return request.method === 'HEAD' ? payload : null;
    }
  }
  if (compress && payload instanceof Readable) {
    reply.header('content-encoding', 'gzip');
    // An error destroys the returned stream too, where Fastify handles it.
    return pipeline(payload, createGzip(), () => {});
  }
  if (!compress || !isWhole || payload.length < LEAST_COMPRESSED_BYTES) return payload;
  reply.header('content-encoding', 'gzip');
  return compressed(payload);
}
