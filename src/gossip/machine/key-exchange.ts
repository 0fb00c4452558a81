/** The keys in `hello` and `answer`: X25519 combined with ML-KEM-768. */
import type { HandshakeAnswer, HandshakeHello } from '../../identity/handshake-keys.ts';
import { answerHybrid, ML_KEM, offerHybrid } from '../../identity/hybrid.ts';
import { createEphemeral, derivePairKeys, type PairKeys } from '../../identity/key-schedule.ts';
import type { Agreement, MachineDeps } from './core.ts';

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
const unbase64 = (text = ''): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'));

const REAL: Agreement = { createEphemeral, derivePairKeys, offerHybrid, answerHybrid };

type Share = Pick<HandshakeAnswer, 'ephemeral' | 'ml_kem'>;

const readShare = ({ ephemeral, ml_kem }: Share) => ({
  x25519: unbase64(ephemeral),
  mlKem: unbase64(ml_kem),
});

/** Undefined for a missing or malformed key, and for one of low order, which would make the secret predictable. */
function unlessMalformed<T>(exchange: () => T): T | undefined {
  try {
    return exchange();
  } catch {
    return undefined;
  }
}

function keysOf(crypto: Agreement, secret: Uint8Array, transcript: Uint8Array): PairKeys {
  const keys = crypto.derivePairKeys(secret, transcript);
  secret.fill(0);
  return keys;
}

export interface KeyOffer {
  readonly fields: Share;
  keys(answer: HandshakeAnswer, transcript: Uint8Array): PairKeys | undefined;
  /** The offer has not left this host, so the next hello may take it. */
  giveBack(): void;
}

/** An unsent key pair is dropped at this age, ms. */
const MAX_SPARE_AGE = 60_000;
/** By host. A hub dials hundreds of closed branches, and each of them then costs no key pair. */
const spares = new WeakMap<
  MachineDeps['identity'],
  { readonly offer: KeyOffer; readonly madeAt: number }[]
>();

export function offerKeys({ clock, identity, random, security }: MachineDeps): KeyOffer {
  const madeAt = clock.monotonic();
  const fresh = (spares.get(identity) ?? []).filter((one) => madeAt - one.madeAt < MAX_SPARE_AGE);
  spares.set(identity, fresh);
  const spare = fresh.pop();
  if (spare !== undefined) return spare.offer;
  const crypto = security?.agreement ?? REAL;
  const own = crypto.createEphemeral(random.bytes(32));
  const hybrid = crypto.offerHybrid(own, random.bytes(ML_KEM.keySeed));
  const offer: KeyOffer = {
    fields: { ephemeral: base64(own.publicKey), ml_kem: base64(hybrid.mlKem) },
    giveBack: () => void spares.get(identity)?.push({ offer, madeAt }),
    keys(answer, transcript) {
      const secret = unlessMalformed(() => hybrid.decapsulate(readShare(answer)));
      return secret && keysOf(crypto, secret, transcript);
    },
  };
  return offer;
}

export function answerKeys(
  { random, security }: MachineDeps,
  hello: HandshakeHello,
): { readonly fields: Share; keys(transcript: Uint8Array): PairKeys } | undefined {
  const crypto = security?.agreement ?? REAL;
  const own = crypto.createEphemeral(random.bytes(32));
  const result = unlessMalformed(() =>
    crypto.answerHybrid(own, random.bytes(ML_KEM.encapsulationSeed), readShare(hello)),
  );
  if (result === undefined) return undefined;
  return {
    fields: { ephemeral: base64(own.publicKey), ml_kem: base64(result.mlKem) },
    keys: (transcript) => keysOf(crypto, result.secret, transcript),
  };
}
