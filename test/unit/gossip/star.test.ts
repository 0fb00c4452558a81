import t from 'tap';
import { MAX_RECALLS } from '../../../src/gossip/parameters.ts';
import { holds, starScene } from '../../simulation/star.ts';
import { SYSTEM_CONTEXT } from '../../simulation/world.ts';

t.test(
  'a stolen branch hides its removal; the longest history counts, and the silent are named',
  async (t) => {
    const { world, hq, offline, branch, change, remove, accepts, untilAccepts } = starScene(1);
    const backup = hq.disk();
    const [stolen, shop] = [branch(), branch()];
    offline.add(stolen);
    remove(stolen);
    const late = change(hq);
    world.time.advance(5_000);
    offline.clear();
    offline.add(shop);
    hq.restoreBackup(backup);
    world.time.advance(300_000);
    t.equal(hq.views.peers.get(stolen.peerId)?.membership, 'member', 'so far only the thief has spoken');
    t.match(hq.running.holdReason(), /no response from host-3\. .*arctic cluster resume/);
    hq.kill();
    hq.start();
    world.time.advance(60_000);
    t.notOk(accepts(hq), 'also after a restart');
    offline.clear();
    t.ok(untilAccepts(hq));
    t.equal(hq.views.peers.get(stolen.peerId)?.membership, 'removed');
    t.ok(holds(hq, late));
  },
);

t.test('a thief that knows no other branch does not end the wait before they can dial in', async (t) => {
  for (let seed = 1; seed <= 4; seed += 1) {
    const { world, hq, offline, branch, change, remove, untilAccepts } = starScene(seed);
    const snapshot = hq.disk();
    const stolen = branch();
    offline.add(stolen);
    remove(stolen);
    branch();
    const late = change(hq);
    world.time.advance(5_000);
    hq.kill();
    offline.clear();
    world.time.advance(60_000);
    hq.revert(snapshot);
    hq.start();
    world.until(() => hq.views.peers.size > 1, 60_000);
    t.ok(untilAccepts(hq) && holds(hq, late), `seed ${seed}`);
  }
});

t.test('an operator goes on without a branch that is gone for good', async (t) => {
  const { world, hq, branch, change, remove, settle } = starScene(2);
  const backup = hq.disk();
  const [gone, shop] = [branch(), branch()];
  gone.kill();
  hq.restoreBackup(backup);
  world.time.advance(60_000);
  t.match(hq.running.holdReason(), /no response from host-2\./);
  t.ok(hq.running.resume(SYSTEM_CONTEXT));
  remove(gone);
  const label = change(hq);
  settle();
  t.ok(holds(shop, label));
});

t.test('strangers with the license get nothing, store nothing, and hold few sessions', async (t) => {
  const { world, hq, host, branch, untilAccepts } = starScene(3);
  const backup = hq.disk();
  const shop = branch();
  hq.restoreBackup(backup);
  const strangers = Array.from({ length: 2 * MAX_RECALLS }, () => host());
  for (const stranger of strangers)
    stranger.append({
      type: 'peer.admitted',
      entity: hq.peerId,
      data: {
        peer_id: hq.peerId,
        public_key: Buffer.from(hq.signer.publicKey).toString('base64'),
        name: null,
        address: hq.address,
        endpoints: [],
      },
    });
  let most = 0;
  world.time.advance(200_000, () => {
    most = Math.max(most, hq.running.sessions.size);
    return false;
  });
  t.ok(most > 1 && most <= MAX_RECALLS + 2, `${most} sessions, the member's among them`);
  for (const { log, peerId } of strangers) t.same(Object.keys(log.versionVector()), [peerId]);
  t.same(Object.keys(hq.log.versionVector()).sort(), [hq.peerId, shop.peerId].sort());
  t.ok(untilAccepts(hq));
});

/** `ahead` holds the first history. `behind` was offline then, and has taken the second. */
function twoCamps(seed: number) {
  const scene = starScene(seed);
  const { world, hq, offline, branch, change } = scene;
  const [ahead, behind] = [branch(), branch()];
  const snapshot = hq.disk();
  offline.add(behind);
  const first = change(hq);
  change(hq);
  world.time.advance(5_000);
  offline.clear();
  offline.add(ahead);
  hq.revert(snapshot);
  hq.start();
  world.time.advance(20_000);
  const second = change(hq);
  world.time.advance(5_000);
  const own = change(behind);
  offline.clear();
  world.time.advance(20_000);
  return { ...scene, ahead, behind, first, second, own };
}

for (const who of ['host', 'members'] as const)
  t.test(`a limited member proves a fork, and a rewind of the ${who} ends it on every branch`, async (t) => {
    const { world, hq, ahead, behind, first, second, own, change, untilAccepts, settle } = twoCamps(4);
    t.match(hq.running.holdReason(), /signed two histories.*arctic cluster rewind/);
    t.match(hq.running.observed(ahead.peerId).cut_off, { code: 'other_history' });
    t.ok(ahead.running.observed(hq.peerId).forked);
    t.equal(ahead.local('origin.quarantined').length, 0);
    t.throws(() => hq.running.resume(SYSTEM_CONTEXT), /arctic cluster rewind/);
    hq.kill();
    hq.start();
    t.match(hq.running.holdReason(), /signed two histories/, 'also after a restart');
    hq.running.rewind({ who, repeat: true }, SYSTEM_CONTEXT);
    world.time.advance(10);
    t.ok(untilAccepts(hq));
    const later = change(hq);
    settle();
    const [stays, goes] = who === 'host' ? [first, second] : [second, first];
    for (const node of [hq, ahead, behind])
      t.same(
        [stays, goes, own, later].map((label) => holds(node, label)),
        [true, false, true, true],
      );
    t.same(
      [hq, ahead, behind].map(({ rewinds }) => rewinds),
      who === 'host' ? [1, 0, 1] : [0, 1, 0],
    );
    t.match(hq.running.rewind({ who, repeat: true }, SYSTEM_CONTEXT), { from_seq: null, aside: null });
  });

