/** Connected offices in any number. The log and the head office's agent are real, and the scene plays each member's report. */
import type { Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createPlayedAgent } from './played-members.ts';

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
  let faults: Faults = {};
  let since = '';
  const nameOf = (id: string): string => agent.views.peers.get(id as PeerId)?.name ?? id;
  const isDown = (id: string): boolean => faults.down?.includes(nameOf(id)) ?? false;
  const agent = createPlayedAgent(t, {
    isDown,
    since: () => since,
    reaches: (a, b) =>
      !isDown(a) &&
      !isDown(b) &&
      !([a, b].includes(hq) && [a, b].some((id) => faults.cutOff?.includes(nameOf(id)))),
    rateOf({ source_peer_id, target_peer_id }) {
      const rank = order.get(target_peer_id === hq ? source_peer_id : target_peer_id) ?? 0;
      return [8 + ((rank * 37) % 53), target_peer_id === hq ? 1e6 * (1 + ((rank * 29) % 41)) : 0];
    },
  });
  const identity = await agent.bootstrap({ nodes: count + 2, services: 4 * count });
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
  const order = new Map([...ids.values()].map((id, at) => [id, at]));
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
      networks: [`10.${at % 256}.${at >> 8}.0/24`],
      gateway_ids: [name, ...(name === 'paris' ? ['paris-2'] : [])].map((one) => ids.get(one)),
    });
  await call('POST', '/v1/sites/connect', { hub: 'hq', standby_hub: 'dr', links: [['paris', 'oslo']] });
  const paris = agent.views.sites().all.find(({ name }) => name === 'paris');
  await call('PUT', `/v1/sites/${paris?.id}`, { shared_address: '10.2.0.1' });
  record([{ type: 'peer.gateway_activated', entity: ids.get('paris'), data: { site_id: paris?.id } }]);

  agent.clock.advance(36 * MINUTE_MS);
  since = new Date(agent.clock.now()).toISOString();
  agent.clock.advance(4 * MINUTE_MS);

  const { port } = await agent.listening();
  return {
    ...{ identity, token, branches, call, agent },
    address: { url: `http://127.0.0.1:${port}/console`, close() {} },
    play(next: Faults): void {
      faults = next;
    },
  };
}
