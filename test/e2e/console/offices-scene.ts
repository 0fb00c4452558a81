/** Connected offices in any number. The log and the head office's agent are real, and the scene plays each member's report. */
import type { Page, Route } from 'playwright-core';
import type { Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { verdictFrom } from '../../../projections/verdict/verdict.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createHarness } from '../../unit/api/harness.ts';

const TOWNS =
  `paris oslo rome lisbon madrid vienna prague warsaw berlin dublin athens zurich milan lyon porto ghent turin leeds malmo
  riga sofia bergen basel graz krakow naples seville tallinn utrecht valencia`.split(/\s+/);

const MINUTE_MS = 60_000;

export interface Faults {
  /** Gateways. */
  readonly down?: readonly string[];
  /** Gateways that cannot reach the hub, and reach the standby. */
  readonly cutOff?: readonly string[];
}

/**
 * `count` includes the hub `hq` and its standby `dr`. Paris has two gateways, and a direct link with Oslo.
 * The cluster is 40 minutes old, and the faults began 4 minutes ago.
 */
export async function createOffices(t: Pick<Test, 'teardown'>, count: number) {
  const agent = createHarness(t);
  const identity = await agent.bootstrap({ nodes: count + 1, services: 4 * count });
  const token = await agent.token(identity.client_id, identity.client_secret);
  async function call(method: string, path: string, body?: object) {
    const answer = await agent.send(method, path, { token, body });
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.text}`);
    return answer.body;
  }
  const hq = agent.log.origin;
  await call('PUT', `/v1/peers/${hq}`, { name: 'hq' });
  const branches = Array.from({ length: count - 2 }, (_, at) => TOWNS[at] ?? `shop-${at - TOWNS.length + 1}`);
  const ids = new Map<string, string>([['hq', hq]]);
  for (const name of ['dr', ...branches, 'paris-2']) ids.set(name, agent.admit(name));
  const actor = { kind: 'system', id: null, address: null } as const;
  const record = (events: readonly object[]) =>
    agent.executor.execute({ actor, correlationId: 'test' }, () => ({
      events: events as AnyNewEvent[],
      result: undefined,
      isAuthorized: true,
    }));
  record([...ids.values()].map((entity) => ({ type: 'peer.updated', entity, data: { version: '2.0.0' } })));
  for (const [at, name] of ['hq', 'dr', ...branches].entries())
    await call('POST', '/v1/sites', {
      name,
      networks: [`10.${at}.0.0/24`],
      gateway_ids: [name, ...(name === 'paris' ? ['paris-2'] : [])].map((one) => ids.get(one)),
    });
  await call('POST', '/v1/sites/connect', { hub: 'hq', standby_hub: 'dr', links: [['paris', 'oslo']] });
  const paris = agent.views.sites().all.find(({ name }) => name === 'paris');
  await call('PUT', `/v1/sites/${paris?.id}`, { shared_address: '10.2.0.1' });
  record([{ type: 'peer.gateway_activated', entity: ids.get('paris'), data: { site_id: paris?.id } }]);

  let faults: Faults = {};
  const nameOf = (id: string): string => agent.views.peers.get(id as PeerId)?.name ?? id;
  const isDown = (id: string): boolean => faults.down?.includes(nameOf(id)) ?? false;
  const reaches = (a: string, b: string): boolean =>
    !isDown(a) &&
    !isDown(b) &&
    !([a, b].includes(hq) && [a, b].some((id) => faults.cutOff?.includes(nameOf(id))));
  agent.clock.advance(36 * MINUTE_MS);
  const since = new Date(agent.clock.now()).toISOString();
  agent.clock.advance(4 * MINUTE_MS);

  function observationsOf(host: string) {
    const peers = [...ids.values()].filter((id) => host === hq || id === host);
    const services = agent.views.services.list().filter((one) => one.source_peer_id === host);
    return [
      ...peers.map((id) => ({
        ...{ id, bits_per_second: null },
        ...(isDown(id) ? { state: 'down', reason: 'connection timeout' } : { state: 'up', reason: null }),
      })),
      ...services.map(({ id, target_peer_id, fallback_peer_ids = [] }) => {
        const exit = [target_peer_id, ...fallback_peer_ids].find((one) => reaches(host, one));
        const fallback =
          !exit || exit === target_peer_id ? null : { peer_id: exit, reason: 'connection timeout' };
        const fault = {
          traffic: 'refused',
          protocols: 'all',
          cause: 'exit_down',
          on_failure: 'reject',
        } as const;
        const verdict = verdictFrom(
          exit
            ? { faults: [], exits: { tcp: exit, tunnel: exit, fallback } }
            : { faults: [{ ...fault, detail: nameOf(target_peer_id), since }], exits: null },
        );
        const rank = [...ids.values()].indexOf(target_peer_id === hq ? host : target_peer_id);
        return {
          ...{ id, verdict, state: verdict.state, reason: verdict.state === 'up' ? null : verdict.text },
          round_trip_ms: 8 + ((rank * 37) % 53),
          bits_per_second: exit && target_peer_id === hq ? 1e6 * (1 + ((rank * 29) % 41)) : 0,
        };
      }),
    ];
  }
  function statusOf(host: string) {
    const lost = [...ids.values()].filter((id) => host === hq && isDown(id));
    return {
      peers: lost.map((id) => ({ id, state: 'unreachable', last_seen_at: since, reason_code: 'timeout' })),
      conditions: lost.map((id) => ({
        ...{ code: 'peer-unreachable', severity: 'critical', text: '' },
        ...{ subject: nameOf(id), about: { kind: 'peer', id } },
      })),
    };
  }
  const recordOf = (host: string) => ({
    conditions: statusOf(host).conditions.map((one) => ({ ...one, since, until: null })),
    periods: [],
  });

  const { port } = await agent.listening();
  return {
    ...{ identity, branches, call, agent },
    address: { url: `http://127.0.0.1:${port}/console`, close() {} },
    play(next: Faults): void {
      faults = next;
    },
    async supply(page: Page) {
      const hostOf = (route: Route) => route.request().headers()['x-arctic-peer'] ?? hq;
      await page.route('**/v1/timeline/observations*', (route) =>
        route.fulfill({ json: { observations: observationsOf(hostOf(route)) } }),
      );
      await page.route('**/v1/cluster/status*', (route) => route.fulfill({ json: statusOf(hostOf(route)) }));
      await page.route('**/v1/history/record*', (route) => route.fulfill({ json: recordOf(hostOf(route)) }));
      await page.route('**/v1/cluster/identity', (route) =>
        route.fulfill({ status: isDown(hostOf(route)) ? 503 : 200, json: {} }),
      );
      // The other members have no address at which the agent could reach them.
      await page.route('**/v1/{hubs,traffic/samples}*', (route) =>
        hostOf(route) === hq ? route.continue() : route.fulfill({ status: 503, json: { error: 'no agent' } }),
      );
    },
  };
}
