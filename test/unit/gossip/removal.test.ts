import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { type Node, World } from '../../simulation/world.ts';

t.setTimeout(300_000);

const remove = (by: Node, peer: PeerId): void => {
  by.append({
    type: 'peer.removed',
    entity: peer,
    data: { peer_id: peer, last_seq: by.log.versionVector()[peer] ?? 0 },
  });
};

const cluster = (count: number, seed: number) => {
  const world = new World(seed);
  const nodes = world.cluster(count);
  world.until(() => world.converged(), 30_000);
  return { world, nodes };
};

const only = (world: World, nodes: readonly Node[]) => () => {
  const views = new Set(nodes.map((node) => node.digest()));
  const vectors = new Set(
    nodes.map((node) => JSON.stringify(Object.entries(node.log.versionVector()).sort())),
  );
  return world.time.now >= 0 && views.size === 1 && vectors.size === 1;
};

t.test('what a removed peer signed before its removal stands on every member', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const { world, nodes } = cluster(4, seed);
    const [a, b, c, d] = nodes;
    if (!a || !b || !c || !d) throw new Error('four hosts are needed');
    // c reaches b and d only; a, which removes it, misses what it writes.
    world.groups = (node) => (node === a ? 0 : 1);
    for (const label of ['one', 'two', 'three']) c.write(label);
    world.time.advance(3_000);
    remove(a, c.peerId);
    const missed = a.log.versionVector()[c.peerId] ?? 0;
    world.groups = undefined;
    t.ok(world.until(only(world, [a, b, d]), 30_000), 'the members agree');
    t.equal(a.log.versionVector()[c.peerId], missed + 3, 'with all that had been received');
    t.equal(a.views.peers.get(c.peerId)?.agent_version, 'three');
    t.equal(a.views.peers.get(c.peerId)?.membership, 'removed');
    c.write('too late');
    world.time.advance(60_000);
    t.equal(b.log.versionVector()[c.peerId], missed + 3, 'later ones are refused');
    const removals = b.config().filter((event) => event.type === 'peer.removed');
    t.ok(removals.length <= 3, `${removals.length} removals`);
    const heads = nodes.map((node) => node.log.head);
    world.time.advance(120_000);
    t.same(
      nodes.map((node) => node.log.head),
      heads,
      'and it is quiet',
    );
  }
});

t.test(
  'two that remove each other: each camp keeps its removal, until an operator repeats one',
  async (t) => {
    for (const seed of [11, 12]) {
      const { world, nodes } = cluster(5, seed);
      const [a, b, c, d, e] = nodes;
      if (!a || !b || !c || !d || !e) throw new Error('five hosts are needed');
      const membership = (at: Node) => [a, c].map(({ peerId }) => at.views.peers.get(peerId)?.membership);
      world.groups = (node) => (node === a || node === d ? 0 : 1);
      remove(a, c.peerId);
      world.time.advance(2_000);
      remove(c, a.peerId);
      world.time.advance(5_000);
      world.groups = undefined;
      world.time.advance(40_000);
      t.same(membership(d), ['member', 'removed'], 'no member brings the later removal');
      t.same(d.running.observed(b.peerId).disputes, [c.peerId]);
      t.same(b.running.observed(d.peerId).disputes, [a.peerId]);
      remove(d, c.peerId);
      t.ok(world.until(() => new Set([a, b, d, e].map((node) => node.digest())).size === 1, 120_000));
      t.same(membership(e), ['member', 'removed']);
      world.time.advance(5_000);
      t.same(d.running.observed(b.peerId).disputes, []);
    }
  },
);

t.test('a member that missed a removal drops what it received after it, and keeps the rest', async (t) => {
  const { world, nodes } = cluster(3, 41);
  const [a, b, c] = nodes;
  if (!a || !b || !c) throw new Error('three hosts are needed');
  world.groups = (node) => (node === a ? 0 : 1);
  c.write('as a member');
  world.time.advance(2_000);
  remove(a, c.peerId);
  world.time.advance(2_000);
  c.write('as a former member');
  world.time.advance(2_000);
  t.equal(b.views.peers.get(c.peerId)?.agent_version, 'as a former member');
  world.groups = undefined;
  t.ok(world.until(() => a.digest() === b.digest(), 60_000));
  for (const node of [a, b]) t.equal(node.views.peers.get(c.peerId)?.agent_version, 'as a member');
  t.equal(b.rewinds, 0);
});

