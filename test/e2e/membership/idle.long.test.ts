/** An idle pair with default settings sends at most 15 MB a day, by the counters of its line. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { addService, openSilent } from '../../../ops/bench/tcp-lab.ts';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { createCluster } from '../scenes/cluster.ts';

const SCENES = [
  ['tcp', 0],
  ['kcp', 0],
  ['auto', 0],
  ['tcp', 1],
  ['kcp', 1],
] as const;
const SECONDS = 150;
t.jobs = SCENES.length;
t.setTimeout(600_000);

for (const [transport, connections] of SCENES) {
  t.test(`${transport} with ${connections} silent connections`, { timeout: 500_000 }, async (t) => {
    const cluster = await createCluster({ link: { rateMbit: 30, delayMs: 30 } });
    const { lab } = cluster;
    t.teardown(() => lab.destroy());
    await addService(cluster, transport, lab.host('server').address.ipv4);
    const speak = await openSilent(lab, connections);
    const counters = await watchLine(lab, 'entry');
    // Gossip rests a minute after the last change.
    await sleep(90_000);
    const start = counters();
    await sleep(SECONDS * 1_000);
    const end = counters();
    const aDay = ((end.sent + end.received - start.sent - start.received) * 86_400) / SECONDS / 1e6;
    // 150 s hold more or fewer of the rare exchanges, and a silent connection over KCP alone takes 3 MB.
    t.ok(aDay <= 15 + 1.5 * connections, `${aDay.toFixed(1)} MB a day`);
    await t.resolves(speak(), 'the connections still work');
  });
}
