import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createHistoryMark } from '../../../src/gossip/history-mark.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { type Node, World } from '../../simulation/world.ts';

const cluster = (count: number, seed = 1) => {
  const world = new World(seed);
  const nodes = world.cluster(count);
  if (!world.until(() => world.converged(), 30_000)) throw new Error('the cluster does not settle');
  const [a, b] = nodes;
  if (!a || !b) throw new Error('two hosts are needed');
  return { world, nodes, a, b };
};
const forks = (...nodes: readonly Node[]): number =>
  nodes.reduce((sum, node) => sum + node.local('origin.quarantined').length, 0);
const allowed = (node: Node) => () => node.running.holdReason() === undefined;

t.test(
  'a restored copy is recognised by the mark beside it, and takes its events back before it writes',
  async (t) => {
    const { world, a, b } = cluster(2);
    const backup = b.log.head;
    for (let i = 0; i < 20; i += 1) b.write(`later-${i}`);
    t.ok(world.until(() => world.converged(), 10_000));
    world.groups = (node) => node.index;
    b.restore(backup);
    b.start();
    world.time.advance(600_000);
    t.match(
      b.running.holdReason(),
      /20 of its own events are missing.*waiting for: host-0; if they are gone for good, run 'arctic cluster resume/,
      'not even after ten minutes alone',
    );
    world.groups = undefined;
    t.ok(world.until(allowed(b), 60_000));
    b.write('after');
    t.ok(world.until(() => world.converged(), 10_000));
    t.equal(forks(a, b), 0);
    t.ok(b.config().some((event) => event.type === 'peer.updated' && event.data.version === 'later-19'));
  },
);

t.test('a host with a forked past accepts no change from a peer that has found the fork first', async (t) => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const { world, nodes, a, b } = cluster(3, seed);
    const c = nodes[2] as Node;
    const [backup, marked] = [b.log.head, b.marked];
    world.groups = (node) => Number(node === c);
    for (let i = 0; i <= seed % 3; i += 1) b.write(`original-${i}`);
    world.time.advance(1_000);
    world.groups = (node) => Number(node === a);
    b.restore(backup);
    b.marked = marked;
    b.start();
    t.ok(world.until(allowed(b), 60_000), 'the peer that it reaches knows no better');
    for (let i = 0; i <= seed % 2; i += 1) b.write(`other-${i}`);
    world.time.advance(1_000);
    b.kill();

    world.groups = undefined;
    world.time.advance(600_000, () => forks(a, c) > 0);
    (forks(a) > 0 ? c : a).kill();
    b.start();
    world.time.advance(60_000, allowed(b));
    t.match(b.running.holdReason(), /signed two histories/, `seed ${seed}`);
  }
});

t.test('without a mark (the whole directory was restored) the peers are asked first', async (t) => {
  const { world, a, b } = cluster(2);
  const backup = b.log.head;
  const marked = b.marked;
  for (let i = 0; i < 20; i += 1) b.write(`later-${i}`);
  t.ok(world.until(() => world.converged(), 10_000));
  b.restore(backup);
  b.marked = marked;
  b.start();
  t.match(b.running.holdReason(), /has just started/);
  t.ok(world.until(allowed(b), 10_000));
  b.write('after');
  t.ok(world.until(() => world.converged(), 10_000));
  t.equal(forks(a, b), 0);
});

t.test('events that cannot be taken back yet are waited for, not given up', async (t) => {
  const { world, a, b } = cluster(2);
  const backup = b.log.head;
  world.time.advance(300_000);
  for (let i = 0; i < 3; i += 1) b.write(`later-${i}`);
  t.ok(world.until(() => world.converged(), 10_000));

  b.restore(backup);
  b.skew = -200_000;
  b.start();
  world.time.advance(60_000);
  t.match(
    b.running.holdReason(),
    /3 of its own events are missing.*clock is behind.*Set the clock/,
    'a host that came back with a slow clock',
  );
  t.notOk(
    b.local('clock.skew_detected').some(({ entity }) => entity === b.peerId),
    'which is not ahead of itself',
  );
  b.skew = 0;
  t.ok(world.until(allowed(b), 20_000));

  b.restore(backup);
  const { receiving } = b.log;
  b.log.receiving = () => {
    throw new Error('database or disk is full');
  };
  b.start();
  world.time.advance(60_000);
  t.match(b.running.holdReason(), /3 of its own events are missing/, 'a full disk');
  b.log.receiving = receiving;
  t.ok(world.until(allowed(b), 20_000));
  b.write('after');
  t.ok(world.until(() => world.converged(), 10_000));
  t.equal(forks(a, b), 0);
});

t.test('who left, and is put back to before that, writes nothing until its peers were asked', async (t) => {
  const { world, a, b } = cluster(2);
  const backup = b.log.head;
  b.write('known to a');
  b.append({ type: 'peer.left', entity: b.peerId, data: { peer_id: b.peerId } });
  world.time.advance(5_000);
  b.kill();
  b.start();
  b.restore(backup);
  b.start();
  world.time.advance(300_000);
  t.match(b.running.holdReason(), /2 of its own events are missing/);
  t.equal(world.tryJoin(a, b.address), b.peerId);
  t.ok(world.until(() => world.converged() && allowed(b)(), 20_000));
  b.write('after');
  t.ok(world.until(() => world.converged(), 10_000));
  t.equal(forks(a, b), 0);
});

