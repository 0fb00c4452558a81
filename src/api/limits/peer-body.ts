import type { Readable } from 'node:stream';
import { networkOf } from '../../identity/network.ts';
import type { PeerSide } from '../ports.ts';
import { BodyBuffer } from './body-buffer.ts';
import type { HeldBytes, Holding } from './held-bytes.ts';

/** Enough of a message to know which session it claims. */
const HEAD_BYTES = 64;

/** Reads what other agents send, holding no more of it than gossip says the sender may have. */
export interface PeerBodies {
  /** The body, or its beginning when the rest is not worth reading. RATE_LIMITED when too much is being held already. */
  read(path: string, address: string, payload: Readable): Promise<Buffer>;
}

export const createPeerBodies = (deps: {
  readonly peerSide: Pick<PeerSide, 'allowance'>;
  readonly heldBytes: HeldBytes;
}): PeerBodies => ({
  async read(path, address, payload) {
    const body = new BodyBuffer();
    let limit = Number.POSITIVE_INFINITY;
    let holding: Holding | undefined;
    try {
      for await (const chunk of payload.iterator({ destroyOnReturn: false })) {
        body.append(chunk as Buffer);
        const { size } = body;
        if (holding === undefined) {
          if (size < HEAD_BYTES) continue;
          const { bytes, session } = deps.peerSide.allowance(path, body.bytes);
          limit = bytes;
          holding = deps.heldBytes.begin({
            key: session ?? networkOf(address),
            stranger: session === undefined,
          });
        }
        holding.grow(Math.min(size, limit));
        if (size >= limit) break;
      }
      return body.bytes.subarray(0, limit);
    } finally {
      holding?.end();
      // What was not worth reading passes by and is stored nowhere, so that the sender gets to read its answer.
      payload.resume();
    }
  },
});
