/** Shows the networks that a gateway blocks as the routes of a service without an exit. Pure. */
import type { Cidr, Hlc, RouteKey } from '../../events/brand.ts';
import type { Named } from '../../events/effect.ts';
import { supports } from '../../events/features.ts';
import { widerNetworks } from '../../events/net/cidr.ts';
import { isNarrowed } from '../../events/net/route-choice.ts';
import { BLOCKED_NAME } from '../../events/sites.ts';
import { UNDECLARED } from '../desired/declared-networks.ts';
import { blockedFor } from '../sites/blocked.ts';
import type { PeerView, SitesView, Views } from '../views.ts';
import { type RoutedService, type Routing, routingOf } from './routing.ts';

type Peer = Pick<PeerView, 'id' | 'name' | 'membership' | 'site_id'> &
  Partial<Pick<PeerView, 'agent_version'>>;

/** The block stands for the default route, so a route to one of these or to a wider network outranks it. */
const wholeDestinations = (services: Routing) =>
  new Set<string | null>(
    services.flatMap(({ routes }) =>
      routes.flatMap((one) => (one.source_cidr || isNarrowed(one) ? [] : one.dest_cidr)),
    ),
  );

const blockingService = (entry: Named, own: Routing, networks: readonly Cidr[]): RoutedService => ({
  service: { id: 'blocked', name: BLOCKED_NAME },
  entry,
  exits: [],
  namedExits: [],
  declared: UNDECLARED,
  on_failure: 'reject',
  isChained: true,
  isAtHub: own[0]?.isAtHub ?? false,
  routes: networks.map((cidr) => ({
    key: `blocked ${entry.id} ${cidr}` as RouteKey,
    id: null,
    priority: 0,
    source_cidr: null,
    dest_cidr: cidr,
    include_local: false,
    created_hlc: '~~' as Hlc,
  })),
});

/** For a planned change. A gateway goes on blocking the sites' networks that lose their route, although no event lists them. */
export function stillProtected(before: Routing, after: Routing): Routing {
  const byEntry = Map.groupBy(after, ({ entry }) => entry.id);
  const kept = new Map(after.map(({ service, routes }) => [service.id, routes]));
  const changed = before.filter(
    ({ service, routes, on_failure }) => on_failure === 'reject' && kept.get(service.id) !== routes,
  );
  const blocking = [...Map.groupBy(changed, ({ entry }) => entry.id)].flatMap(([id, services]): Routing => {
    const own = byEntry.get(id) ?? [];
    const routed = new Set([...wholeDestinations(own), ...(own[0]?.declared.own ?? [])]);
    const lost = services
      .flatMap(({ routes }) => routes.flatMap((one) => (one.dest_site_id && one.dest_cidr) || []))
      .filter((cidr) => !routed.has(cidr) && !widerNetworks(cidr).some((one) => routed.has(one)));
    return lost.length > 0 && services[0]
      ? [blockingService(services[0].entry, own, [...new Set(lost)])]
      : [];
  });
  return [...after, ...blocking];
}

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
    const routed = wholeDestinations(own);
    const routes = blockedFor(sites, peer)
      .map(({ cidr }) => cidr)
      .filter((cidr) => !around.get(cidr)?.some((one) => routed.has(one)));
    if (routes.length === 0) return [];
    return [blockingService({ id, name }, own, routes)];
  });
  return [...routing, ...blocking];
}

export function routingWithBlocked(views: Views, sites = views.sites()): Routing {
  const { peers, services, routes } = views;
  const state = { peers, services, routes, sites: () => sites, accessRules: () => views.accessRules() };
  return withBlocked(routingOf(state), sites, () => peers.list());
}
