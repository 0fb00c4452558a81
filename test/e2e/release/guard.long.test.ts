/** The guard outlives its agent, so each version has to take over the other's. */
import t from 'tap';
import { RELEASES_BEFORE_1_6, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`${release}: the guard follows a downgrade and an upgrade`, { timeout: 900_000 }, async (t) => {
    const { lab, entry, exit, restart } = await createMixedCluster(t, release, 'exit');
    const call = callerOf(entry);
    const service = { target_peer_id: exit.identity.peer_id, on_failure: 'reject' };
    const { id } = JSON.parse(await call('POST', '/v1/services', service));
    await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr: '10.0.0.0/8' }] });
    const { gives } = await serve(lab);
    await gives('10.91.3.1', 'tcp');

    for (const version of ['released', 'current'] as const) {
      await restart(entry, version);
      await eventually(`the guard is that of the ${version} agent`, async () => {
        const { stdout } = await lab.exec('entry', ['nft', 'list table inet arctic_guard']);
        const newParts = [
          'chain from_outside',
          ...(release === '1.4.0' ? ['chain postrouting', 'set m4_d8_local24'] : []),
        ];
        return newParts.every((part) => stdout.includes(part) === (version === 'current'));
      });
      for (const protocol of ['tcp', 'udp'] as const)
        t.ok(await gives('10.91.3.1', protocol), `the ${version} agent carries ${protocol}`);
    }
  });
