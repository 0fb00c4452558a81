/** A second speaker of ops/docs/carrier-format.md. It shares no code with the relay, and checks nothing that it sends. */
import { createCipheriv, createDecipheriv, createHash, hkdfSync } from 'node:crypto';
import { addressBytes } from '../../../../src/native/sockaddr.ts';

export const FRAME = {
  data: 1,
  open: 2,
  opened: 3,
  reset: 4,
  finish: 5,
  ping: 6,
  pong: 7,
  rekey: 9,
  confirm: 10,
  ack: 11,
  resume: 12,
  missing: 13,
  lost: 14,
  bye: 15,
} as const;
export const WELCOME_LENGTH = 36;
export const CONFIRM_LENGTH = 52;

interface Endpoint {
  readonly address: string;
  readonly port: number;
}

export const integer = (value: number, length: number): Buffer =>
  Buffer.from(value.toString(16).padStart(2 * length, '0'), 'hex');

export const encodeHeader = (type: number, length: number): Buffer =>
  Buffer.concat([integer(type, 1), integer(length, 3)]);

export const encodeHello = (magic: 'ARC1' | 'ARC2', sessionId: string, nonce: Buffer): Buffer =>
  Buffer.concat([Buffer.from(magic), Buffer.from(sessionId, 'hex'), nonce]);

export const encodeOpen = (open: {
  readonly flow: number;
  readonly serviceId: string;
  readonly destination: Endpoint;
  readonly source: Endpoint;
  readonly id?: number;
}): Buffer =>
  Buffer.concat([
    integer(open.flow, 4),
    Buffer.of(open.source.address.includes(':') ? 6 : 4, open.id === undefined ? 0 : 1),
    integer(open.destination.port, 2),
    integer(open.source.port, 2),
    integer(open.serviceId.length, 1),
    addressBytes(open.destination.address),
    addressBytes(open.source.address),
    Buffer.from(open.serviceId),
    ...(open.id === undefined ? [] : [integer(open.id, 8)]),
  ]);

export const encodeAck = (flow: number, offset: number, fragile = false): Buffer =>
  Buffer.concat([integer(flow, 4), integer(offset, 8), Buffer.of(fragile ? 1 : 0)]);

export const encodeResume = (resume: {
  readonly flow: number;
  readonly id: number;
  readonly attempt: number;
  readonly offset: number;
  readonly sessionId: string;
}): Buffer =>
  Buffer.concat([
    integer(resume.flow, 4),
    integer(resume.id, 8),
    integer(resume.attempt, 4),
    integer(resume.offset, 8),
    Buffer.from(resume.sessionId, 'hex'),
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

/** Answers the key and nonce of one frame after the other. */
function createKeys(first: Buffer): (type: number) => readonly [key: Buffer, nonce: Buffer] {
  let secret = first;
  let counter = 0;
  const expand = (label: string, length: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, '', `arctic v1 carrier ${label}`, length));
  return (type) => {
    const [key, nonce] = [expand('key', 32), expand('iv', 12)];
    nonce.writeUInt32BE((nonce.readUInt32BE(8) ^ counter) >>> 0, 8);
    counter += 1;
    if (type === FRAME.rekey) [secret, counter] = [expand('next', 32), 0];
    return [key, nonce];
  };
}

/** One direction of a link, with AES-256-GCM. */
export function createSealer(first: Buffer): Sealer {
  const next = createKeys(first);
  return {
    seal(type, payload) {
      const header = encodeHeader(type, payload.length);
      const cipher = createCipheriv('aes-256-gcm', ...next(type)).setAAD(header);
      return Buffer.concat([header, cipher.update(payload), cipher.final(), cipher.getAuthTag()]);
    },
  };
}

export interface Frame {
  readonly type: number;
  readonly payload: Buffer;
}

/** The other end of such a direction. Takes bytes as they come, and answers the frames that are complete. */
export function createOpener(first: Buffer): (bytes: Buffer) => Frame[] {
  const next = createKeys(first);
  let rest = Buffer.alloc(0);
  return (bytes) => {
    const frames: Frame[] = [];
    rest = Buffer.concat([rest, bytes]);
    while (rest.length >= 4 && rest.length >= rest.readUIntBE(1, 3) + 20) {
      const [type, end] = [rest.readUInt8(0), rest.readUIntBE(1, 3) + 4];
      const cipher = createDecipheriv('aes-256-gcm', ...next(type)).setAAD(rest.subarray(0, 4));
      cipher.setAuthTag(rest.subarray(end, end + 16));
      frames.push({ type, payload: Buffer.concat([cipher.update(rest.subarray(4, end)), cipher.final()]) });
      rest = rest.subarray(end + 16);
    }
    return frames;
  };
}
