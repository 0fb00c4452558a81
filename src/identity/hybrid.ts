/**
 * X-Wing (draft-connolly-cfrg-xwing-kem): one secret from ML-KEM-768 (FIPS 203) and X25519. It stays secret while either of the two
 * holds, so a later quantum computer cannot read recorded traffic. X25519 comes from Node, which is faster than the library's.
 */
import { createHash } from 'node:crypto';
import { ml_kem768 } from '@noble/post-quantum/ml-kem.js';
import type { Ephemeral } from './key-schedule.ts';

/** The public values of one side. `mlKem` is the initiator's encapsulation key, or the responder's ciphertext. */
export interface HybridShare {
  readonly x25519: Uint8Array;
  readonly mlKem: Uint8Array;
}

/** Sizes in bytes. */
export const ML_KEM = { key: 1_184, ciphertext: 1_088, keySeed: 64, encapsulationSeed: 32 } as const;

const LABEL = '\\.//^\\';

/** Erases both secrets. */
function combine(
  secrets: readonly [mlKem: Uint8Array, x25519: Uint8Array],
  responder: Uint8Array,
  initiator: Uint8Array,
): Uint8Array {
  const hash = createHash('sha3-256');
  for (const part of [...secrets, responder, initiator, LABEL]) hash.update(part);
  for (const secret of secrets) secret.fill(0);
  return hash.digest();
}

/** The initiator's side. `decapsulate` works once, and throws for a malformed share. */
export function offerHybrid(own: Ephemeral, seed: Uint8Array) {
  const { publicKey, secretKey } = ml_kem768.keygen(seed);
  return {
    mlKem: publicKey as Uint8Array,
    decapsulate({ mlKem, x25519 }: HybridShare): Uint8Array {
      try {
        return combine([ml_kem768.decapsulate(mlKem, secretKey), own.agree(x25519)], x25519, own.publicKey);
      } finally {
        secretKey.fill(0);
      }
    },
  };
}

/** The responder's side. Throws for a malformed share. */
export function answerHybrid(own: Ephemeral, seed: Uint8Array, { mlKem, x25519 }: HybridShare) {
  const { cipherText, sharedSecret } = ml_kem768.encapsulate(mlKem, seed);
  return {
    mlKem: cipherText as Uint8Array,
    secret: combine([sharedSecret, own.agree(x25519)], own.publicKey, x25519),
  };
}
