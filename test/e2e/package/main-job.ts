import type { Test } from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, type TestCluster } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

/** Runs two agents of an installed program, and asserts that their service carries TCP and UDP. */
export async function clusterThatCarries(t: Test, program: readonly string[]): Promise<TestCluster> {
  const cluster = await createCluster({ programOf: async () => program });
  t.teardown(() => cluster.lab.destroy());
  const call = callerOf(cluster.member(0));
  const { id } = JSON.parse(
    await call('POST', '/v1/services', {
      target_peer_id: cluster.member(1).identity.peer_id,
      on_failure: 'direct',
    }),
  );
  await call('POST', `/v1/services/${id}/routes`, {
    routes: [{ priority: 100, dest_cidr: SERVER_NETWORK.ipv4 }],
  });
  const carried = await serveSourceEcho(cluster.lab);
  t.ok(await carried('tcp'), 'TCP is carried');
  t.ok(await carried('udp'), 'UDP is carried');
  return cluster;
}
