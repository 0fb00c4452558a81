import type { FastifyReply } from 'fastify';
import { ArcticError } from '../../vocabulary/errors.ts';
import { HttpRefusal } from './refusal.ts';

/** No client receives it. The status is nginx's, and keeps the end of the work out of the error log. */
const GONE = new HttpRefusal(new ArcticError('UNAVAILABLE', 'the client closed the connection.'), {
  status: 499,
});

const signals = new WeakMap<FastifyReply, AbortSignal>();

/** Aborts when the answer is complete or its connection closes. Fastify's `request.signal` already aborts at the end of a body. */
export function clientGone(reply: FastifyReply): AbortSignal {
  const known = signals.get(reply);
  if (known !== undefined) return known;
  const controller = new AbortController();
  if (reply.raw.destroyed || reply.request.socket.destroyed) controller.abort(GONE);
  else reply.raw.once('close', () => controller.abort(GONE));
  signals.set(reply, controller.signal);
  return controller.signal;
}
