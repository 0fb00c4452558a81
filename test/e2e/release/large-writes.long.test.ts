import t from 'tap';
import { callerOf } from '../cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.test('a large transaction reaches the release, and comes from it', { timeout: 1_200_000 }, async (t) => {
  const { current, released, agree } = await createMixedCluster(t, 'exit');
  await agree();
  const { peers } = JSON.parse(await callerOf(current)('GET', '/v1/peers'));
  const target_peer_id = peers.find(({ is_local }: { is_local: boolean }) => !is_local).id;
  const { id } = JSON.parse(await callerOf(current)('POST', '/v1/services', { target_peer_id }));
  for (const [priority, host] of [current, released].entries()) {
    const routes = Array.from({ length: 1_500 }, (_, n) => ({
      priority,
      dest_cidr: `20.${n >> 8}.${n & 255}.0/24`,
    }));
    await callerOf(host)('POST', `/v1/services/${id}/routes`, { routes });
    await agree();
  }
  for (const host of [current, released])
    t.equal(JSON.parse(await callerOf(host)('GET', `/v1/services/${id}`)).route_count, 3_000);
});
