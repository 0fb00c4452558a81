/**
 * Remembers the addresses that have just been silent. When a peer loses an uplink and restarts, a heartbeat finds its other address, but
 * gets no authenticated answer there. The handshake that follows must not wait for the dead address again.
 */
import type { Socket } from 'node:net';
import { authorityOf } from '../vocabulary/net/endpoint.ts';

/** An address stays last for this time, ms: a heartbeat and a handshake. Another program may answer at the other address, so it is short. */
const SILENT_FOR_MS = 10_000;

export function createDeadAddresses() {
  const silent = new Map<string, NodeJS.Timeout>();
  /** The open connections, each with its unanswered requests. */
  const pooled = new Map<Socket, { readonly address: string; requests: number }>();

  function forget(address: string): void {
    clearTimeout(silent.get(address));
    silent.delete(address);
  }

  return {
    /** The first endpoint that has not just been silent, or else the first. */
    best: (endpoints: readonly string[]): string | undefined =>
      endpoints.find((one) => !silent.has(authorityOf(one))) ?? endpoints[0],

    /** Also closes the idle connections to the address, because each would swallow a request for a whole timeout. */
    noteSilence(endpoint: string): void {
      const address = authorityOf(endpoint);
      forget(address);
      silent.set(address, setTimeout(forget, SILENT_FOR_MS, address).unref());
      for (const [socket, one] of pooled) if (one.address === address && one.requests === 0) socket.destroy();
    },

    noteRequest(endpoint: string, socket: Socket): void {
      const known = pooled.get(socket);
      if (known === undefined) socket.once('close', () => pooled.delete(socket));
      pooled.set(socket, { address: authorityOf(endpoint), requests: (known?.requests ?? 0) + 1 });
    },

    noteAnswer(endpoint: string, socket: Socket | undefined): void {
      forget(authorityOf(endpoint));
      const known = socket && pooled.get(socket);
      if (known) known.requests -= 1;
    },
  };
}
