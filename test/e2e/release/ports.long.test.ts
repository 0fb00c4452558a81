import t from 'tap';
import { RELEASES_BEFORE_1_6, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`announced ports beside an entry of ${release}`, { timeout: 400_000 }, async (t) => {
    const ports = { TPROXY_PORT: '62000', TUNNEL_PORT: '52840' };
    const { lab, entry, exit, agree } = await createMixedCluster(t, release, 'entry', ports);
    const call = callerOf(exit);
    const carried = await serveSourceEcho(lab);
    await siteOf(lab, entry, exit).route();
    for (const protocol of ['tcp', 'udp'] as const)
      await t.resolves(carried(protocol), 'equal numbers keep working');
    await t.resolves(agree(), 'the announcement is not in the digest');
    await t.rejects(
      call('PUT', `/v1/peers/${exit.identity.peer_id}`, { tproxy_port: 443 }),
      /cannot use ports that differ between peers: peer entry runs/,
    );

    await exit.agent.stop();
    await lab.startAgent('exit', { env: { ...ports, TPROXY_PORT: '63000', HEARTBEAT_SECONDS: '1' } });
    await t.resolves(
      eventually(
        'the older peer is named',
        async () => /TCP port 62000.*same port numbers/.test(await call('GET', '/v1/cluster/status')),
        60_000,
      ),
    );
  });
