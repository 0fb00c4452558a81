/** Finds the traffic that must reach an exit through Arctic, and the parts of it that a service with `direct` may bypass. Pure. */
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { prefixLength, widerNetworks, withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { choiceOf, choiceText, isNarrowed, isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { matchesOf } from '../sites/matches.ts';
import type { ServiceView, Views } from '../views.ts';
import type { Bypass, GuardedNetworks } from './contract.ts';
import {
  commonParts,
  destinationsOf,
  EVERYWHERE,
  MAX_ROUTES,
  routesOf,
  sortedBy,
  sourcesOf,
} from './guarded-routes.ts';
import type { Relevant } from './relevant.ts';

const hasReject = ({ on_failure }: ServiceView): boolean => on_failure === 'reject';

/** The destinations whose whole traffic these services carry or block. */
const rejectedBy = (views: Views, services: readonly ServiceView[]): readonly Cidr[] =>
  services
    .filter((one) => hasReject(one) && views.routes.countOf(one.id) <= MAX_ROUTES)
    .flatMap(({ id }) => matchesOf(views, id))
    .flatMap((one) => (one.source_cidr === null && !isNarrowed(one) ? (one.dest_cidr ?? []) : []));

/** The client networks to which this host has a route with `reject` too. Without that route, they may reply to its direct connections. */
export function remoteNetworks(
  views: Views,
  { entries, refusing }: Relevant,
  clients: readonly Cidr[],
  own: readonly string[],
): readonly Cidr[] {
  const rejected = rejectedBy(views, [...entries, ...refusing]);
  const [isRejected, isClient] = [networkIndex(rejected).covers, networkIndex(clients).covers];
  const isSummary = networkIndex(own).hasPartOf;
  const both = [...clients.filter(isRejected), ...rejected.filter(isClient)].filter(
    (cidr) => !own.includes(cidr),
  );
  const withoutOwn = (cidr: Cidr) =>
    withoutNetworks(
      cidr,
      own.filter((one) => isWithin(one, cidr)),
    ) as readonly Cidr[];
  return sortedBy(
    both.flatMap((cidr) => (isSummary(cidr) ? withoutOwn(cidr) : cidr)),
    String,
  );
}

/** Gives the parts of a network that lie in `networks`. Only a network that contains some of them costs a pass over all. */
function partsFinder(networks: readonly Cidr[]): (whole: Cidr) => readonly Cidr[] {
  const { covers, hasPartOf } = networkIndex(networks);
  return (whole) => [
    ...(covers(whole) ? [whole] : []),
    ...(hasPartOf(whole) ? networks.filter((one) => isWithin(one, whole)) : []),
  ];
}

/** `clients` and `servers` are the two ends of the services with `reject` that end here. */
export function bypassesOf(
  views: Views,
  { entries, exits, refusing, guarded }: Relevant,
  local: PeerId,
  { clients, servers, remote }: Required<Pick<GuardedNetworks, 'clients' | 'servers' | 'remote'>>,
): readonly Bypass[] {
  const bypassing = [...entries, ...exits].filter((one) => !hasReject(one));
  if (bypassing.length === 0) return [];
  const byEntry = Map.groupBy([...entries, ...refusing, ...guarded], ({ source_peer_id }) => source_peer_id);
  const rejectedAt = new Map<PeerId, ReadonlySet<string>>();
  const [inRemote, inServers] = [partsFinder(remote), partsFinder(servers.map(({ cidr }) => cidr))];
  const isClient = networkIndex(clients).overlaps;

  function ofService(service: ServiceView): readonly Bypass[] {
    const entry = service.source_peer_id;
    const rejected = rejectedAt.getOrInsertComputed(
      entry,
      () => new Set(rejectedBy(views, byEntry.get(entry) ?? [])),
    );
    const declared = (views.peers.get(entry)?.client_networks ?? []) as readonly Cidr[];
    return routesOf(views, service).flatMap((route) => {
      const sources = sourcesOf(views, route);
      const choice = choiceOf(route);
      const yields = route.key !== undefined && sources === undefined;
      const destinations = destinationsOf(views, route, entry);
      /** A longer prefix with `reject` outranks the route, unless the route has a source. */
      const partsIn = (partsOf: typeof inRemote) =>
        destinations.flatMap((whole) =>
          partsOf(whole).filter(
            (part) =>
              !yields ||
              ![part, ...widerNetworks(part)].some(
                (one) => rejected.has(one) && prefixLength(one) > prefixLength(whole),
              ),
          ),
        );
      if (entry === local)
        return partsIn(inRemote).map((cidr): Bypass => ({ cidr, ...choice, is_reply: true }));
      const senders = commonParts(sources ?? EVERYWHERE, declared).filter(isClient);
      return partsIn(inServers).flatMap((cidr) => [
        ...senders
          .filter((client) => client.includes(':') === cidr.includes(':'))
          .map((client) => ({ cidr, ...choice, client })),
        { cidr, ...choice },
      ]);
    });
  }

  return sortedBy(
    bypassing.flatMap(ofService),
    (one) => `${one.cidr} ${choiceText(one)} ${one.is_reply} ${one.client}`,
  );
}
