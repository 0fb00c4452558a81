/** TLS 1.3 KeyUpdate messages, for which Node has no API (RFC 8446 4.6.3, 7.1 to 7.3). */
import { createCipheriv, createHmac } from 'node:crypto';

export const SUITE = 'TLS_AES_128_GCM_SHA256';
const HEADER = Buffer.of(23, 3, 3, 0, 22);
const MESSAGE = Buffer.of(24, 0, 0, 1, 0, 22);

const expand = (secret: Buffer, label: string, length: number): Buffer =>
  createHmac('sha256', secret)
    .update(Buffer.of(0, length, label.length + 6))
    .update(`tls13 ${label}\x00\x01`)
    .digest()
    .subarray(0, length);

/** The first records under a client's traffic secret. */
export function keyUpdates(first: Buffer, count: number): Buffer {
  const parts: Buffer[] = [];
  for (let secret = first, n = 0; n < count; n += 1, secret = expand(secret, 'traffic upd', 32)) {
    const cipher = createCipheriv('aes-128-gcm', expand(secret, 'key', 16), expand(secret, 'iv', 12));
    parts.push(HEADER, cipher.setAAD(HEADER).update(MESSAGE), cipher.final(), cipher.getAuthTag());
  }
  return Buffer.concat(parts);
}