t.test('a limited member cannot make others drop its history', async (t) => {
  const { world, offline, branch, change, settle } = starScene(5);
  const shop = branch();
  const snapshot = shop.disk();
  change(shop);
  settle();
  offline.add(shop);
  shop.revert(snapshot);
  shop.start();
  world.time.advance(20_000);
  change(shop);
  offline.clear();
  world.time.advance(20_000);
  t.throws(
    () => shop.running.rewind({ who: 'members', repeat: true }, SYSTEM_CONTEXT),
    /is not the only full member/,
  );
});

t.test('a member that answers but receives nothing is noticed, and so is its recovery', async (t) => {
  const { world, hq, branch, change } = starScene(6);
  const shop = branch();
  const { receiving } = shop.log;
  shop.log.receiving = () => {
    throw new Error('database or disk is full');
  };
  change(hq);
  world.time.advance(15_000);
  t.match(hq.running.observed(shop.peerId), { state: 'active', cut_off: { code: 'receives_nothing' } });
  shop.log.receiving = receiving;
  world.time.advance(5_000);
  t.equal(hq.running.observed(shop.peerId).cut_off, undefined);
});

t.test('wrong addresses of the head office strand no branch, also after a restart', async (t) => {
  const { world, hq, branch, change } = starScene(7);
  const shop = branch();
  for (const address of ['10.9.9.9:8080', '10.9.9.8:8080']) {
    hq.append({
      type: 'peer.updated',
      entity: hq.peerId,
      data: { address, endpoints: [`http://${address}`] },
    });
    world.time.advance(5_000);
    t.equal(shop.views.peers.get(hq.peerId)?.address, address);
    shop.kill();
    shop.start();
    const label = change(hq);
    t.ok(world.until(() => holds(shop, label), 12_000));
  }
});

t.test('nor does an address at which another agent answers', async (t) => {
  const { world, hq, host, branch, change } = starScene(8);
  const [shop, { address }] = [branch(), host()];
  hq.append({ type: 'peer.updated', entity: hq.peerId, data: { address, endpoints: [`http://${address}`] } });
  world.time.advance(5_000);
  for (const isRestarted of [false, true]) {
    if (isRestarted) {
      shop.kill();
      shop.start();
    }
    const label = change(hq);
    t.ok(world.until(() => holds(shop, label), 12_000));
  }
});

t.test('a line that fails in the middle of a long history delays its return only that long', async (t) => {
  const { world, hq, offline, branch, change } = starScene(9);
  const backup = hq.disk();
  for (let i = 0; i < 1_100; i += 1) change(hq);
  const shop = branch();
  hq.restoreBackup(backup);
  let isUnderWay = false;
  world.tap = ({ body }) => {
    isUnderWay ||= body.length > 20_000;
    return body;
  };
  world.time.advance(60_000, () => isUnderWay);
  offline.add(shop);
  world.time.advance(35_000);
  t.equal(hq.views.peers.get(shop.peerId), undefined);
  offline.clear();
  t.ok(world.until(() => world.converged(), 20_000));
});

t.test('a branch that was admitted only in the dropped history does not bring the fork back', async (t) => {
  const { world, hq, offline, branch, change, accepts, untilAccepts } = starScene(10);
  const shop = branch();
  const snapshot = hq.disk();
  change(hq);
  world.time.advance(5_000);
  offline.add(shop);
  hq.revert(snapshot);
  hq.start();
  world.time.advance(20_000);
  const late = branch();
  offline.clear();
  world.time.advance(20_000);
  hq.running.rewind({ who: 'host', repeat: true }, SYSTEM_CONTEXT);
  world.time.advance(10);
  t.ok(untilAccepts(hq));
  world.time.advance(200_000, () => !accepts(hq));
  t.ok(accepts(hq));
  t.equal(hq.views.peers.get(late.peerId), undefined);
});

t.test(
  'a site with a standby returns from an outage with a new session, which wakes its paths',
  async (t) => {
    for (const standby_uplinks of [[], ['lte0']]) {
      const { world, hq, offline, branch } = starScene(1);
      const shop = branch();
      const data = { uplinks: ['wan0'], standby_uplinks };
      hq.log.append([{ type: 'peer.uplinks_set', entity: shop.peerId, data }], SYSTEM_CONTEXT);
      world.time.advance(5_000);
      const session = () => shop.running.sessions.current(hq.peerId)?.sessionId;
      const before = session();
      offline.add(shop);
      world.time.advance(900_000);
      offline.clear();
      world.time.advance(60_000);
      const after = session();
      world.time.advance(120_000);
      t.same([after !== before, session()], [standby_uplinks.length > 0, after]);
    }
  },
);