t.test('a fork that such a member has reported is void, and the false chain leaves its log', async (t) => {
  const { world, nodes } = cluster(3, 51);
  const [a, b, c] = nodes;
  if (!a || !b || !c) throw new Error('three hosts are needed');
  const backup = c.disk();
  world.groups = (node) => (node === b ? 0 : 1);
  c.write('true');
  world.time.advance(2_000);
  remove(a, c.peerId);
  world.time.advance(2_000);
  world.groups = (node) => (node === a ? 0 : 1);
  c.revert(backup);
  c.write('false');
  c.start();
  world.time.advance(5_000);
  t.equal(b.views.peers.get(c.peerId)?.agent_version, 'false');
  const { id, hash } = c.config().at(-1) as AnyEvent;
  const branch = { id, hash, body: null, signature: null };
  b.append({
    type: 'peer.forked',
    entity: c.peerId,
    data: { peer_id: c.peerId, seq: 4, first: branch, second: branch },
  });
  world.groups = undefined;
  t.ok(world.until(() => a.digest() === b.digest(), 60_000));
  for (const node of [a, b])
    t.match(node.views.peers.get(c.peerId), { agent_version: 'true', forked_at: undefined });
  t.same([a.rewinds, b.rewinds], [0, 1]);
});

t.test('an admission undoes a removal with everything that only completed it', async (t) => {
  const { world, nodes } = cluster(3, 21);
  const [a, b, c] = nodes;
  if (!a || !b || !c) throw new Error('three hosts are needed');
  world.groups = (node) => (node === a ? 0 : 1);
  c.write('unseen by a');
  world.time.advance(2_000);
  remove(a, c.peerId);
  const removal = a.views.peers.get(c.peerId)?.departures ?? [];
  const admitted = a.views.peers.get(c.peerId);
  if (admitted === undefined) throw new Error('c is not known');
  // The operator thinks better of it before the others have said what they hold.
  a.append({
    type: 'peer.admitted',
    entity: c.peerId,
    data: {
      peer_id: c.peerId,
      public_key: admitted.public_key,
      name: admitted.name,
      address: admitted.address,
      endpoints: [...admitted.endpoints],
      readmits: [...removal],
    },
  });
  b.append({
    type: 'peer.removed',
    entity: c.peerId,
    data: { peer_id: c.peerId, last_seq: b.log.versionVector()[c.peerId] ?? 0, extends: [...removal] },
  });
  world.groups = undefined;
  t.ok(world.until(() => world.converged(), 60_000));
  t.equal(b.views.peers.get(c.peerId)?.membership, 'member');
});

t.test('a secret that a removed peer made behind the back of who removed it ends with it, too', async (t) => {
  const { world, nodes } = cluster(3, 31);
  const [a, b, c] = nodes;
  if (!a || !b || !c) throw new Error('three hosts are needed');
  const create = (n: number) => {
    const client = `cli_01JD000000000000000000000${n}`;
    c.append({
      type: 'credential.created',
      entity: client,
      data: {
        client_id: client,
        secret_hash: `sha256:${'A'.repeat(43)}`,
        scopes: ['admin'],
        license_id: 'lic_test',
        shared: false,
      },
    });
    return client;
  };
  create(1);
  t.ok(world.until(() => world.converged(), 30_000));
  world.groups = (node) => (node === a ? 0 : 1);
  const hidden = create(2);
  world.time.advance(3_000);
  remove(a, c.peerId);
  world.groups = undefined;
  t.ok(world.until(only(world, [a, b]), 60_000));
  t.same(
    a
      .config()
      .filter(({ type }) => type === 'credential.revoked')
      .map(({ entity }) => entity),
    [hidden],
    'whoever had received it says so; what the author of the removal knew of was its affair',
  );
});

t.test('a peer that is removed right after its join loses its session', async (t) => {
  const world = new World(1);
  const [joiner, asked] = world.cluster(2) as [Node, Node];
  world.time.advance(2_000);
  remove(asked, joiner.peerId);
  world.time.advance(1_000);
  t.equal(asked.running.sessions.current(joiner.peerId), undefined);
  t.equal(joiner.views.peers.get(joiner.peerId)?.membership, 'removed', 'and learns of its removal');
});
