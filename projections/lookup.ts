import { isPause, type Work } from '../src/scheduling/slices.ts';
import type { Cidr, PeerId } from '../src/vocabulary/brand.ts';
import { familyOf, widerNetworks } from '../src/vocabulary/net/cidr.ts';
import {
  isExcepted,
  isNarrowed,
  type Protocol,
  protocolNumber,
  takesTraffic,
} from '../src/vocabulary/net/route-choice.ts';
import { declaredAt, termsOf } from './desired/declared-networks.ts';
import {
  coverageOf,
  hostCidr,
  type LocalNetwork,
  type SparedPart,
  sparedBy,
} from './desired/local-networks.ts';
import { compareRoutes, matchesTraffic, type Ranked, rankOf, slotOf } from './desired/precedence.ts';
import { isCarried, relevantServices } from './desired/relevant.ts';
import { blockOf } from './sites/blocked.ts';
import { matchesOf } from './sites/matches.ts';
import type { RouteView, ServiceView, Views } from './views.ts';

interface Match {
  readonly route: RouteView;
  readonly service: ServiceView;
}

export interface Lookup {
  /** The route that takes the traffic on the host asked. */
  readonly winner: Match | undefined;
  /** The first of the other routes to the destination, each with the reason why it does not. */
  readonly others: readonly (Match & {
    readonly reason: 'outranked' | 'other_source' | 'other_host' | 'local' | 'other_traffic' | 'excepted';
  })[];
  readonly otherCount: number;
  /** No route takes the destination, and it is in a network that has left this site. */
  readonly blocked?: { readonly cidr: string; readonly site: string; readonly isAwaited?: true };
  /** The network of the host that a route excludes, if the destination is in one. */
  readonly local: (SparedPart & Match) | undefined;
}

const MOST_OTHERS = 10;

interface Candidate extends Match, Ranked {
  readonly here: boolean;
  /** Why the route does not take the packet, whatever the other routes say. */
  readonly misfit: 'other_source' | 'other_traffic' | 'excepted' | undefined;
}

/** Single addresses as /32 or /128. A route that asks for an omitted part does not match. */
export interface Question {
  readonly destination: Cidr;
  readonly source: Cidr | undefined;
  readonly protocol?: Protocol | undefined;
  readonly port?: number | undefined;
}

const compare = (a: Candidate, b: Candidate): number =>
  Number(b.here) - Number(a.here) || compareRoutes(a, b);

/**
 * Finds the route for a packet by the precedence that the firewall is built from. The views are read before the first pause.
 * @param withStopped also tries the routes of services that lack a member, which the firewall does not hold
 */
export function* lookUpRoute(
  views: Views,
  host: PeerId,
  traffic: Question,
  networks: readonly LocalNetwork[] = [],
  withStopped = false,
): Work<Lookup> {
  const around = (address: Cidr) => new Set([null, address, ...widerNetworks(address)]);
  const family = familyOf(traffic.destination);
  const packet = traffic.protocol && {
    protocol: protocolNumber(traffic.protocol, family),
    port: traffic.port,
  };
  const destinations = around(traffic.destination);
  const sources = around(traffic.source ?? ((family === 'ipv4' ? '0.0.0.0/0' : '::/0') as Cidr));
  const coverage = coverageOf(networks);
  const declared = declaredAt(views.peers.list(), host, views.sites());
  const former = blockOf(views, host, traffic.destination);
  const refusing = new Set(relevantServices(views, host).refusing.map(({ id }) => id));
  /** By prefixes: of plain routes with the same ones the kernel holds only the first. Narrowed routes by key. */
  const held = new Map<string, Candidate>();
  // Every route without a destination is a candidate, so only the first few are kept in order.
  const first: Candidate[] = [];
  let count = 0;
  let seen = 0;
  const carried = views.services
    .list()
    // Each branch has a connection to every address of every site, so those of other hosts say nothing.
    .filter((one) => one.source_peer_id === host || !one.connects)
    .filter((one) => withStopped || isCarried(views, one) || refusing.has(one.id))
    .map((service) => ({ service, routes: matchesOf(views, service.id) }));
  for (const { service, routes } of carried)
    for (const route of routes) {
      if (isPause(seen++)) yield;
      const { source_cidr, dest_cidr } = route;
      if (!destinations.has(dest_cidr) || !matchesTraffic(route)) continue;
      const fits = sources.has(source_cidr);
      if (
        !fits &&
        (traffic.source !== undefined || (source_cidr !== null && familyOf(source_cidr) !== family))
      )
        continue;
      const narrowed = isNarrowed(route);
      const one: Candidate = {
        route,
        service,
        here: service.source_peer_id === host,
        misfit: isExcepted(route, traffic.destination)
          ? 'excepted'
          : !fits
            ? 'other_source'
            : narrowed && !takesTraffic(route, family, packet)
              ? 'other_traffic'
              : undefined,
        ...rankOf(route),
      };
      count += 1;
      const place = first.findLastIndex((other) => compare(other, one) < 0) + 1;
      if (place <= MOST_OTHERS) first.splice(place, 0, one);
      if (first.length > MOST_OTHERS + 1) first.pop();
      if (!one.here || one.misfit) continue;
      const prefixes = slotOf(route);
      if (compare(one, held.get(prefixes) ?? one) <= 0) held.set(prefixes, one);
    }
  function localOf({ route, service }: Candidate): Lookup['local'] {
    const covered = coverage(route, termsOf(service, declared));
    const own = covered.ownParts.filter(({ network }) => hostCidr(network.address) === traffic.source);
    const part = [...sparedBy(route, covered), ...own].find(({ cidr }) => destinations.has(cidr as Cidr));
    return part && { ...part, route, service };
  }
  const ranked = [...held.values()].sort(compare);
  const winner = ranked.find((one) => localOf(one) === undefined);
  const isAttached = networks.some(({ cidr }) => destinations.has(cidr as Cidr));
  return {
    winner,
    ...(former && !winner && !isAttached && { blocked: former }),
    local: winner ? undefined : ranked[0] && localOf(ranked[0]),
    others: first
      .filter((one) => one !== winner)
      .slice(0, MOST_OTHERS)
      .map((one) => ({
        route: one.route,
        service: one.service,
        reason: !one.here ? 'other_host' : (one.misfit ?? (localOf(one) ? 'local' : 'outranked')),
      })),
    otherCount: winner ? count - 1 : count,
  };
}

/** The service that takes a packet, or else the stopped one that would. */
export function* serviceFor(
  views: Views,
  host: PeerId,
  traffic: Question,
  networks: readonly LocalNetwork[],
  found?: Lookup,
): Work<Match | undefined> {
  const { winner } = found ?? (yield* lookUpRoute(views, host, traffic, networks));
  const hasStopped = views.services
    .list()
    .some((one) => one.source_peer_id === host && !isCarried(views, one));
  return (
    winner ?? (hasStopped ? (yield* lookUpRoute(views, host, traffic, networks, true)).winner : undefined)
  );
}
