import t from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf } from '../scenes/cluster.ts';
import { learns, renumber } from '../scenes/renumber.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest())
  t.test(
    `${release}: the release follows a peer that announces a new address`,
    { timeout: 1_200_000 },
    async (t) => {
      const { lab, entry, exit, agree } = await createMixedCluster(t, release, 'entry');
      await exit.agent.stop();
      await lab.startAgent('exit', { env: { ADVERTISE_ADDRESS: undefined } });
      const isCarried = await serveSourceEcho(lab);
      const call = callerOf(entry);
      const { id } = JSON.parse(
        await call('POST', '/v1/services', { target_peer_id: exit.identity.peer_id }),
      );
      await call('POST', `/v1/services/${id}/routes`, {
        routes: [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4 }],
      });
      await isCarried('udp');

      await learns(entry, exit, await renumber(lab, 'exit', 77));
      t.ok(await agree());
      t.ok(await isCarried('tcp'));
      t.ok(await isCarried('udp'));
    },
  );
