import type { FastifyReply } from 'fastify';
import { clientGone } from '../http/client-gone.ts';

/** Checking a token costs about 0.4 ms, and hundreds of requests can arrive in one turn. */
const REQUESTS_A_TURN = 8;

/** The result spreads a burst of requests over several turns, in order. It rejects for a client that has left meanwhile. */
export function createPacing(): (reply: FastifyReply) => Promise<void> | undefined {
  const waiting = new Set<() => void>();
  let begun = 0;

  function mayBegin(): boolean {
    if (begun === 0) setImmediate(nextTurn);
    return ++begun <= REQUESTS_A_TURN;
  }

  function nextTurn(): void {
    begun = 0;
    for (const begin of waiting) {
      if (!mayBegin()) return;
      waiting.delete(begin);
      begin();
    }
  }

  return (reply) =>
    mayBegin()
      ? undefined
      : new Promise((resolve, reject) => {
          waiting.add(resolve);
          reply.raw.once('close', () => waiting.delete(resolve) && reject(clientGone(reply).reason));
        });
}
