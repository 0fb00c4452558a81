/** Finds the networks at both ends of the services with `reject` that name a host as an exit, whether they run or not. Pure. */

import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { hiddenAt, hiddenNetworks } from '../sites/mappings.ts';
import type { ServiceView, Views } from '../views.ts';
import type { GuardedNetworks } from './contract.ts';
import { bypassesOf, remoteNetworks } from './guarded-arrivals.ts';
import { commonParts, routesOf, serversOf, sourcesOf } from './guarded-routes.ts';
import { claimsBehind } from './kept-sources.ts';
import { namedExits, type Relevant, relevantServices } from './relevant.ts';

/** The client networks that each service may show at the exit, as far as its routes take traffic from those. */
function clientsOf(views: Views, services: readonly ServiceView[], exit: PeerId) {
  // A hub's servers still answer the clients of a site that has left.
  const feeders = Map.groupBy(
    views.services
      .list()
      .flatMap((one) => (one.keep_source ? namedExits(one).map((hub) => ({ hub, one })) : [])),
    ({ hub }) => hub,
  );
  const feedersOf = (hub: PeerId) => feeders.get(hub)?.map(({ one }) => one.source_peer_id) ?? [];
  // A standby hub is an exit of the hub's service to each branch, and all of those share one list.
  const claims = new Map(
    [...new Set(services.map(({ source_peer_id }) => source_peer_id))].map((entry) => [
      entry,
      claimsBehind(views, entry, exit, feedersOf).map(({ cidr }) => cidr),
    ]),
  );
  return services.map((service) => {
    const claimed = claims.get(service.source_peer_id) ?? [];
    const routes = routesOf(views, service);
    const sources = routes.map((one) => sourcesOf(views, one));
    return {
      networks: sources.includes(undefined)
        ? claimed
        : commonParts([...new Set(sources.flatMap((some) => some ?? []))], claimed),
      isNarrow: routes.every(isNarrowed),
    };
  });
}

export function guardedNetworks(views: Views, relevant: Relevant, exit: PeerId): GuardedNetworks {
  const servers = serversOf(views, relevant.guarded);
  const keeping = relevant.guarded.filter(({ keep_source }) => keep_source);
  const { client_networks = [], site_id } = views.peers.get(exit) ?? {};
  const site = views.sites().get(site_id);
  const [local, isHidden] = [[...client_networks, ...hiddenNetworks(site)], hiddenAt(site)];
  const own = networkIndex(local);
  const served = networkIndex(servers.map(({ cidr }) => cidr));
  // A summary that contains this site does not say which of its addresses are remote.
  const isRemote = (cidr: Cidr) => !own.has(cidr) && !own.hasPartOf(cidr) && !served.hasPartOf(cidr);
  const shown = keeping.length === 0 ? [] : clientsOf(views, keeping, exit);
  const networksOf = (some: typeof shown) =>
    [...new Set([...new Set(some.map(({ networks }) => networks))].flat())].filter((cidr) => !isHidden(cidr));
  const clients = networksOf(shown);
  const whole = networksOf(shown.filter(({ isNarrow }) => !isNarrow));
  const remote = whole.length === 0 ? [] : remoteNetworks(views, relevant, whole, local);
  const bypasses = bypassesOf(views, relevant, exit, { clients, servers, remote });
  const former = views.sites().blocked.flatMap((one) => (one.site_id === site_id ? one.cidr : []));
  return {
    clients: clients.filter(isRemote).sort(),
    servers,
    ...(keeping.some((one) => namedExits(one).length > 1) && { has_other_exits: true }),
    ...(remote.length > 0 && { remote }),
    ...(site_id !== undefined && { site: client_networks as readonly Cidr[] }),
    ...(former.length > 0 && { former }),
    ...(bypasses.length > 0 && { bypasses }),
  };
}

/** No other part of a host's services depends on routes. */
export const areOutdated = (held: GuardedNetworks, views: Views, exit: PeerId): boolean =>
  JSON.stringify(held) !== JSON.stringify(guardedNetworks(views, relevantServices(views, exit), exit));
