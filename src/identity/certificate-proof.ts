/** A member signs its API certificate with its identity key. A client that knows the member's ID then needs no other authority. */

import { isPublicKey, publicKeyObject, verify } from '../../events/proof/ed25519.ts';
import { mayBeKeyOf } from '../../events/proof/peer-id.ts';
import { parsePeerId } from '../vocabulary/ids.ts';
import type { Identity } from './contract.ts';

const messageOf = (fingerprint: string): Buffer => Buffer.from(`arctic v1 api certificate\n${fingerprint}`);

export const signCertificate = (identity: Identity, fingerprint: string): string =>
  Buffer.from(identity.sign(messageOf(fingerprint))).toString('base64');

/** The ID of the peer that has signed this fingerprint, by an answer of `GET /v1/cluster/identity` from anybody. */
export function signerOf(answer: Readonly<Record<string, unknown>>, fingerprint: string) {
  const { peer_id, public_key, certificate_signature } = answer;
  const peer = parsePeerId(peer_id);
  if (peer === undefined || typeof public_key !== 'string' || typeof certificate_signature !== 'string')
    return undefined;
  const key = Buffer.from(public_key, 'base64');
  const isSigned =
    isPublicKey(key) &&
    mayBeKeyOf(peer, public_key) &&
    verify(publicKeyObject(key), messageOf(fingerprint), Buffer.from(certificate_signature, 'base64'));
  return isSigned ? peer : undefined;
}
