/** Presents the sites of a file to the agent's decisions. Names stand for the ids of sites and peers, which may not exist yet. Pure. */
import { Fold } from '../../../projections/fold.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import type { DecisionContext } from '../../../src/commands/decision.ts';
import { stageViews } from '../../../src/commands/staged-views.ts';
import type { PeerSpec, SiteSpec } from '../spec.ts';
import { viewOf } from './spec.ts';

// The agent checks the license, the lock and the peers' versions when it applies the plan. Here they allow everything.
const UNLIMITED = { cluster: () => ({ cluster_id: '' }), license: () => ({ max_services: Infinity }) };
const peerOf = (id: string, more?: object) =>
  ({ id, name: id, membership: 'member', agent_version: 'v999.0.0', ...more }) as PeerView;
export function planContext() {
  let count = 0;
  const ids = { ulid: () => String(++count) };
  return { now: 1, actor: { kind: 'recovery' }, ids, fraction: () => 0 } as DecisionContext;
}

export function withSites(peers: readonly PeerSpec[], sites: readonly SiteSpec[]): Views {
  const others = peers.map(({ name, role }) => peerOf(name, role === 'limited' ? { role } : {}));
  const gateways = sites.flatMap(({ name, gateways, networks }) =>
    gateways.map((id) => peerOf(id, { site_id: name, client_networks: networks })),
  );
  const byId = new Map([...gateways, ...others, ...gateways].map((peer) => [peer.id, peer]));
  const [view, rows] = [viewOf(sites), [...byId.values()]];
  return {
    ...({ ...stageViews(new Fold()).views, ...UNLIMITED } as Views),
    sites: () => view,
    peers: { get: (id) => byId.get(id), list: () => rows, size: byId.size },
  };
}
