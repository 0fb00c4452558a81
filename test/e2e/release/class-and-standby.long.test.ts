/** `--class` and `--no-standby` in a cluster with 1.8.0. */
import t from 'tap';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

const SETTINGS = [{ traffic_class: 'low' }, { use_standby: false }];

for (const role of ['entry', 'exit'] as const)
  t.test(`1.8.0 as the ${role}`, { timeout: 400_000 }, async (t) => {
    const { lab, entry, exit, released, current, agree, restart } = await createMixedCluster(
      t,
      '1.8.0',
      role,
    );
    const call = callerOf(current);
    const ends = { source_peer_id: entry.identity.peer_id, target_peer_id: exit.identity.peer_id };
    const { id } = JSON.parse(await call('POST', '/v1/services', { name: 'web', ...ends }));
    const path = `/v1/services/${id}`;
    await call('POST', `${path}/routes`, { routes: SERVER_ROUTES });
    for (const setting of SETTINGS)
      await t.rejects(
        call('PUT', path, setting),
        /peer \S+ runs v?1\.8\.0, and v1\.9\.0/,
        'the old end is named',
      );
    t.match(JSON.parse(await call('GET', path)), { on_failure: 'direct' }, 'a refusal changes nothing');

    await restart(released, 'current');
    await agree();
    for (const setting of SETTINGS) await eventually('the change is made', () => call('PUT', path, setting));

    await restart(released, 'released');
    await agree();
    const server = await serve(lab);
    for (const protocol of ['tcp', 'udp'] as const) await server.gives('10.91.3.1', protocol);
    t.match(
      JSON.parse(await callerOf(released)('GET', path)),
      { on_failure: 'reject' },
      '1.8 bypasses nothing',
    );
    await eventually('the other end names the downgraded one', async () =>
      /service-setting-ignored.*--class low and --no-standby/.test(await call('GET', '/v1/cluster/status')),
    );
  });
