import t from 'tap';
import {
  decideAdmitPeer,
  decideInvitePeer,
  decideLeave,
  decideRemovePeer,
  type PeerCandidate,
} from '../../../src/commands/peers.ts';
import type { Identity } from '../../../src/identity/contract.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { newIdentity, random, TestClock } from '../local-peer.ts';
import { given, id, peer } from '../projections/history.ts';
import { createGiven } from './given.ts';

const candidate = (identity: Identity, more: Partial<PeerCandidate> = {}): PeerCandidate => ({
  peer_id: identity.peerId,
  public_key: Buffer.from(identity.publicKey).toString('base64'),
  name: null,
  address: '192.0.2.2:8080',
  endpoints: ['http://192.0.2.2:8080'],
  invited: true,
  ...more,
});

t.test('a peer is admitted once, and within the license', async (t) => {
  const { bootstrap, types, refusal, identity } = createGiven(t, { nodes: 2 });
  const one = newIdentity();
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(one), at)),
    { code: 'NOT_BOOTSTRAPPED' },
  );
  bootstrap();
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(identity), at)),
    {
      code: 'ALREADY_EXISTS',
      message: 'peer already exists in cluster',
    },
  );
  t.same(
    types((now, at) => decideAdmitPeer(now, candidate(one), at)),
    ['peer.admitted'],
  );
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(one), at)),
    { code: 'ALREADY_EXISTS' },
  );
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(newIdentity()), at)),
    {
      code: 'NODE_LIMIT_EXCEEDED',
      message: 'handshake failed: node limit exceeded',
    },
  );
  t.match(
    refusal((now, at) => decideInvitePeer(now, { address: 'new.example:8080', name: undefined }, at)),
    {
      code: 'NODE_LIMIT_EXCEEDED',
    },
  );
});

t.test('a removed peer comes back only when it is asked', async (t) => {
  const { bootstrap, types, refusal, views } = createGiven(t);
  bootstrap();
  const one = newIdentity();
  types((now, at) => decideAdmitPeer(now, candidate(one), at));
  t.same(
    types((now, at) => decideRemovePeer(now, one.peerId, 5, at)),
    ['peer.removed'],
  );
  t.match(views.peers.get(one.peerId), { membership: 'removed', last_seq: 5 });
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(one, { invited: false }), at)),
    {
      code: 'HANDSHAKE_FAILED',
      message: /handshake failed: .* no longer a member/,
    },
  );
  const impostor = { ...newIdentity(), peerId: one.peerId };
  t.match(
    refusal((now, at) => decideAdmitPeer(now, candidate(impostor), at)),
    {
      code: 'HANDSHAKE_FAILED',
      message: 'handshake failed: invalid signature',
    },
  );
  t.same(
    types((now, at) => decideAdmitPeer(now, candidate(one), at)),
    ['peer.admitted'],
  );
  t.equal(views.peers.get(one.peerId)?.membership, 'member');
});

t.test('leaving and names', async (t) => {
  const { bootstrap, types, refusal, identity } = createGiven(t);
  bootstrap();
  t.match(
    refusal((now, at) => decideInvitePeer(now, { address: 'x.example:8080', name: 'first' }, at)),
    {
      code: 'ALREADY_EXISTS',
      details: [{ pointer: '/name' }],
    },
  );
  t.match(
    refusal((now, at) => decideInvitePeer(now, { address: '192.0.2.1:8080', name: undefined }, at)),
    {
      code: 'ALREADY_EXISTS',
    },
  );
  t.match(
    refusal((now, at) => decideRemovePeer(now, identity.peerId, 0, at)),
    { code: 'INVALID_REQUEST' },
  );
  t.match(
    refusal((now, at) => decideRemovePeer(now, newIdentity().peerId, 0, at)),
    { code: 'NOT_FOUND' },
  );
  t.same(
    types((now, at) => decideLeave(now, at)),
    ['peer.left'],
  );
  t.match(
    refusal((now, at) => decideLeave(now, at)),
    { code: 'NOT_FOUND' },
  );
  t.match(
    refusal((now, at) => decideInvitePeer(now, { address: '192.0.2.9:8080', name: undefined }, at)),
    { code: 'FORBIDDEN', message: /left cluster/ },
    'what a peer that is out changes reaches nobody',
  );
});

t.test('what was made on the host of a removed peer opens nothing any more', async (t) => {
  const [ours, theirs, now] = [peer(1), peer(2), 1_800_000_100_000];
  const hash = (letter: string) => `sha256:${letter.repeat(43)}`;
  given((history) => {
    history.member(1);
    history.license(ours, 5);
    history.member(2);
    const create = (origin: PeerId, n: number) =>
      history.add(origin, 'credential.created', id('cli', n), {
        client_id: id('cli', n),
        secret_hash: hash(String(n)),
        scopes: ['admin'],
        license_id: 'lic_test',
        shared: n < 3,
      });
    const rotate = (origin: PeerId, n: number, secret: string) =>
      history.add(origin, 'credential.rotated', id('cli', n), {
        secret_hash: hash(secret),
        previous_valid_until_ms: now + 3_600_000,
      });
    create(ours, 1);
    create(theirs, 2);
    create(theirs, 3);
    create(theirs, 4);
    rotate(ours, 4, 'b');
    create(ours, 5);
    rotate(theirs, 5, 'c');
    create(theirs, 6);
    history.add(ours, 'credential.revoked', id('cli', 6), {});
  }).shows((fold) => {
    const remove = (client: string | null) =>
      decideRemovePeer(fold, theirs, 9, {
        now,
        actor: { kind: client === null ? 'recovery' : 'client', id: client, address: null },
        localPeer: ours,
        ids: createIds({ clock: new TestClock(), random }),
        fraction: () => 0,
        fence: undefined,
      });
    const { events, result } = remove(id('cli', 3));
    t.same(
      events.map(({ type, entity, data }) => [type, entity, data]),
      [
        ['peer.removed', theirs, { peer_id: theirs, last_seq: 9 }],
        ['credential.revoked', id('cli', 2), {}],
        // Given a new secret elsewhere, it goes on with that; the one before ends now.
        ['credential.rotated', id('cli', 4), { secret_hash: hash('b'), previous_valid_until_ms: now }],
        ['credential.revoked', id('cli', 5), {}],
      ],
    );
    t.equal(result.kept, id('cli', 3), 'but for the one that is used to remove it');
    t.match(remove(null), { events: { length: 5 }, result: { kept: null } });
  });
});
