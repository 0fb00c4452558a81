/** Head offices with branches: three real agents with uplinks, and 30 sites of which only one has an agent. */
import type { Test } from 'tap';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { createUplinkCluster, TWO_WIRES } from '../scenes/uplinks.ts';
import { createPlayedAgent } from './played-members.ts';

export async function createThreeSites() {
  const cluster = await createUplinkCluster({
    agents: ['head-office', 'shop', 'depot'],
    uplinks: { 'head-office': TWO_WIRES, shop: TWO_WIRES },
    standbys: ['shop/wan1'],
    env: { HEARTBEAT_SECONDS: '2' },
  });
  const call = async (method: string, path: string, body?: unknown) =>
    JSON.parse(await eventually(path, () => callerOf(cluster.member(0))(method, path, body), 60_000));
  const idOf = (index: number) => cluster.member(index).identity.peer_id;
  for (const [at, name] of ['tills', 'stock'].entries()) {
    const { id } = await call('POST', '/v1/services', {
      name,
      source_peer_id: idOf(at + 1),
      target_peer_id: idOf(0),
      on_failure: 'direct',
    });
    await call('POST', `/v1/services/${id}/routes`, {
      routes: [{ priority: 100, dest_cidr: `10.1.${at}.0/24` }],
    });
  }
  return { ...cluster, call, cut: (...lines: string[]) => cutLines(cluster.lab, ...lines) };
}

const BRANCHES = `aberdeen bath belfast brighton bristol cambridge cardiff derby dover dundee edinburgh exeter glasgow hull inverness
  leeds leicester liverpool manchester newcastle norwich nottingham oxford plymouth reading sheffield southampton swansea york`;

/** Leeds is dead, and York is on its standby. */
export async function createThirtySites(t: Pick<Test, 'teardown'>) {
  const nameOf = (id: string) => agent.views.peers.get(id)?.name;
  const agent = createPlayedAgent(t, {
    isDown: (id) => nameOf(id) === 'leeds',
    reaches: () => true,
    since: () => new Date(agent.clock.now()).toISOString(),
    uplinksOf(id) {
      const [dsl, lte] = nameOf(id) === 'york' ? ['down', 'carrying'] : ['carrying', 'ready'];
      return ['head-office', 'leeds'].includes(nameOf(id))
        ? []
        : [
            { name: 'dsl', standby: false, state: dsl, reason: dsl === 'down' ? 'dsl has no carrier' : null },
            { name: 'lte', standby: true, state: lte, reason: null },
          ];
    },
  });
  const identity = await agent.bootstrap({ nodes: 30, services: 30 });
  const token = await agent.token(identity.client_id, identity.client_secret);
  await agent.send('PUT', `/v1/peers/${agent.log.origin}`, { token, body: { name: 'head-office' } });
  for (const name of BRANCHES.split(/\s+/)) {
    const site = agent.admit(name);
    const body = {
      name: `tills-${name}`,
      source_peer_id: site,
      target_peer_id: agent.log.origin,
      on_failure: 'direct',
    };
    await agent.send('POST', '/v1/services', { token, body });
  }
  const { port } = await agent.listening();
  return {
    identity,
    address: { url: `http://127.0.0.1:${port}/console`, close() {} },
  };
}
