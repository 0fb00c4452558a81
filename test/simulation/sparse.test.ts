/** Branches keep no session with each other, and still know each other's events and states. */

import t from 'tap';
import type { Witness } from '../../events/proof/witness.ts';
import { LIMITED_EVENTS } from '../../events/roles/standing.ts';
import { decideCreateService, decideDeleteService } from '../../src/commands/services.ts';
import { PULL_EVENTS } from '../../src/gossip/parameters.ts';
import { REACH, rolesScene } from './roles-scene.ts';
import type { Node } from './world.ts';

const MINUTE = 60_000;

function scene(count: number, isAlone = true, rests = false) {
  const roles = rolesScene(1, { isAlone, version: 'v1.11.0', rests });
  const { world, hq, host, join, run } = roles;
  const branch = (version?: string) => join(host(version), { role: 'limited', reach: REACH });
  const branches = Array.from({ length: count }, () => branch()) as [Node, Node, Node, ...Node[]];
  let changes = 0;
  return {
    ...roles,
    branch,
    branches,
    /** The hosts with which a host exchanges requests in the next two minutes, and the bytes that it sends. */
    watch(node: Node) {
      const [others, sent] = [new Set<number>(), { bytes: 0, requests: 0 }];
      world.tap = ({ body }, from, to) => {
        if (from !== node && to !== node) return body;
        others.add((from === node ? to : from).index);
        sent.bytes += body.length;
        sent.requests += 1;
        return body;
      };
      world.time.advance(2 * MINUTE);
      world.tap = undefined;
      return { others: [...others].sort((a, b) => a - b), ...sent };
    },
    serve: (entry: Node, exit: Node, fallback?: Node) =>
      run(hq, (views, at) =>
        decideCreateService(
          views,
          {
            name: `to-${exit.index}`,
            source_peer_id: entry.peerId,
            target_peer_id: exit.peerId,
            ...(fallback && { fallback_peer_ids: [fallback.peerId] }),
          },
          at,
        ),
      ),
    change(node: Node): void {
      changes += 1;
      node.write(`v1.11.${changes}`);
    },
  };
}

const seen = (at: Node, peer: Node) => at.running.observed(peer.peerId);
const losses = (nodes: readonly Node[]) => nodes.flatMap((node) => node.local('peer.unreachable'));

t.test('a branch talks to the full members and to the ends of its services', async (t) => {
  const { world, hq, second, branches, watch, serve, run } = scene(4, false);
  const [shop, depot, spare] = branches;
  const full = [hq.index, second.index];
  t.strictSame(watch(shop).others, full);
  t.match(seen(shop, depot), { state: 'active', reached_by: 'member', lag: 0, unrelated: true });
  t.strictSame(new Set(seen(shop, depot).through), new Set([hq.peerId, second.peerId]));

  const service = serve(shop, depot, spare);
  t.strictSame(watch(shop).others, [...full, depot.index, spare.index]);
  t.strictSame(watch(spare).others, [...full, shop.index], 'a fallback exit');
  t.match(seen(depot, shop), { state: 'active', unrelated: false });

  run(hq, (views, at) => decideDeleteService(views, service, at));
  world.time.advance(2 * MINUTE);
  t.strictSame(watch(shop).others, full, 'the sessions end with the service');
  t.equal(shop.running.sessions.forSending(depot.peerId), undefined);
  t.strictSame(losses([hq, second, ...branches]), []);
});

t.test('a new branch dials no other one while it waits for its admission', async (t) => {
  const { world, hq, branches, host, join } = scene(3);
  branches[0].kill();
  for (let n = 0; n < 4 * PULL_EVENTS; n += 1) hq.write(`v1.11.${n}`);
  const shop = host();
  const dialed = new Set<number>();
  world.tap = ({ body }, from, to) => {
    if (from === shop) dialed.add(to.index);
    if (shop.views.peers.size > 2) shop.slowness = 1_500;
    return body;
  };
  join(shop, { role: 'limited', reach: REACH });
  world.time.advance(2 * MINUTE);
  t.equal(shop.views.peers.get(shop.peerId)?.role, 'limited');
  t.strictSame([...dialed], [hq.index]);
  t.strictSame(losses([shop]), []);
});

t.test('a branch joins through a promoted member that has written more than its former quota', async (t) => {
  const { world, hq, branches, host, invite, setRole, settle } = scene(1);
  const [standby] = branches;
  setRole(hq, standby, { role: 'full' });
  settle();
  hq.kill();
  const change = { type: 'peer.updated', entity: standby.peerId, data: { version: 'v1.11.0' } } as const;
  for (let written = 0; written < LIMITED_EVENTS + PULL_EVENTS; written += 100)
    standby.append(...Array(100).fill(change));
  const shop = host();
  world.tryJoin(shop, standby.address, invite(standby, { role: 'limited', reach: REACH }));
  world.time.advance(5_000);
  t.strictSame(shop.log.versionVector(), standby.log.versionVector());
  t.equal(shop.running.holdReason(), undefined);
});

