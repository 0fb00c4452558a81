import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import t from 'tap';
import { answerHybrid, ML_KEM, offerHybrid } from '../../../src/identity/hybrid.ts';
import { createEphemeral } from '../../../src/identity/key-schedule.ts';

const file = new URL('../../../fixtures/vectors/x-wing.json', import.meta.url);
const vectors: Record<'sk' | 'pk' | 'eseed' | 'ct' | 'ss', string>[] = JSON.parse(
  readFileSync(file, 'utf8'),
).vectors;
const hex = (...parts: Uint8Array[]) => Buffer.concat(parts).toString('hex');

/** X-Wing expands one seed into those of both keys. */
function initiatorOf(sk: string) {
  const seeds = createHash('shake256', { outputLength: 96 }).update(sk, 'hex').digest();
  const own = createEphemeral(seeds.subarray(ML_KEM.keySeed));
  const { mlKem, decapsulate } = offerHybrid(own, seeds.subarray(0, ML_KEM.keySeed));
  return { share: { mlKem, x25519: own.publicKey }, decapsulate };
}

t.test('both sides agree with the published vectors of X-Wing', async (t) => {
  t.equal(vectors.length, 3);
  for (const { sk, pk, eseed, ct, ss } of vectors) {
    const { share, decapsulate } = initiatorOf(sk);
    t.equal(hex(share.mlKem, share.x25519), pk);
    const seeds = Buffer.from(eseed, 'hex');
    const own = createEphemeral(seeds.subarray(32));
    const { mlKem, secret } = answerHybrid(own, seeds.subarray(0, 32), share);
    t.equal(hex(mlKem, own.publicKey), ct);
    t.same([share.mlKem.length, mlKem.length], [ML_KEM.key, ML_KEM.ciphertext]);
    t.equal(hex(secret), ss);
    t.equal(hex(decapsulate({ mlKem, x25519: own.publicKey })), ss);
  }
});

t.test('a malformed share is refused', async (t) => {
  const { share, decapsulate } = initiatorOf('00'.repeat(32));
  const answer = (changed: object) => () =>
    answerHybrid(createEphemeral(new Uint8Array(32).fill(1)), new Uint8Array(32), { ...share, ...changed });
  t.doesNotThrow(answer({}));
  t.throws(answer({ mlKem: share.mlKem.subarray(1) }), /length/);
  t.throws(answer({ mlKem: new Uint8Array(ML_KEM.key).fill(255) }), /modulus/);
  t.throws(answer({ x25519: new Uint8Array(32) }), /derivation/i, 'of low order');
  t.throws(() => decapsulate({ ...share, mlKem: new Uint8Array(0) }), /length/);
});
