/** Two agents whose server network is first reached directly, then through a service. */
import type { Test } from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually } from '../cluster.ts';

export async function createSite(t: Test) {
  const { lab, member, members } = await createCluster();
  t.teardown(() => lab.destroy());
  async function capture(): Promise<void> {
    const entry = callerOf(member(0));
    const service = { name: 'all', target_peer_id: member(1).identity.peer_id };
    const path = `/v1/services/${JSON.parse(await entry('POST', '/v1/services', service)).id}`;
    const routes = Object.values(SERVER_NETWORK).map((dest_cidr) => ({ priority: 100, dest_cidr }));
    await entry('POST', `${path}/routes`, { routes });
    for (const call of members.map(callerOf)) {
      await eventually('the service is applied', async () => {
        const { status, routes: known } = JSON.parse(await call('GET', path));
        const parts = Object.values<{ state: string }>(status);
        return known.length === routes.length && parts.every(({ state }) => state === 'applied');
      });
    }
  }
  return { lab, server: lab.host('server').address, capture };
}
