/** The guard needs its uplinks to recognize a forged source, and it reads the host's routes only after a delay. */
import t from 'tap';
import { GUARD_TABLE } from '../../../src/rules/guard/table.ts';
import { call } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

const plan = { ...star(1), workloads: [] };

await t.test('the first rules of connected sites have the uplinks', (t) =>
  withSimulatedCluster(
    plan,
    1,
    async (cluster, world) => {
      async function firstUplinks(site: string) {
        for (const { nft } = world.host(site).kernel.other; ; await world.sleep(5)) {
          const { table } = await nft.readTable(GUARD_TABLE.family, GUARD_TABLE.name);
          if (table?.chains.some(({ name }) => name === 'arriving'))
            return table.sets.find(({ name }) => name === 'uplinks')?.elements.length;
        }
      }
      await world.sleep(5_000);
      const counts = Promise.all(plan.sites.map(firstUplinks));
      for (const name of plan.sites)
        await call(cluster, 'hq', 'POST', '/v1/sites', {
          name,
          gateway_ids: [cluster.peers[name]],
          networks: [`10.91.${plan.lan[name]}.0/24`],
        });
      await call(cluster, 'hq', 'POST', '/v1/sites/connect', {});
      t.same(await counts, [2, 1]);
    },
    'full',
  ),
);
