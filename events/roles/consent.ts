/**
 * Two hosts can each sign that they admitted the other as a limited member. The joining host therefore signs that it is the guest,
 * and the host that invited it never does.
 */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { EventData } from '../catalogue.ts';
import { isPublicKey, publicKeyObject, verify } from '../proof/ed25519.ts';
import { peerIdOf } from '../proof/peer-id.ts';

export type Consent = NonNullable<EventData['peer.limited']['consent']>;

export const consentMessage = (issuer: PeerId): Uint8Array => Buffer.from(`arctic v1 invited by\n${issuer}`);

/** False for an id of v1.4, which does not determine its key. */
export function isConsent({ public_key, signature }: Consent, guest: PeerId, issuer: PeerId): boolean {
  const key = Buffer.from(public_key, 'base64');
  return (
    peerIdOf(key) === guest &&
    isPublicKey(key) &&
    verify(publicKeyObject(key), consentMessage(issuer), Buffer.from(signature, 'base64'))
  );
}
