/**
 * The hop of a limited member's request is its only credential, and covers neither the body nor the headers that change the meaning.
 * The member signs those in `X-Arctic-Site-Proof: <SHA-256 of the body> <signature>`.
 */

import { hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { REASON_HEADER } from '../../../events/explanation.ts';
import { publicKeyObject, verify } from '../../../events/proof/ed25519.ts';
import type { Identity } from '../../identity/contract.ts';
import { HOP_HEADER } from './hop.ts';

export const PROOF_HEADER = 'x-arctic-site-proof';
/** The credential that the site has checked. */
export const CLIENT_HEADER = 'x-arctic-site-client';
const COVERED = [
  HOP_HEADER,
  CLIENT_HEADER,
  'idempotency-key',
  'if-match',
  'if-none-match',
  'x-arctic-fence',
  REASON_HEADER,
];

export const digestOfBody = (body: string | Buffer): string => hash('sha256', body, 'base64url');

const messageOf = (headers: IncomingHttpHeaders, digest: string): Uint8Array =>
  Buffer.from(
    `arctic v1 site request\n${JSON.stringify([digest, ...COVERED.map((name) => headers[name] ?? null)])}`,
  );

/** `headers` has the hop already. */
export function writeProof(identity: Identity, headers: IncomingHttpHeaders, body: string | Buffer): string {
  const digest = digestOfBody(body);
  return `${digest} ${Buffer.from(identity.sign(messageOf(headers, digest))).toString('base64url')}`;
}

/** The digest that the body must have; undefined without a valid proof. */
export function readProof(publicKey: string, headers: IncomingHttpHeaders): string | undefined {
  const [digest = '', signature = ''] = String(headers[PROOF_HEADER]).split(' ');
  const key = publicKeyObject(Buffer.from(publicKey, 'base64'));
  return verify(key, messageOf(headers, digest), Buffer.from(signature, 'base64url')) ? digest : undefined;
}
