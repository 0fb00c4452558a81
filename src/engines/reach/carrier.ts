/** Whether a peer takes carriers: the handshake of one link, without a flow. */

import { isIPv6, Socket } from 'node:net';
import type { NativeAddon } from '../../native/addon.ts';
import { openDialer } from '../../native/transparent.ts';
import type { Random } from '../../vocabulary/clock.ts';
import type { CarrierSession } from '../tproxy/contract.ts';
import { ANSWER_LENGTH, confirmAnswer, encodeHello, NONCE_LENGTH } from './carrier-handshake.ts';

export interface Target {
  /** IP address. */
  readonly address: string;
  readonly port: number;
}

export interface ReachDependencies {
  readonly addon: NativeAddon;
  readonly random: Pick<Random, 'bytes'>;
  /** SO_MARK, so that a route that covers the peer does not capture this. */
  readonly mark: number;
}

/**
 * Tells once whether whoever answers there holds the session's key; `false` at the first error. Silence is the caller's affair,
 * who ends it with the function returned.
 */
export function tryCarrier(
  target: Target,
  session: CarrierSession,
  deps: ReachDependencies,
  done: (reached: boolean) => void,
): () => void {
  const nonce = deps.random.bytes(NONCE_LENGTH);
  const fd = openDialer(deps.addon, {
    sourceAddress: isIPv6(target.address) ? '::' : '0.0.0.0',
    mark: deps.mark,
  });
  // `manualStart` keeps Node from reading before the socket is connected.
  const socket = new Socket({ fd, manualStart: true } as ConstructorParameters<typeof Socket>[0]);
  let answer = Buffer.alloc(0);
  let told = false;
  const tell = (reached: boolean): void => {
    if (told) return;
    told = true;
    done(reached);
    socket.destroy();
  };
  socket.on('error', () => tell(false));
  socket.on('close', () => tell(false));
  socket.on('data', (bytes: Buffer) => {
    answer = Buffer.concat([answer, bytes]);
    if (answer.length < ANSWER_LENGTH) return;
    const proof = confirmAnswer(session, nonce, answer);
    // The proof completes the link, so the peer does not count a failed handshake.
    if (proof !== undefined) socket.write(proof);
    // To the peer, a bare FIN would mean that this agent has ended.
    socket.resetAndDestroy();
    tell(proof !== undefined);
  });
  socket.connect({ host: target.address, port: target.port }, () => {
    socket.write(encodeHello(session, nonce));
  });
  return () => tell(false);
}
