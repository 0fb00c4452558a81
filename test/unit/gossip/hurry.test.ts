import t from 'tap';
import { watchWaitingFlows } from '../../../src/agent/waiting-flows.ts';
import { SESSION_MAX_AGE } from '../../../src/gossip/parameters.ts';
import { type Node, World } from '../../simulation/world.ts';

/** The simulated line does not repeat a lost SYN, so a try that is under way at the line's return runs out its 5 s first. */
const SOON = 6_500;

/** Two hosts with the default heartbeat. Only the entry can dial, and its connections wait. */
function pair() {
  const world = new World(1);
  const [entry, exit] = world.cluster(2, { heartbeat: 5_000 }) as [Node, Node];
  world.time.advance(10_000);
  world.undialable.add(`${exit.index}>${entry.index}`);
  const sessionOf = (host: Node, peer: Node) => host.running.sessions.current(peer.peerId)?.sessionId;
  const agrees = () => entry.running.hurry(exit.peerId) && sessionOf(entry, exit) === sessionOf(exit, entry);
  return { world, entry, exit, agrees };
}

const restart = (host: Node): void => {
  host.kill();
  host.start();
};

t.test('a restarted exit that cannot dial has a new session within 2 s', async (t) => {
  const { world, exit, agrees } = pair();
  t.ok(world.until(agrees, SOON));
  restart(exit);
  t.ok(world.until(agrees, 2_000));
});

t.test('an exit that has crashed briefly is found within 5 s, although no connection waits', async (t) => {
  for (const seconds of [8, 12, 16, 20]) {
    const { world, entry, exit } = pair();
    const engine = {
      configured: () => ({ entries: [], exits: [], peers: [{ peerId: exit.peerId }] }),
      followChanges: () => () => new Set(),
    };
    const deps = { clock: world.time.clock(), engine, gossip: entry.running, location: {} };
    watchWaitingFlows(deps as never).start();
    exit.kill();
    world.time.advance(seconds * 1_000);
    exit.start();
    const isFound = () => exit.running.sessions.current(entry.peerId) !== undefined;
    t.ok(world.until(isFound, 5_000), `after ${seconds} s`);
  }
});

const OUTAGES: Readonly<Record<string, (hosts: ReturnType<typeof pair>) => void>> = {
  'the exit restarts': ({ exit }) => restart(exit),
  'the entry restarts': ({ entry }) => restart(entry),
  'the session expires': ({ world }) => world.time.advance(SESSION_MAX_AGE),
};
for (const [name, happen] of Object.entries(OUTAGES))
  t.test(`${name} during an outage, and a new session follows the line's return`, async (t) => {
    for (const seconds of [41, 53, 67, 79]) {
      const hosts = pair();
      const { world, agrees } = hosts;
      world.groups = (node) => node.index;
      world.time.advance(2_000);
      happen(hosts);
      const requests = world.requests;
      t.notOk(world.until(agrees, seconds * 1_000));
      t.ok(world.requests - requests < 1.5 * seconds, 'about one request a second');
      world.groups = undefined;
      t.ok(world.until(agrees, SOON), `after ${seconds} s`);
    }
  });

t.test('a peer that refuses the handshake is not hurried', async (t) => {
  const { world, entry, exit, agrees } = pair();
  exit.append({ type: 'peer.removed', entity: entry.peerId, data: { peer_id: entry.peerId, last_seq: 0 } });
  world.time.advance(10_000);
  const requests = world.requests;
  t.notOk(world.until(agrees, 60_000));
  t.ok(world.requests - requests < 5, `${world.requests - requests} requests`);
});
