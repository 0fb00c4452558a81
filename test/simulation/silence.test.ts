/** A dead peer is unreachable within 30 s, and a peer behind a lossy or slow link is not. */
import t from 'tap';
import { type Node, World } from './world.ts';

const MINUTE = 60_000;
const SEEDS = [1, 2, 3, 4];

/** Hosts at a random moment of their rest. With `nat` the first cannot dial the others. */
function cluster(seed: number, count: number, { nat = false, rests = true } = {}) {
  const world = new World(seed, { light: true });
  const nodes = world.cluster(count, { heartbeat: 5_000, rests, version: 'v1.11.0' });
  const [hub, branch] = nodes as [Node, Node];
  if (nat) for (const { index } of nodes.slice(1)) world.undialable.add(`${hub.index}>${index}`);
  world.time.advance((3 + world.random.fraction()) * MINUTE);
  const alarms = () => nodes.flatMap((node) => node.local('peer.unreachable')).length;
  return { world, nodes, hub, branch, alarms };
}

for (const [name, count, options] of [
  ['a pair', 2, {}],
  ['a pair without rests', 2, { rests: false }],
  ['a pair with NAT', 2, { nat: true }],
  ['five full members', 5, {}],
] as const)
  t.test(`every host names a dead one within 30 s: ${name}`, async (t) => {
    const times = SEEDS.map((seed) => {
      const { world, nodes, branch, alarms } = cluster(seed, count, options);
      const others = nodes.filter((node) => node !== branch);
      const begun = world.time.now;
      world.groups = (node) => Number(node === branch);
      const isNamed = (host: Node, peer: Node) => host.running.observed(peer.peerId).state === 'unreachable';
      world.until(() => others.every((one) => isNamed(one, branch) && isNamed(branch, one)), 10 * MINUTE);
      const ms = world.time.now - begun;
      world.time.advance(2 * MINUTE);
      t.equal(alarms(), 2 * others.length, 'each end records the loss once');
      return ms;
    });
    t.ok(Math.max(...times) <= 30_000, `after ${times.join(', ')} ms`);
  });

t.test('loss and latency raise no alarm', async (t) => {
  for (const [loss, maxDelay, nat] of [
    [0.3, 20, false],
    [0.1, 20, true],
    [0, 4_000, false],
    [0, 4_000, true],
  ] as const) {
    const { world, alarms } = cluster(1, 2, { nat });
    world.path = { loss, minDelay: maxDelay / 2, maxDelay };
    world.time.advance(120 * MINUTE);
    t.equal(alarms(), 0, `${loss} of the messages lost, up to ${maxDelay} ms each way, NAT ${nat}`);
  }
});
