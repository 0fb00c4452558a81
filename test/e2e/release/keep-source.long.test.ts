/** `keep_source` in a cluster with 1.8.0. The witness is the address that the server sees. */
import t from 'tap';
import { CLIENT_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const role of ['entry', 'exit'] as const)
  t.test(`1.8.0 as the ${role}`, { timeout: 400_000 }, async (t) => {
    const { lab, entry, exit, released, current, agree, restart } = await createMixedCluster(
      t,
      '1.8.0',
      role,
    );
    const call = callerOf(current);
    const server = await serve(lab);
    const sees = async (address: string, when: string) => {
      for (const protocol of ['tcp', 'udp'] as const) await server.gives(address, protocol);
      t.pass(`the server sees ${address} ${when}`);
    };
    const [client, nat] = [lab.host('client').address.ipv4, '10.91.3.1'];
    const { id } = JSON.parse(
      await call('POST', '/v1/services', {
        name: 'web',
        source_peer_id: entry.identity.peer_id,
        target_peer_id: exit.identity.peer_id,
        on_failure: 'reject',
      }),
    );
    await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
    await sees(nat, 'at first');

    const keep = () => call('PUT', `/v1/services/${id}`, { keep_source: true });
    await t.rejects(keep(), /1\.9/, 'an end that runs 1.8 prevents the change');
    await restart(released, 'current');
    await agree();
    await call('PUT', `/v1/peers/${entry.identity.peer_id}`, {
      client_networks: Object.values(CLIENT_NETWORK),
    });
    await eventually('the service keeps the source', keep);
    await sees(client, 'after the upgrade');

    await restart(released, 'released');
    await agree();
    // The exit decides which address it shows.
    await sees(role === 'exit' ? nat : client, 'after a downgrade');
    if (role === 'exit')
      await eventually('the entry names the exit', async () =>
        /service-source-not-kept.*older than 1\.9/.test(await call('GET', '/v1/cluster/status')),
      );

    await restart(released, 'current');
    await agree();
    await sees(client, 'after the second upgrade');
  });
