/** Real agents give a higher class ten times the share of a lower one, and apply a new class to open connections. */
import t from 'tap';
import { createScene, MBIT } from './scene.ts';

const CONNECTIONS = { tcp: 8 };
/** None of these flows is bulk by itself. */
const SWARM = { udp: 8, mbit: MBIT };
const SCENES = [
  ['kcp', 1, CONNECTIONS, 'up', 'normal', 'high'],
  ['tcp', 2, SWARM, 'down', 'low', 'normal'],
] as const;

t.jobs = SCENES.length;
t.setTimeout(600_000);
for (const [transport_type, threads, greed, way, greedy, modest] of SCENES) {
  t.test(
    `${transport_type}, ${way}: one ${modest} connection beside ${greedy} ${JSON.stringify(greed)}`,
    { timeout: 300_000 },
    async (t) => {
      const scene = await createScene({ transport_type }, threads, MBIT);
      t.teardown(scene.destroy);
      const classify = await scene.separate();
      const share = await scene.shareBeside(greed, way, () => classify(greedy, modest));
      t.ok(share > 0.8 && share < 0.97, `the connection has ${share.toFixed(2)} of the line`);
    },
  );
}
