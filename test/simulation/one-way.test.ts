/** Clusters whose hosts can dial each other in one direction only. */
import t from 'tap';
import { sample } from '../../src/gossip/machine/links.ts';
import { PULL_EVENTS } from '../../src/gossip/parameters.ts';
import { seeds } from '../seeds.ts';
import { type Node, World } from './world.ts';

t.setTimeout(3_600_000);

function allowOnly(world: World, dials: readonly (readonly Node[])[]): void {
  for (const from of world.nodes)
    for (const to of world.nodes) world.undialable.add(`${from.index}>${to.index}`);
  for (const [from, to] of dials) world.undialable.delete(`${from?.index}>${to?.index}`);
}

function threeHosts() {
  const world = new World(1, { light: true });
  const [hub, east, west] = world.founded(3) as [Node, Node, Node];
  world.time.advance(5_000);
  return { world, hub, east, west };
}

/** Each round leaves a new random tree of one-way paths. The result is the first round that loses a change. */
function failingRound(seed: number): number | undefined {
  const world = new World(seed, { light: true });
  const fraction = () => world.random.fraction();
  // With a limit of 1 the cluster gossips like a large one.
  const nodes = world.founded(2 + (seed % 5), { pushAllLimit: seed % 3 === 0 ? 1 : 32 });
  const written: string[] = [];
  const write = () => {
    for (const node of sample(nodes, 2, fraction))
      for (const { id } of node.append({
        type: 'peer.updated',
        entity: node.peerId,
        data: { name: `name-${written.length}` },
      }))
        written.push(id);
  };
  world.path = { ...world.path, loss: fraction() * 0.05 };
  world.time.advance(5_000);
  return [1, 2, 3, 4].find(() => {
    allowOnly(world, []);
    write();
    world.time.advance(fraction() * 30_000);
    for (const node of nodes.filter(() => fraction() < 0.15)) {
      node.kill();
      node.start();
    }
    const order = sample(nodes, nodes.length, fraction);
    allowOnly(
      world,
      order
        .slice(1)
        .map((node, at) => sample([node, ...sample(order.slice(0, at + 1), 1, fraction)], 2, fraction)),
    );
    write();
    const holdsAll = (node: Node) => written.every((id) => node.log.events.some((event) => event.id === id));
    return !world.until(() => nodes.every(holdsAll), 180_000);
  });
}

t.test('every change reaches every host while the one-way paths change', async (t) => {
  for (const seed of seeds('1-10')) t.equal(failingRound(seed), undefined, `seed ${seed}`);
});

t.test('a long history that the peer refuses does not hold up the other origins', async (t) => {
  for (const turned of [false, true]) {
    const { world, hub, east, west } = threeHosts();
    const [early, late] = turned ? [west, east] : [east, west];
    allowOnly(world, [[east, west]]);
    early.write('acceptable');
    world.time.advance(20_000);
    // Only the hub finds the following events too far in the future.
    hub.skew = -55_000;
    late.skew = 55_000;
    for (let at = 0; at <= PULL_EVENTS; at += 1) late.write(`v${at}`);
    world.time.advance(10_000);
    allowOnly(world, [[east, hub]]);
    world.time.advance(30_000);
    t.equal(hub.views.peers.get(early.peerId)?.agent_version, 'acceptable');
  }
});

t.test('lasting lag is observed on both sides, and steady change is not', async (t) => {
  const { world, hub, east, west } = threeHosts();
  const stalls = () =>
    world.nodes.flatMap((node) =>
      world.nodes.flatMap(({ peerId }) => node.running.observed(peerId).stalled ?? []),
    );
  allowOnly(world, [
    [east, hub],
    [west, hub],
  ]);
  const seen = Array.from({ length: 200 }, (_, at) => {
    for (const node of world.nodes) node.write(`v${at}`);
    world.time.advance(400);
    return stalls();
  });
  t.same(seen.flat(), []);

  // The other hosts hold this event back for two minutes.
  east.skew = 180_000;
  east.write('early');
  east.skew = 0;
  world.time.advance(60_000);
  t.match(east.running.observed(hub.peerId).stalled, { behind: 'peer' });
  t.match(hub.running.observed(east.peerId).stalled, { behind: 'local' });
  world.time.advance(120_000);
  t.same(stalls(), []);
});

t.test('a host learns whether another member hears a peer that it cannot reach', async (t) => {
  for (const hubDials of [false, true]) {
    const { world, hub, east, west } = threeHosts();
    const heardBy = () => {
      world.time.advance(120_000);
      return east.running.observed(west.peerId).heard_by;
    };
    allowOnly(
      world,
      [east, west].map((site) => (hubDials ? [hub, site] : [site, hub])),
    );
    t.strictSame(heardBy(), [hub.peerId]);
    west.kill();
    t.strictSame(heardBy(), []);
    hub.kill();
    t.equal(heardBy(), null, 'unknown while a member cannot be asked');
  }
});

t.test('one contact reaches a peer that has lost its sessions in a crash', async (t) => {
  const world = new World(1, { light: true });
  const [hub, east] = world.founded(2) as [Node, Node];
  world.time.advance(5_000);
  allowOnly(world, [[hub, east]]);
  east.kill();
  east.start();
  east.write('restarted');
  const versions: unknown[] = [];
  hub.running.round(() => versions.push(hub.views.peers.get(east.peerId)?.agent_version));
  world.until(() => versions.length > 0, 60_000);
  t.same(versions, ['restarted']);
});
