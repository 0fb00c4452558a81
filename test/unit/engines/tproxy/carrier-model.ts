/** A second speaker of ops/docs/carrier-format.md. It shares no code with the relay, and checks nothing that it sends. */
import { createCipheriv, createHash, hkdfSync } from 'node:crypto';
import { addressBytes } from '../../../../src/native/sockaddr.ts';

export const FRAME = { data: 1, open: 2, ping: 6, pong: 7, rekey: 9, confirm: 10 } as const;
export const WELCOME_LENGTH = 36;
export const CONFIRM_LENGTH = 52;

interface Endpoint {
  readonly address: string;
  readonly port: number;
}

function integer(value: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  bytes.writeUIntBE(value, 0, length);
  return bytes;
}

export const encodeHeader = (type: number, length: number): Buffer =>
  Buffer.concat([integer(type, 1), integer(length, 3)]);

export const encodeHello = (magic: 'ARC1' | 'ARC2', sessionId: string, nonce: Buffer): Buffer =>
  Buffer.concat([Buffer.from(magic), Buffer.from(sessionId, 'hex'), nonce]);

export const encodeOpen = (open: {
  readonly flow: number;
  readonly serviceId: string;
  readonly destination: Endpoint;
  readonly source: Endpoint;
}): Buffer =>
  Buffer.concat([
    integer(open.flow, 4),
    Buffer.of(open.source.address.includes(':') ? 6 : 4, 0),
    integer(open.destination.port, 2),
    integer(open.source.port, 2),
    integer(open.serviceId.length, 1),
    addressBytes(open.destination.address),
    addressBytes(open.source.address),
    Buffer.from(open.serviceId),
  ]);

/** For a dialer that is the initiator of the session. */
export function deriveSecrets(key: Uint8Array, hello: Buffer, welcome: Buffer) {
  const salt = Buffer.concat([hello.subarray(20), welcome.subarray(4)]);
  const info = Buffer.concat([Buffer.from('arctic v1 carrier link'), Buffer.of(1), hello.subarray(4, 20)]);
  const secrets = Buffer.from(hkdfSync('sha256', key, salt, info, 64));
  return {
    toAcceptor: secrets.subarray(0, 32),
    toDialer: secrets.subarray(32),
    transcript: createHash('sha256').update(hello).update(welcome).digest(),
  };
}

export interface Sealer {
  seal(type: number, payload: Buffer): Buffer;
}

/** One direction of a link, with AES-256-GCM. */
export function createSealer(first: Buffer): Sealer {
  let secret = first;
  let counter = 0;
  const expand = (label: string, length: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, '', `arctic v1 carrier ${label}`, length));
  return {
    seal(type, payload) {
      const header = encodeHeader(type, payload.length);
      const nonce = expand('iv', 12);
      nonce.writeUInt32BE((nonce.readUInt32BE(8) ^ counter) >>> 0, 8);
      const cipher = createCipheriv('aes-256-gcm', expand('key', 32), nonce).setAAD(header);
      counter += 1;
      if (type === FRAME.rekey) [secret, counter] = [expand('next', 32), 0];
      return Buffer.concat([header, cipher.update(payload), cipher.final(), cipher.getAuthTag()]);
    },
  };
}
