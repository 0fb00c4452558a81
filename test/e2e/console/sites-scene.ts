/** Head offices with branches: three real agents with uplinks, and 30 sites of which only one has an agent. */
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import type { Observation } from '../../../src/console/answers.ts';
import { createHarness } from '../../unit/api/harness.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { createUplinkCluster, TWO_WIRES } from '../scenes/uplinks.ts';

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
  const agent = createHarness(t);
  const identity = await agent.bootstrap({ nodes: 30, services: 30 });
  const token = await agent.token(identity.client_id, identity.client_secret);
  await agent.send('PUT', `/v1/peers/${agent.log.origin}`, { token, body: { name: 'head-office' } });
  const up = { state: 'up', reason: null, bits_per_second: null } as const;
  const observations: Observation[] = [{ id: agent.log.origin, ...up }];
  for (const name of BRANCHES.split(/\s+/)) {
    const site = agent.admit(name);
    const body = {
      name: `tills-${name}`,
      source_peer_id: site,
      target_peer_id: agent.log.origin,
      on_failure: 'direct',
    };
    const { id } = (await agent.send('POST', '/v1/services', { token, body })).body;
    const isOnStandby = name === 'york';
    const uplinks = [
      {
        name: 'dsl',
        standby: false,
        state: isOnStandby ? 'down' : 'carrying',
        reason: isOnStandby ? 'dsl has no carrier' : null,
      },
      { name: 'lte', standby: true, state: isOnStandby ? 'carrying' : 'ready', reason: null },
    ] as const;
    if (name === 'leeds') observations.push({ id: site, ...up, state: 'down', reason: 'connection timeout' });
    else observations.push({ id: site, ...up, uplinks: [...uplinks] }, { id, ...up });
  }
  const { port } = await agent.listening();
  return {
    identity,
    address: { url: `http://127.0.0.1:${port}/console`, close() {} },
    /** The other sites are silent, so the scene supplies their observations and conditions. */
    async supply(page: Page) {
      const conditions = [{ code: 'peer-unreachable', severity: 'critical', subject: 'leeds', text: '' }];
      await page.route('**/v1/timeline/observations*', (route) => route.fulfill({ json: { observations } }));
      await page.route('**/v1/cluster/status*', (route) =>
        route.fulfill({
          json: { conditions: route.request().headers()['x-arctic-peer'] ? [] : conditions, peers: [] },
        }),
      );
    },
  };
}
