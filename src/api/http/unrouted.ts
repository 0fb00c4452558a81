import type { FastifyReply, FastifyRequest } from 'fastify';
import { ArcticError } from '../../vocabulary/errors.ts';
import { HttpRefusal } from './refusal.ts';

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'DELETE'] as const;

/** Answers a request without a route: OPTIONS, 405 for a known path (RFC 9110 15.5.6), and 404 otherwise. */
export function answerUnrouted(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const [url = ''] = request.url.split('?');
  const methods = METHODS.filter(
    (method) => url === '*' || request.server.findRoute({ method, url }) !== null,
  );
  const missing = (remedy: string) =>
    new ArcticError('NOT_FOUND', `there is no ${request.method} ${url}; ${remedy}.`);
  if (methods.length === 0) throw missing('the API is described at /v1/openapi.json');
  const headers = { allow: [...methods, 'OPTIONS'].join(', ') };
  if (request.method === 'OPTIONS') return reply.code(204).headers(headers).send();
  throw new HttpRefusal(missing(`this path takes ${methods.join(', ')}`), { status: 405, headers });
}
