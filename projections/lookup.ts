import type { Cidr, PeerId } from '../events/brand.ts';
import { familyOf, widerNetworks } from '../events/cidr.ts';
import { coverageOf, type LocalNetwork } from './desired/local-networks.ts';
import { compareClasses, compareRoutes, matchesTraffic, prefixLength } from './desired/precedence.ts';
import { isCarried, namedExits, relevantServices } from './desired/relevant.ts';
import type { RouteView, Views } from './views.ts';

export interface Lookup {
  /** The route that takes the traffic on the host asked. */
  readonly route: RouteView | undefined;
  /** Other routes to the destination, each with the reason why it does not. */
  readonly others: readonly {
    readonly route: RouteView;
    readonly reason: 'outranked' | 'other_source' | 'other_host' | 'local';
  }[];
  /** The network of the host that a route excludes, if the destination is in one. */
  readonly local: LocalNetwork | undefined;
}

const lengthOf = (cidr: string | null): number | null => (cidr === null ? null : prefixLength(cidr));

/**
 * Finds the route for a packet by the precedence that the firewall is built from.
 * @param traffic single addresses as /32 or /128; without `source`, only routes that accept every source match
 */
export function lookUpRoute(
  views: Views,
  host: PeerId,
  traffic: { readonly destination: Cidr; readonly source: Cidr | undefined },
  networks: readonly LocalNetwork[] = [],
): Lookup {
  const around = (address: Cidr) => new Set([null, address, ...widerNetworks(address)]);
  const family = familyOf(traffic.destination);
  const destinations = around(traffic.destination);
  const sources = around(traffic.source ?? ((family === 'ipv4' ? '0.0.0.0/0' : '::/0') as Cidr));
  const coverage = coverageOf(networks.filter(({ cidr }) => destinations.has(cidr as Cidr)));
  const refusing = new Set(relevantServices(views, host).refusing.map(({ id }) => id));
  const candidates = [];
  for (const service of views.services.list().filter((one) => isCarried(views, one) || refusing.has(one.id)))
    for (const route of views.routes.eachOf(service.id)) {
      if (!destinations.has(route.dest_cidr) || !matchesTraffic(route)) continue;
      if (route.source_cidr !== null && familyOf(route.source_cidr) !== family) continue;
      const rank = {
        ...route,
        source_length: lengthOf(route.source_cidr),
        dest_length: lengthOf(route.dest_cidr),
      };
      candidates.push({
        route,
        rank,
        here: service.source_peer_id === host,
        local: route.include_local === false ? coverage(route, namedExits(service))[0] : undefined,
        fits: sources.has(route.source_cidr),
      });
    }
  candidates.sort((a, b) => Number(b.here) - Number(a.here) || compareRoutes(a.rank, b.rank));
  // Of routes with the same prefixes the kernel holds only the first.
  const held = candidates
    .filter(({ here, fits }) => here && fits)
    .filter((one, at, all) => all.findIndex(({ rank }) => compareClasses(rank, one.rank) === 0) === at);
  const winner = held.find(({ local }) => local === undefined);
  return {
    route: winner?.route,
    local: winner ? undefined : held[0]?.local,
    others: candidates
      .filter((one) => one !== winner && (one.fits || traffic.source === undefined))
      .map(({ route, here, fits, local }) => ({
        route,
        reason: !here ? 'other_host' : !fits ? 'other_source' : local ? 'local' : 'outranked',
      })),
  };
}
