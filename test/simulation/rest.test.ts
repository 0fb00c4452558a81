/** Idle pairs save heartbeats, and lose nothing by it once there is traffic. The simulated network counts the requests. */
import t from 'tap';
import { createIds } from '../../src/vocabulary/ids.ts';
import { closedBranch } from '../closed-branches.ts';
import { World } from './world.ts';

const HEARTBEAT = 5_000;
const MINUTE = 60_000;
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

/** Two hosts at a random moment of their rest. `dialable`: whether the hub can dial the branch. Without `light` it has the real channel. */
function pair(seed: number, { hubRests = true, dialable = true, light = true } = {}) {
  const world = new World(seed, { light });
  const hub = world.add({ heartbeat: HEARTBEAT, rests: hubRests });
  const branch = world.add({ heartbeat: HEARTBEAT, rests: true });
  for (const node of [hub, branch]) {
    node.bootstrap();
    node.start();
  }
  world.join(branch, hub);
  if (!dialable) world.undialable.add(`${hub.index}>${branch.index}`);
  world.time.advance((5 + world.random.fraction()) * MINUTE);

  function requestsIn(minutes: number, eachSecond = (): void => {}): number {
    const before = world.requests;
    for (let second = 0; second < minutes * 60; second += 1) {
      eachSecond();
      world.time.advance(1_000);
    }
    return world.requests - before;
  }

  const givenUp = () => [hub, branch].flatMap((node) => node.local('peer.unreachable'));
  return { world, hub, branch, requestsIn, givenUp };
}

t.test(
  'an idle pair with a tunnel has one exchange in 25 s, through renewals and behind a NAT',
  async (t) => {
    for (const dialable of [true, false]) {
      const { hub, branch, requestsIn, givenUp } = pair(1, { dialable });
      const aMinute =
        requestsIn(150, () => {
          hub.running.heardInTunnel(branch.peerId, 3_000);
          branch.running.heardInTunnel(hub.peerId, 3_000);
        }) / 150;
      t.ok(aMinute > 2 && aMinute < 2.6, `${aMinute} requests a minute`);
      t.same(givenUp(), []);
    }
  },
);

t.test('an exchange without news is short, and news still arrives', async (t) => {
  const { world, hub, branch, requestsIn, givenUp } = pair(1, { light: false });
  const before = world.bytes;
  const requests = requestsIn(10);
  const bytes = (world.bytes - before) / requests;
  t.ok(bytes < 150, `${bytes} bytes`);
  hub.append({ type: 'agent.paused', entity: hub.peerId, data: { pause_ms: 5_000 } });
  const { head } = hub.log;
  requestsIn(0.5);
  t.ok(branch.running.observed(hub.peerId).log_head >= head, 'it tells its new position');
  t.same(givenUp(), []);
});

t.test('short heartbeats need no new session on a lossy line', async (t) => {
  for (const seed of SEEDS.slice(0, 3)) {
    const { world, hub, branch, requestsIn } = pair(seed, { light: false });
    const sessions = () => hub.running.sessions.forSending(branch.peerId)?.id;
    const before = sessions();
    world.path = { ...world.path, loss: 0.1 };
    requestsIn(40);
    t.equal(sessions(), before, `seed ${seed}`);
  }
});

t.test('without a tunnel it has one in about 15 s', async (t) => {
  const { requestsIn, givenUp } = pair(1);
  const aMinute = requestsIn(30) / 30;
  t.ok(aMinute > 3.5 && aMinute < 4.3, `${aMinute} requests a minute`);
  t.same(givenUp(), []);
});

t.test('only one of a pair pings, also where a large cluster has longer pauses than a rest', async (t) => {
  const { world, hub, branch, givenUp } = pair(1);
  const ids = createIds({ clock: world.time.clock(), random: world.random });
  for (let shop = 0; shop < 230; shop += 1)
    hub.append(...closedBranch(shop, [hub.peerId], ids, world.random).slice(0, 1));
  world.time.advance(6 * MINUTE);
  const senders = new Set<number>();
  world.tap = ({ body }, from, to) => {
    if (to === hub || to === branch) senders.add(from.index);
    return body;
  };
  world.time.advance(2 * MINUTE);
  t.equal(senders.size, 1);
  t.same(
    givenUp().filter(({ entity }) => entity === hub.peerId || entity === branch.peerId),
    [],
  );
});

t.test('a peer that does not rest gets every heartbeat', async (t) => {
  t.ok(pair(1, { hubRests: false }).requestsIn(10) > 200);
});

t.test('traffic at one end brings back every heartbeat at both', async (t) => {
  const { hub, branch, requestsIn } = pair(1);
  t.ok(requestsIn(10, () => hub.running.wake(branch.peerId)) > 200);
  t.ok(requestsIn(10) < 48, 'the pair rests again afterwards');
});

t.test('a change ends the rest, and a peer behind a NAT is not given up meanwhile', async (t) => {
  for (const seed of SEEDS) {
    for (const dialable of [true, false]) {
      const { world, hub, givenUp } = pair(seed, { dialable });
      hub.write('change');
      t.ok(
        world.until(() => world.converged(), dialable ? 1_000 : 30_000),
        `seed ${seed}`,
      );
      world.time.advance(5 * MINUTE);
      t.same(givenUp(), []);
    }
  }
});
