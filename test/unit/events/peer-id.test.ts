import t from 'tap';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { mayBeKeyOf, peerIdOf } from '../../../events/proof/peer-id.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { isPeerId } from '../../../src/vocabulary/ids.ts';

const keyOf = (n: number): Uint8Array => createSigner(new Uint8Array(32).fill(n)).publicKey;
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

t.test('the id of a key never changes, and is one that older agents read', async (t) => {
  t.equal(peerIdOf(keyOf(1)), 'peer_7VDMZTSXMC5CWZZRY38VWBXAJQ');
  for (let n = 1; n < 50; n += 1) t.ok(isPeerId(peerIdOf(keyOf(n))));
});

t.test('an id made of a key has that one, an older id may have any', async (t) => {
  const id = peerIdOf(keyOf(1));
  t.ok(mayBeKeyOf(id, text(keyOf(1))));
  t.notOk(mayBeKeyOf(id, text(keyOf(2))));
  const [last] = text(keyOf(1)).slice(-2);
  const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
  const spelt = `${text(keyOf(1)).slice(0, -2)}${alphabet[alphabet.indexOf(last ?? '') + 1]}=`;
  t.same(Buffer.from(spelt, 'base64'), Buffer.from(keyOf(1)), 'the same bytes');
  t.notOk(mayBeKeyOf(id, spelt), 'in another spelling, which nobody who compares texts would know again');
  t.notOk(mayBeKeyOf(id, ''));
  t.ok(mayBeKeyOf('peer_01JD0000000000000000000001' as PeerId, text(keyOf(2))));
});
