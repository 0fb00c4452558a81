import { join } from 'node:path';
import t from 'tap';
import { verifyLog } from '../../../events/proof/verify.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf } from '../scenes/cluster.ts';
import { manyRoutes } from '../scenes/large-write.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest())
  t.test(
    `${release}: a large transaction reaches the release, and comes from it`,
    { timeout: 1_200_000 },
    async (t) => {
      const { current, released, agree, restart } = await createMixedCluster(t, release, 'exit');
      await agree();
      const { peers } = JSON.parse(await callerOf(current)('GET', '/v1/peers'));
      const target_peer_id = peers.find(({ is_local }: { is_local: boolean }) => !is_local).id;
      const { id } = JSON.parse(await callerOf(current)('POST', '/v1/services', { target_peer_id }));
      for (const [priority, host] of [current, released].entries()) {
        const routes = manyRoutes(1_500, priority);
        await callerOf(host)('POST', `/v1/services/${id}/routes`, { routes });
        await agree();
      }
      for (const host of [current, released])
        t.equal(JSON.parse(await callerOf(host)('GET', `/v1/services/${id}`)).route_count, 3_000);

      // The release appends to the log without extending its block index.
      await restart(current, 'released');
      await agree();
      await callerOf(current)('POST', `/v1/services/${id}/routes`, { routes: manyRoutes(1_500, 2) });
      await restart(current, 'current');
      await agree();
      t.equal(JSON.parse(await callerOf(current)('GET', `/v1/services/${id}`)).route_count, 4_500);
      t.equal(verifyLog({ path: join(current.agent.dataDir, 'arctic.db') }).fault, undefined);
    },
  );
