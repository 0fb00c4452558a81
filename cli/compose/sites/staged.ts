/** Presents the state of a plan to the agent's decisions. Names stand for the ids of sites and peers, which may not exist yet. Pure. */
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { Fold } from '../../../projections/fold.ts';
import { linkPriority } from '../../../projections/sites/links.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import type { DecisionContext } from '../../../src/commands/decision.ts';
import { stageViews } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { ALL_SITES } from '../../../src/vocabulary/sites.ts';
import type { ServiceState, SiteState } from '../cluster-state.ts';
import { SERVICE_FIELDS, type ServiceSpec, type SiteSpec } from '../spec.ts';
import { farSideOf, viewOf } from './spec.ts';

// The agent checks the license, the lock and the peers' versions when it applies the plan. Here they allow everything.
const UNLIMITED = { cluster: () => ({ cluster_id: '' }), license: () => ({ max_services: Infinity }) };
const peerOf = (id: string, more?: object) =>
  ({ id, name: id, membership: 'member', agent_version: 'v999.0.0', ...more }) as PeerView;
export function planContext() {
  let count = 0;
  const ids = { ulid: () => String(++count) };
  return { now: 1, actor: { kind: 'recovery' }, ids, fraction: () => 0 } as DecisionContext;
}

/** A route's number is its index in the service. */
export function serviceEvents(id: string, service: ServiceSpec, site_link?: string) {
  const data = Object.fromEntries(SERVICE_FIELDS.map((one) => [one.setting.field, service[one.field]]));
  const routes = service.routes.map(({ source_site, dest_site, ...route }, number) => ({
    type: 'route.site_added',
    entity: `${id}/${number}`,
    data: { ...route, service_id: id, number, source_site_id: source_site, dest_site_id: dest_site },
  }));
  return [
    { type: 'service.created', entity: id, data: { ...data, site_link } },
    ...routes,
  ] as readonly AnyNewEvent[];
}

/** The views before the sites are placed. A former gateway is known only as an end of its site's services. */
export function viewsOf(
  members: readonly string[],
  sites: readonly SiteState[],
  services: readonly ServiceState[],
) {
  const hub = sites.find((site) => site.hub)?.name;
  const former = services.flatMap((service) => {
    const branch = sites.find((site) => site.services.includes(service.id))?.name;
    const ends = farSideOf(service, sites) === ALL_SITES ? [branch, hub] : [hub, branch];
    const formerAt = (peer: string, at: number) => peerOf(peer, { membership: 'removed', site_id: ends[at] });
    const isDirect = service.routes.some(({ priority }) => priority === linkPriority({ is_direct: true }));
    return branch && !isDirect ? [service.source_peer, service.target_peer].map(formerAt) : [];
  });
  const { views, staging } = stageViews(new Fold());
  atOnce(staging(services.flatMap((one) => serviceEvents(one.id, one, farSideOf(one, sites)))));
  const peers = [...former, ...members.map((name) => peerOf(name))];
  return { views: { ...views, ...UNLIMITED } as Views, peers };
}

export function withSites(views: Views, others: readonly PeerView[], sites: readonly SiteSpec[]): Views {
  const gateways = sites.flatMap(({ name, gateways, networks }) =>
    gateways.map((id) => peerOf(id, { site_id: name, client_networks: networks })),
  );
  // The gateways come first, because their order decides which one is the exit.
  const byId = new Map([...gateways, ...others, ...gateways].map((peer) => [peer.id, peer]));
  const [view, rows] = [viewOf(sites), [...byId.values()]];
  return {
    ...views,
    sites: () => view,
    peers: { get: (id) => byId.get(id), list: () => rows, size: byId.size },
  };
}