t.test('a branch knows the state of the others from a full member, or says that it does not', async (t) => {
  const { world, hq, branches } = scene(3);
  const [shop, depot, other] = branches;
  for (const to of branches) for (const from of branches) world.undialable.add(`${from.index}>${to.index}`);
  depot.kill();
  world.time.advance(40_000);
  t.match(seen(shop, depot), { state: 'unreachable', reason: /^it does not answer \S+$/, reached_by: null });
  t.strictSame([seen(shop, depot).heard_by, seen(hq, depot).heard_by], [[], []]);
  t.equal(seen(shop, other).state, 'active');
  depot.start();
  world.time.advance(15_000);
  t.equal(seen(shop, depot).state, 'active');

  hq.kill();
  world.time.advance(40_000);
  t.match(seen(shop, depot), { state: 'pending', reason_code: 'unreported', heard_by: null });
  t.strictSame(
    losses([shop]).map(({ entity }) => entity),
    [hq.peerId],
  );
  shop.kill();
  hq.start();
  shop.start();
  world.time.advance(15_000);
  t.equal(shop.running.holdReason(), undefined, 'a start waits for no other branch');
  t.equal(seen(shop, depot).state, 'active');
});

t.test('branches without a full member pass on what one of them knows', async (t) => {
  const { world, hq, branches, change, watch } = scene(6);
  const [shop, ...others] = branches;
  world.groups = (node) => (node === hq || node === shop ? 0 : 1);
  change(hq);
  world.time.advance(1_000);
  hq.kill();
  world.groups = undefined;
  t.ok(world.until(() => world.converged(), 3 * MINUTE));
  hq.start();
  world.time.advance(3 * MINUTE);
  t.strictSame(watch(shop).others, [hq.index], 'the visits end when the head office is back');
  t.strictSame(new Set(losses(others).map(({ entity }) => entity)), new Set([hq.peerId]));
});

/** Always has a new checkpoint, and cosigns every one. */
function busyWitness(): Witness {
  let size = 0;
  const note = 'checkpoint';
  return {
    advance: () => true,
    checkpoint: () => note,
    newest: () => ({ size: ++size, note }),
    judge: () => ({ kind: 'cosigned', note }),
    collect: () => true,
    local: {
      advance: () => true,
      offer: () => ({ note, proof: [] }),
      examine: () => undefined,
      collect: () => true,
      answer: () => note,
    },
  };
}

t.test('checkpoints do not prolong the visits after the head office is back', async (t) => {
  const { world, hq, branches, watch } = scene(3);
  const [shop] = branches;
  for (const node of [hq, ...branches]) {
    node.kill();
    node.witness = busyWitness();
  }
  for (const node of branches) node.start();
  t.equal(watch(shop).others.length, 3);
  hq.start();
  function keepRecording(): void {
    shop.append({ type: 'agent.paused', entity: shop.peerId, data: { pause_ms: 5_000 } });
    world.time.after(1_000, keepRecording);
  }
  keepRecording();
  world.time.advance(MINUTE);
  t.strictSame(watch(shop).others, [hq.index]);
});

t.test('a branch rests while others open and close, and still learns of it', async (t) => {
  const { world, branches, watch } = scene(3, true, true);
  const [shop, depot] = branches;
  world.time.advance(MINUTE);
  const before = watch(shop).requests;
  const states: string[] = [];
  for (let turn = 0; turn < 4; turn += 1) {
    world.time.after(turn * 30_000, () => (turn % 2 === 0 ? depot.kill() : depot.start()));
    world.time.after(turn * 30_000 + 29_000, () => states.push(seen(shop, depot).state));
  }
  const { requests } = watch(shop);
  t.ok(requests < 1.2 * before, `${requests} requests after ${before}`);
  t.strictSame(states, ['unreachable', 'active', 'unreachable', 'active']);
});

t.test(
  'in a large star a change reaches everybody at once, and closed branches cost the others nothing',
  async (t) => {
    const { world, hq, branches, change, watch } = scene(36);
    const [shop, depot, ...closed] = branches;
    for (const author of [hq, shop]) {
      change(author);
      t.ok(world.until(() => world.converged(), 500));
    }
    world.time.advance(MINUTE);
    const before = watch(shop).bytes;
    for (const node of closed) node.kill();
    world.time.advance(2 * MINUTE);
    t.ok(watch(shop).bytes < 1.2 * before);
    t.strictSame(new Set(closed.map((one) => seen(shop, one).state)), new Set(['unreachable']));
    t.equal(seen(shop, depot).state, 'active');
  },
);
