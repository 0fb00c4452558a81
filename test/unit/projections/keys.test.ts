import t from 'tap';
import { createSigner } from '../../../events/proof/ed25519.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { Fold } from '../../../projections/fold.ts';
import { settled } from '../../../projections/history/replay.ts';
import fc from '../../properties.ts';
import { foldOf, given, type History, id, peer } from './history.ts';

const KEYS = Array.from({ length: 10 }, (_, n) =>
  Buffer.from(createSigner(new Uint8Array(32).fill(n)).publicKey).toString('base64'),
);
const key = (n: number): string => KEYS[n] ?? '';
const VICTIM = peerIdOf(Buffer.from(key(1), 'base64'));
const OLDER = peer(7);
const LIARS = [peer(2), peer(3)];
const LONG_AGO = 1;

const admit = (history: History, by = peer(2), of = VICTIM, public_key = key(9), at?: number) =>
  history.add(
    by,
    'peer.admitted',
    of,
    { peer_id: of, public_key, name: null, address: 'x:1', endpoints: [] },
    at,
  );
const register = (history: History, by = VICTIM, of = VICTIM, public_key = key(1), at?: number) =>
  history.add(
    by,
    'peer.registered',
    of,
    {
      peer_id: of,
      public_key,
      name: `by-${by.slice(-1)}`,
      address: 'y:1',
      endpoints: [],
      api_access: 'open',
      cluster_id: id('clu', 7),
      license_id: 'lic_test',
      version: '1',
    },
    at,
  );

t.test('an id made of a key has no other key, whoever admits it first', async (t) => {
  given((history) => {
    admit(history, peer(2), VICTIM, key(9), LONG_AGO);
    register(history, VICTIM, VICTIM, key(9));
  }).showsInAnyOrder((fold) => t.equal(fold.peers.get(VICTIM), undefined, 'nobody is admitted so'));
  given((history) => {
    admit(history, peer(2), VICTIM, key(9), LONG_AGO);
    admit(history, peer(3), VICTIM, key(1));
  }).showsInAnyOrder((fold) => t.match(fold.peers.get(VICTIM), { public_key: key(1), version: 2 }));
});

t.test('nobody registers another peer', async (t) => {
  given((history) => {
    register(history, OLDER, OLDER, key(1));
    register(history, peer(2), OLDER, key(9), LONG_AGO);
  }).showsInAnyOrder((fold) => t.match(fold.peers.get(OLDER), { public_key: key(1), name: 'by-7' }));
  given((history) => {
    register(history, peer(2), OLDER, key(9), LONG_AGO);
  }).shows((fold) => t.equal(fold.peers.get(OLDER), undefined));
});

t.test('of an older peer its own word counts, and of contradicting others none', async (t) => {
  given((history) => {
    admit(history, peer(2), OLDER, key(1));
  }).shows((fold) => t.match(fold.peers.get(OLDER), { public_key: key(1), stated_keys: undefined }));
  const contradiction = given((history) => {
    admit(history, peer(2), OLDER, key(1));
    admit(history, peer(3), OLDER, key(9), LONG_AGO);
  });
  contradiction.showsInAnyOrder((fold) =>
    t.match(fold.peers.get(OLDER), { public_key: '', stated_keys: [key(1), key(9)].sort() }),
  );
  register(contradiction.history, OLDER, OLDER, key(1));
  contradiction.showsInAnyOrder((fold) =>
    t.match(fold.peers.get(OLDER), { public_key: key(1), stated_keys: undefined }),
  );
});

t.test('a fork that a liar announces does not make room for a key it states', async (t) => {
  const branch = { id: id('evt', 1), hash: 'a'.repeat(64), body: null, signature: null };
  const { events } = given((h) => {
    admit(h, peer(2), OLDER, key(9), LONG_AGO);
    h.add(peer(2), 'peer.forked', OLDER, { peer_id: OLDER, seq: 1, first: branch, second: branch });
    register(h, OLDER, OLDER, key(1));
  }).history;
  for (const arrived of [events, [...events].reverse()])
    t.equal(settled(foldOf(arrived), () => [arrived]).peers.get(OLDER)?.public_key, '');
});

t.test('whatever liars write under whatever clock, in any order, the keys stay', async (t) => {
  const lie = fc.record({
    by: fc.constantFrom(...LIARS),
    about: fc.constantFrom(VICTIM, OLDER),
    registers: fc.boolean(),
    at: fc.integer({ min: 1, max: 2_000_000_000_000 }),
    with: fc.integer({ min: 2, max: 5 }),
  });
  const told = fc.array(lie, { maxLength: 12 }).chain((lies) => {
    const truth = given((history) => {
      register(history);
      register(history, OLDER, OLDER, key(1));
      admit(history, peer(4), VICTIM, key(1));
      admit(history, peer(4), OLDER, key(1));
    }).history;
    for (const { by, about, registers, at, with: other } of lies)
      (registers ? register : admit)(truth, by, about, key(other), at);
    const { events } = truth;
    return fc.tuple(
      fc.constant(events),
      fc.shuffledSubarray(events, { minLength: events.length }),
      fc.nat({ max: events.length }),
    );
  });
  await fc.assert(
    fc.property(told, ([events, arrived, cut]) => {
      const fold = Fold.decode(foldOf(arrived.slice(0, cut)).encode());
      for (const event of arrived.slice(cut)) fold.apply(event);
      return (
        fold.peers.get(VICTIM)?.public_key === key(1) &&
        fold.peers.get(OLDER)?.public_key === key(1) &&
        fold.digest() === foldOf(events).digest()
      );
    }),
    { numRuns: 300 },
  );
  t.pass();
});
