/** The dialer's side of a link handshake that offers AES-256-GCM (`ops/docs/carrier-format.md`). Pure. */
import { createCipheriv, createHash, hkdfSync, timingSafeEqual } from 'node:crypto';
import type { CarrierSession } from '../tproxy/contract.ts';

export const NONCE_LENGTH = 32;
const MAGIC = Buffer.from('ARC1');
const WELCOME_LENGTH = MAGIC.length + NONCE_LENGTH;
/** Frame type 10, with a payload of 32 bytes. */
const CONFIRM_HEADER = Buffer.of(10, 0, 0, 32);
/** WELCOME, then the header, payload and tag of CONFIRM. */
export const ANSWER_LENGTH = WELCOME_LENGTH + CONFIRM_HEADER.length + 32 + 16;

type Session = Pick<CarrierSession, 'sessionId' | 'key' | 'initiator'>;

export const encodeHello = ({ sessionId }: Session, nonce: Uint8Array): Buffer =>
  Buffer.concat([MAGIC, Buffer.from(sessionId, 'hex'), nonce]);

/** The dialer's CONFIRM, if the first ANSWER_LENGTH bytes of `answer` prove that the acceptor has the session key. */
export function confirmAnswer(session: Session, nonce: Uint8Array, answer: Buffer): Buffer | undefined {
  const welcome = answer.subarray(0, WELCOME_LENGTH);
  const salt = Buffer.concat([nonce, welcome.subarray(MAGIC.length)]);
  const info = Buffer.concat([
    Buffer.from('arctic v1 carrier link'),
    Buffer.of(session.initiator ? 1 : 0),
    Buffer.from(session.sessionId, 'hex'),
  ]);
  const secrets = Buffer.from(hkdfSync('sha256', session.key, salt, info, 64));
  const transcript = createHash('sha256').update(encodeHello(session, nonce)).update(welcome).digest();
  // The choice of an acceptor without AES instructions.
  const chacha = welcome.toString('latin1', 0, MAGIC.length) === 'ARC3';
  const expected = sealConfirm(secrets.subarray(32), transcript, chacha);
  return timingSafeEqual(answer.subarray(WELCOME_LENGTH, ANSWER_LENGTH), expected)
    ? sealConfirm(secrets.subarray(0, 32), transcript, chacha)
    : undefined;
}

/** CONFIRM is frame 0 of its direction, so its nonce is the IV itself. */
function sealConfirm(secret: Buffer, transcript: Buffer, chacha: boolean): Buffer {
  const expand = (label: string, length: number): Buffer =>
    Buffer.from(
      hkdfSync('sha256', secret, '', `arctic v1 carrier ${chacha ? 'chacha ' : ''}${label}`, length),
    );
  const [key, iv] = [expand('key', 32), expand('iv', 12)];
  const cipher = chacha
    ? createCipheriv('chacha20-poly1305', key, iv)
    : createCipheriv('aes-256-gcm', key, iv);
  cipher.setAAD(CONFIRM_HEADER, { plaintextLength: transcript.length });
  return Buffer.concat([CONFIRM_HEADER, cipher.update(transcript), cipher.final(), cipher.getAuthTag()]);
}
