/** Gossip on seeded slow lines. The simulated network counts the bytes. */
import t from 'tap';
import { seeds } from '../seeds.ts';
import { World } from './world.ts';

const HEARTBEAT = 5_000;

function pair(seed: number) {
  const world = new World(seed);
  const [hub, branch] = world.cluster(2, { heartbeat: HEARTBEAT });
  if (!hub || !branch) throw new Error('two hosts are needed');
  world.until(() => world.converged(), 10_000);
  return { world, hub, branch };
}

for (const seed of seeds('1-2')) {
  t.test(
    `seed ${seed}: a branch catches up although each answer takes longer than a heartbeat`,
    async (t) => {
      const { world, hub, branch } = pair(seed);
      branch.kill();
      for (let done = 0; done < 1_000; done += 100)
        hub.append(
          ...Array.from({ length: 100 }, () => ({
            type: 'peer.updated' as const,
            entity: hub.peerId,
            data: { version: Buffer.from(world.random.bytes(24)).toString('base64url') },
          })),
        );
      world.path = { loss: 0, minDelay: 300, maxDelay: 320, kbit: 32 + 16 * world.random.fraction() };
      const before = world.bytes;
      branch.start();
      t.ok(world.until(() => world.converged(), 120_000));
      t.ok(world.bytes - before < 400_000, `${world.bytes - before} bytes`);
    },
  );

  t.test(`seed ${seed}: no request times out behind a queue that the tunnel has measured`, async (t) => {
    const { world, hub, branch } = pair(seed);
    const rtt = 5_000 + 1_000 * world.random.fraction();
    world.path = { loss: 0, minDelay: rtt / 2, maxDelay: rtt / 2 + 100 };
    let limit = Infinity;
    world.tap = ({ body, timeoutMs }) => {
      limit = Math.min(limit, timeoutMs);
      return body;
    };
    for (let second = 0; second < 120; second += 1) {
      hub.running.heardInTunnel(branch.peerId, 0, rtt);
      branch.running.heardInTunnel(hub.peerId, 0, rtt);
      if (second % 20 === 0) hub.write(`w${second}`);
      world.time.advance(1_000);
    }
    const session = () => hub.running.sessions.current(branch.peerId)?.sessionId;
    const before = session();
    hub.running.renewSessions();
    t.ok(
      world.until(() => ![before, undefined].includes(session()), 30_000),
      'the session is renewed',
    );
    t.ok(limit > rtt + 200 && limit < Infinity, `the shortest limit is ${limit} ms`);
    t.ok(world.converged());
  });
}
