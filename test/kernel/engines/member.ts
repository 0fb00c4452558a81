/** The dialer's end of a link in the hands of the test: a member of the cluster that may send what it likes. */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import type { CarrierSession } from '../../../src/engines/tproxy/contract.ts';
import {
  CONFIRM_LENGTH,
  createOpener,
  createSealer,
  deriveSecrets,
  encodeHello,
  FRAME,
  type Frame,
  type Sealer,
  WELCOME_LENGTH,
} from '../../unit/engines/tproxy/carrier-model.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';

export interface MemberLink {
  readonly socket: Socket;
  readonly sealer: Sealer;
  /** From now on, collects the frames that come. */
  listen(): readonly Frame[];
}

/** Shakes hands; what comes from the socket afterwards are the frames that answer ours. */
export async function dialAsMember(
  socket: Socket,
  session: Pick<CarrierSession, 'sessionId' | 'key'>,
): Promise<MemberLink> {
  const hello = encodeHello('ARC1', session.sessionId, randomBytes(32));
  let received = Buffer.alloc(0);
  const take = (chunk: Buffer): void => {
    received = Buffer.concat([received, chunk]);
  };
  socket.on('data', take);
  socket.write(hello);
  await until(() => received.length >= WELCOME_LENGTH + CONFIRM_LENGTH, 'WELCOME and CONFIRM have come');
  socket.removeListener('data', take);
  const secrets = deriveSecrets(session.key, hello, received.subarray(0, WELCOME_LENGTH));
  const sealer = createSealer(secrets.toAcceptor);
  socket.write(sealer.seal(FRAME.confirm, secrets.transcript));
  return {
    socket,
    sealer,
    listen() {
      const open = createOpener(secrets.toDialer);
      const frames = open(received.subarray(WELCOME_LENGTH)).slice(1);
      socket.on('data', (bytes) => frames.push(...open(bytes)));
      return frames;
    },
  };
}
