/** Finds the networks at both ends of the services with `reject` that name a host as an exit, whether they run or not. Pure. */
import type { Cidr, PeerId } from '../../events/brand.ts';
import { groupBy } from '../../events/group-by.ts';
import { networkIndex } from '../../events/net/network-index.ts';
import { choiceOf, choiceText, isWithin } from '../../events/net/route-choice.ts';
import { ALL_SITES } from '../../events/sites.ts';
import type { RouteView, ServiceView, Views } from '../views.ts';
import type { GuardedNetworks, GuardedServers } from './contract.ts';
import { claimsBehind } from './kept-sources.ts';
import { namedExits, relevantServices } from './relevant.ts';

/** Each change of a route reads them all. A service with more counts as one with a route for every address. */
const MAX_ROUTES = 256;
const EVERYWHERE = ['0.0.0.0/0', '::/0'] as Cidr[];

type Route = Partial<RouteView>;

/** A route without sides stands for all traffic. */
const routesOf = ({ routes }: Views, { id, requires_interface }: ServiceView): readonly Route[] =>
  routes.countOf(id) > MAX_ROUTES ? [{}] : [...routes.ofService(id), ...(requires_interface ? [{}] : [])];

function networksOf(views: Views, site: string | null | undefined, cidr: Cidr | null | undefined) {
  if (site === ALL_SITES) return views.sites().all.flatMap(({ networks }) => networks);
  if (site != null) return views.sites().get(site)?.networks ?? [];
  return cidr ? [cidr] : undefined;
}

/** The destinations of these services' routes. */
export function serversOf(views: Views, services: readonly ServiceView[]): readonly GuardedServers[] {
  const sideOf = ({ dest_site_id, dest_cidr, source_cidr }: Route) =>
    dest_site_id ?? dest_cidr ?? (source_cidr ? EVERYWHERE[Number(source_cidr.includes(':'))] : undefined);
  // At a hub, every branch has a route to all sites.
  const routes = new Map(
    services.flatMap((one) => routesOf(views, one)).map((one) => [`${sideOf(one)} ${choiceText(one)}`, one]),
  );
  const servers = [...routes.values()].flatMap((route) =>
    (networksOf(views, route.dest_site_id, sideOf(route) as Cidr) ?? EVERYWHERE).map(
      (cidr) => [`${cidr} ${choiceText(route)}`, { cidr, ...choiceOf(route) }] as const,
    ),
  );
  return [...new Map(servers)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one);
}

/** The client networks that these services may show at the exit, as far as their routes take traffic from those. */
function clientsOf(views: Views, services: readonly ServiceView[], exit: PeerId): readonly Cidr[] {
  // A hub's servers still answer the clients of a site that has left.
  const feeders = groupBy(
    views.services
      .list()
      .flatMap((one) => (one.keep_source ? namedExits(one).map((hub) => ({ hub, one })) : [])),
    ({ hub }) => hub,
  );
  const feedersOf = (hub: PeerId) => feeders.get(hub)?.map(({ one }) => one.source_peer_id) ?? [];
  return services.flatMap((service) => {
    const claimed = claimsBehind(views, service.source_peer_id, exit, feedersOf).map(({ cidr }) => cidr);
    const sources = routesOf(views, service).map((one) =>
      networksOf(views, one.source_site_id, one.source_cidr),
    );
    if (sources.includes(undefined)) return claimed;
    return [...new Set(sources.flatMap((some) => some ?? []))].flatMap((source) =>
      claimed.flatMap((cidr) => (isWithin(cidr, source) ? cidr : isWithin(source, cidr) ? source : [])),
    );
  });
}

export function guardedNetworks(
  views: Views,
  services: readonly ServiceView[],
  exit: PeerId,
): GuardedNetworks {
  const servers = serversOf(views, services);
  const keeping = services.filter(({ keep_source }) => keep_source);
  const own = networkIndex(views.peers.get(exit)?.client_networks ?? []);
  const served = networkIndex(servers.map(({ cidr }) => cidr));
  // A summary that contains this site does not say which of its addresses are remote.
  const isRemote = (cidr: Cidr) => !own.has(cidr) && !own.hasPartOf(cidr) && !served.hasPartOf(cidr);
  return {
    clients:
      keeping.length === 0 ? [] : [...new Set(clientsOf(views, keeping, exit))].filter(isRemote).sort(),
    servers,
    ...(keeping.some((one) => namedExits(one).length > 1) && { has_other_exits: true }),
  };
}

/** No other part of a host's services depends on routes. */
export const areOutdated = (held: GuardedNetworks, views: Views, exit: PeerId): boolean =>
  JSON.stringify(held) !==
  JSON.stringify(guardedNetworks(views, relevantServices(views, exit).guarded, exit));
