import t from 'tap';
import { clusterOn, TOPOLOGIES, type Topology } from '../topologies/table.ts';
import { createSite } from './site.ts';

t.jobs = 2;
for (const [name, topology] of Object.entries<Topology>(TOPOLOGIES))
  t.test(name, { timeout: 900_000 }, async (t) => {
    const site = await createSite(t, { ...clusterOn(topology), descriptorStore: true });
    for (const host of ['entry', 'exit']) await site.nat.flush(host);
    await site.lives('the NAT has lost its state');

    await site.cut();
    await site.allWait(site.entry);
    for (const host of ['entry', 'exit']) await site.nat.flush(host);
    await site.mend();
    await site.lives('an outage has ended');

    for (const host of Object.keys(topology.lines)) {
      await site.lab.restartAgent(host);
      await site.lives(`${host} has restarted`);
    }

    for (const exit of topology.changes ?? []) {
      await site.nat.setLines({ exit });
      await site.lives(`the exit is on the line ${exit}`);
    }
    await site.finish();
  });