t.test(
  'a copy that knows no peer, and that none can dial, writes nothing until one is added again',
  async (t) => {
    const { world, a, b } = cluster(2);
    b.write('known-to-a');
    t.ok(world.until(() => world.converged(), 10_000));
    world.undialable.add(`${a.index}>${b.index}`);
    b.restore(3);
    b.start();
    t.equal(b.views.peers.get(a.peerId), undefined);
    world.time.advance(600_000);
    t.match(b.running.holdReason(), new RegExp(`arctic peers add ${a.address}`));
    const stranger = world.add();
    stranger.bootstrap();
    stranger.start();
    t.match(
      world.tryJoin(b, stranger.address),
      { code: 'UNAVAILABLE', message: /^handshake failed: this database is older.*arctic cluster resume/ },
      'a member that does not hold them is no help, and the refusal says why',
    );
    stranger.kill();
    t.equal(world.tryJoin(b, a.address), a.peerId);
    t.ok(world.until(() => world.converged() && allowed(b)(), 10_000));
    t.equal(forks(a, b), 0);
  },
);

t.test('two hosts put back to before they met come together again', async (t) => {
  const { world, a, b } = cluster(2);
  for (const node of [a, b]) node.restore(3);
  a.marked = undefined;
  for (const node of [a, b]) node.start();
  t.match(b.running.holdReason(), new RegExp(`arctic peers add ${a.address}`));
  t.equal(world.tryJoin(b, a.address), a.peerId);
  t.ok(world.until(() => world.converged() && allowed(b)(), 10_000));
  t.equal(forks(a, b), 0);
});

t.test(
  'a member that its only witness has forgotten, and nobody else can tell of, is admitted anew',
  async (t) => {
    const world = new World(1);
    const [a, b, c] = world.cluster(3) as [Node, Node, Node];
    // All that c has signed by then is in the copy; of b it knows nothing.
    const backup = c.log.events.find(({ entity }) => entity === b.peerId)?.position ?? 0;
    a.kill();
    a.gone = true;
    c.restore(backup - 1);
    t.equal(c.views.peers.get(b.peerId), undefined);
    c.start();
    c.write('of c');
    b.write('of b');
    t.ok(world.until(() => world.converged(), 240_000));
    t.equal(c.views.peers.get(b.peerId)?.membership, 'member');
  },
);

t.test('a refusal by a reverted member ends with the next handshake', async (t) => {
  const world = new World(1);
  const [a, b, c] = world.cluster(3) as [Node, Node, Node];
  const reason = () => c.running.observed(b.peerId).reason;
  world.until(() => false, 20_000);
  // Each of the two hears a full member, and so waits for that member to name c.
  for (const node of [a, b]) {
    const admission = node.log.events.find(({ entity }) => entity === c.peerId)?.position ?? 0;
    node.revert({ events: node.log.before(admission - 1), meta: new Map(), marked: undefined });
    node.start();
  }
  t.ok(world.until(() => /does not know/.test(reason() ?? ''), 60_000));
  t.ok(
    world.until(() => world.converged() && reason() === null, 240_000),
    reason() ?? '',
  );
});

t.test(
  'what nobody holds is given up once every peer was asked; what a lone host had, at once',
  async (t) => {
    const { world, a, b } = cluster(2);
    const backup = b.log.head;
    world.groups = (node) => node.index;
    b.write('seen by nobody');
    b.kill();
    world.groups = undefined;
    b.restore(backup);
    b.start();
    t.match(b.running.holdReason(), /1 of its own events are missing/);
    t.ok(world.until(allowed(b), 20_000));
    t.ok(b.reports.some((line) => /events of this host are lost/.test(line)));
    b.write('in its place');
    t.ok(world.until(() => world.converged(), 10_000));
    t.equal(forks(a, b), 0);

    const alone = new World(2).add();
    alone.bootstrap();
    alone.start();
    const early = alone.log.head;
    alone.write('alone');
    alone.restore(early);
    alone.start();
    t.equal(alone.running.holdReason(), undefined);
  },
);

t.test(
  'the mark file: a number rewritten in place, members rewritten whole, others not believed',
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'arctic-mark-'));
    t.teardown(() => rmSync(directory, { recursive: true, force: true }));
    const path = join(directory, 'history.mark');
    const peerId = `peer_${'0'.repeat(25)}1` as PeerId;
    const other = `peer_${'0'.repeat(25)}2` as PeerId;
    const reports: string[] = [];
    const open = (as = peerId) =>
      createHistoryMark(path, { peerId: as, report: (_level, message) => reports.push(message) });
    const mark = open();
    t.equal(mark.read(), undefined);
    const peers = [{ id: other, address: '10.0.0.2:8080' }];
    mark.write({ seq: 5, peers });
    t.equal(statSync(path).mode & 0o777, 0o600);
    const inode = statSync(path).ino;
    mark.write({ seq: 123_456, peers });
    t.equal(statSync(path).ino, inode, 'in place');
    t.same(open().read(), { seq: 123_456, peers });
    t.equal(open(other).read(), undefined, 'the mark of another identity');
    for (const damaged of ['', 'arctic-history-v1 x\n{}', readFileSync(path, 'utf8').slice(0, 40)]) {
      writeFileSync(path, damaged);
      t.equal(open().read(), undefined, JSON.stringify(damaged));
    }
    const blocked = createHistoryMark(join(directory, 'missing', 'history.mark'), {
      peerId,
      report: (_level, message) => reports.push(message),
    });
    blocked.write({ seq: 1, peers });
    blocked.write({ seq: 2, peers });
    t.equal(reports.length, 1, 'said once');
  },
);
