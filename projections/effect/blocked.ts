/** Shows the networks that a gateway blocks as the routes of a service without an exit. Pure. */
import type { Hlc, RouteKey } from '../../events/brand.ts';
import { supports } from '../../events/features.ts';
import { widerNetworks } from '../../events/net/cidr.ts';
import { isNarrowed } from '../../events/net/route-choice.ts';
import { BLOCKED_NAME } from '../../events/sites.ts';
import { UNDECLARED } from '../desired/declared-networks.ts';
import { blockedFor } from '../sites/blocked.ts';
import type { PeerView, SitesView, Views } from '../views.ts';
import { type Routing, routingOf } from './routing.ts';

type Peer = Pick<PeerView, 'id' | 'name' | 'membership' | 'site_id'> &
  Partial<Pick<PeerView, 'agent_version'>>;

export function withBlocked(
  routing: Routing,
  sites: SitesView | undefined,
  peers: () => readonly Peer[],
): Routing {
  if (!sites?.blocked.length) return routing;
  const byEntry = Map.groupBy(routing, ({ entry }) => entry.id);
  const around = new Map(sites.blocked.map(({ cidr }) => [cidr, [cidr, ...widerNetworks(cidr)]]));
  const blocking = peers().flatMap((peer): Routing => {
    const { id, name, agent_version } = peer;
    if (agent_version !== undefined && !supports(agent_version, 'blockedNetworks')) return [];
    const own = byEntry.get(id) ?? [];
    // The block stands for the default route, so a wider route outranks it too.
    const routed = new Set<string | null>(
      own.flatMap(({ routes }) =>
        routes.flatMap((one) => (one.source_cidr || isNarrowed(one) ? [] : one.dest_cidr)),
      ),
    );
    const routes = blockedFor(sites, peer)
      .filter(({ cidr }) => !around.get(cidr)?.some((one) => routed.has(one)))
      .map(({ cidr }) => ({
        key: `blocked ${id} ${cidr}` as RouteKey,
        id: null,
        priority: 0,
        source_cidr: null,
        dest_cidr: cidr,
        include_local: false,
        created_hlc: '~~' as Hlc,
      }));
    if (routes.length === 0) return [];
    const service = { id: 'blocked', name: BLOCKED_NAME };
    const terms = { exits: [], namedExits: [], declared: UNDECLARED, on_failure: 'reject' } as const;
    return [
      { ...terms, service, entry: { id, name }, isChained: true, isAtHub: own[0]?.isAtHub ?? false, routes },
    ];
  });
  return [...routing, ...blocking];
}

export function routingWithBlocked(views: Views, sites = views.sites()): Routing {
  const { peers, services, routes } = views;
  const state = { peers, services, routes, sites: () => sites, accessRules: () => views.accessRules() };
  return withBlocked(routingOf(state), sites, () => peers.list());
}
