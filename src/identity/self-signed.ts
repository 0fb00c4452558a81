/** Makes a self-signed X.509 certificate (RFC 5280). Node reads certificates, and has no call that writes one. */
import { generateKeyPairSync, randomBytes, randomUUID, sign, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import ipaddr from 'ipaddr.js';

/** Nothing renews the certificate. */
const VALID_YEARS = 10;
/** A gateway without a clock battery may start in 1970, and a client's clock may be behind. */
const EARLIEST_START = Date.UTC(2026, 0, 1);
const DAY_MS = 86_400_000;

function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), content]);
}

const sequence = (...parts: readonly Uint8Array[]): Buffer => der(0x30, ...parts);
const oid = (hex: string): Buffer => der(0x06, Buffer.from(hex, 'hex'));
const attribute = (id: Buffer, text: string): Buffer => der(0x31, sequence(id, der(0x0c, Buffer.from(text))));

const ECDSA_WITH_SHA256 = sequence(oid('2a8648ce3d040302'));
const [COMMON_NAME, ORGANIZATION] = [oid('550403'), oid('55040a')];
const [ALTERNATIVE_NAMES, BASIC_CONSTRAINTS] = [oid('551d11'), oid('551d13')];
const CRITICAL = der(0x01, Buffer.of(0xff));
const VERSION_3 = der(0xa0, der(0x02, Buffer.of(2)));

/** UTCTime until 2049, and GeneralizedTime from 2050 on. */
function time(date: Date): Buffer {
  const digits = date.toISOString().replaceAll(/\.\d+|[-T:]/g, '');
  return date.getUTCFullYear() < 2050
    ? der(0x17, Buffer.from(digits.slice(2)))
    : der(0x18, Buffer.from(digits));
}

const alternativeName = (name: string): Buffer =>
  isIP(name) === 0 ? der(0x82, Buffer.from(name)) : der(0x87, Buffer.from(ipaddr.parse(name).toByteArray()));

/** A new key and its certificate for these host names and addresses, in PEM. The key is P-256, because browsers refuse Ed25519. */
export function selfSign(
  names: readonly string[],
  now: number,
): { readonly cert: string; readonly key: string } {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const start = new Date(Math.max(now - DAY_MS, EARLIEST_START));
  const end = new Date(start);
  end.setUTCFullYear(start.getUTCFullYear() + VALID_YEARS);
  // Clients that trust several hosts tell their certificates apart by the subject.
  const subject = sequence(attribute(ORGANIZATION, 'Arctic'), attribute(COMMON_NAME, randomUUID()));
  const signed = sequence(
    VERSION_3,
    der(0x02, Buffer.of(1), randomBytes(15)),
    ECDSA_WITH_SHA256,
    subject,
    sequence(time(start), time(end)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(
      0xa3,
      sequence(
        sequence(ALTERNATIVE_NAMES, der(0x04, sequence(...names.map(alternativeName)))),
        sequence(BASIC_CONSTRAINTS, CRITICAL, der(0x04, sequence())),
      ),
    ),
  );
  const signature = der(0x03, Buffer.of(0), sign('sha256', signed, privateKey));
  return {
    cert: new X509Certificate(sequence(signed, ECDSA_WITH_SHA256, signature)).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}
