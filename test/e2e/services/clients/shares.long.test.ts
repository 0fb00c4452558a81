/** Real agents share a full line equally between two clients. */
import t from 'tap';
import { createScene, type Greed, MBIT } from './scene.ts';

const CONNECTIONS = { tcp: 32 };
/** None of these flows is bulk by itself. */
const SWARM = { udp: 32, mbit: 2 * MBIT };
const FLOODS = { udp: 8, mbit: 3 * MBIT };
const SCENES: readonly (readonly [Record<string, unknown>, threads: number, ...Greed[]])[] = [
  [{ transport_type: 'kcp' }, 1, CONNECTIONS, FLOODS, SWARM],
  [{ transport_type: 'tcp' }, 1, CONNECTIONS],
  [{ transport_type: 'tcp' }, 4, CONNECTIONS, FLOODS, SWARM],
  [{ transport_type: 'tcp', bandwidth_limit_mbps: MBIT }, 2, CONNECTIONS],
];

t.setTimeout(3_600_000);
for (const [service, threads, ...greeds] of SCENES) {
  t.test(`${JSON.stringify(service)} on ${threads} threads`, { timeout: 900_000 }, async (t) => {
    const scene = await createScene(service, threads, 'bandwidth_limit_mbps' in service ? 5 * MBIT : MBIT);
    t.teardown(scene.destroy);
    for (const greed of greeds) {
      for (const way of ['down', 'up'] as const) {
        const share = await scene.shareBeside(greed, way);
        t.ok(share > 0.35 && share < 0.65, `${way}, beside ${JSON.stringify(greed)}: ${share.toFixed(2)}`);
      }
    }
  });
}
