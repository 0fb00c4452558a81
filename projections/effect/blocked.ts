/** Shows the networks that a gateway blocks as the routes of a service without an exit. Pure. */

import { mapping, type Work } from '../../src/scheduling/slices.ts';
import type { Hlc, RouteKey } from '../../src/vocabulary/brand.ts';
import type { Named } from '../../src/vocabulary/effect.ts';
import { widerNetworks } from '../../src/vocabulary/net/cidr.ts';
import { isNarrowed, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { BLOCKED_NAME, PROTECTED_ID } from '../../src/vocabulary/sites.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { ProtectedNetwork } from '../desired/contract.ts';
import { UNDECLARED } from '../desired/declared-networks.ts';
import { MAX_ROUTES, sortedBy } from '../desired/guarded-routes.ts';
import { isPrivate } from '../desired/site-networks.ts';
import { blockedFor } from '../sites/blocked.ts';
import type { PeerView, SitesView, Views } from '../views.ts';
import { findingRouting, type RoutedService, type Routing } from './routing.ts';

/** The block stands for the default route, so a route to one of these or to a wider network outranks it. */
const wholeDestinations = (services: Routing) =>
  new Set<string | null>(
    services.flatMap(({ routes }) =>
      routes.flatMap((one) => (one.source_cidr || isNarrowed(one) ? [] : one.dest_cidr)),
    ),
  );

const blockingService = (
  id: string,
  entry: Named,
  own: Routing,
  networks: readonly ProtectedNetwork[],
): RoutedService => ({
  service: { id, name: BLOCKED_NAME },
  entry,
  exits: [],
  namedExits: [],
  declared: UNDECLARED,
  on_failure: 'reject',
  isChained: true,
  isAtHub: own[0]?.isAtHub ?? false,
  routes: networks.map(({ cidr, source }) => ({
    key: `${id} ${entry.id} ${cidr} ${source}` as RouteKey,
    id: null,
    priority: 0,
    source_cidr: source ?? null,
    dest_cidr: cidr,
    include_local: false,
    created_hlc: '~~' as Hlc,
  })),
});

/** Adds the block of these networks at an entry, as far as no route takes them and they are not its own. */
function withProtected(entry: Named, own: Routing, networks: readonly ProtectedNetwork[]): Routing {
  const routed = new Set([...wholeDestinations(own), ...(own[0]?.declared.own ?? [])]);
  const isTaken = ({ cidr, source }: ProtectedNetwork): boolean =>
    [cidr, ...widerNetworks(cidr)].some((one) => routed.has(one)) ||
    // A block with a source would outrank these routes.
    (source !== undefined &&
      own.some(({ routes }) => routes.some((one) => overlaps(one.dest_cidr ?? cidr, cidr))));
  const lost = sortedBy(
    networks.filter((one) => !isTaken(one)),
    ({ cidr, source }) => `${cidr} ${source}`,
  );
  return lost.length > 0 ? [blockingService(PROTECTED_ID, entry, own, lost)] : [];
}

/** Adds the networks that only this host remembers. */
export const withRemembered = (
  routing: Routing,
  host: Named,
  networks: readonly ProtectedNetwork[],
): Routing => [
  ...routing,
  ...withProtected(
    host,
    routing.filter(({ entry }) => entry.id === host.id),
    networks,
  ),
];

/** For a planned change. An entry goes on blocking the networks that lose their route with `reject`, although no event lists them. */
export function stillProtected(before: Routing, after: Routing): Routing {
  const byEntry = Map.groupBy(after, ({ entry }) => entry.id);
  const kept = new Map(after.map(({ service, routes }) => [service.id, routes]));
  const isBlock = ({ service }: RoutedService): boolean => service.name === BLOCKED_NAME;
  const unreleased = wholeDestinations(after.filter(isBlock));
  const changed = before.flatMap((one) => {
    if (!isBlock(one))
      return one.on_failure === 'reject' && kept.get(one.service.id) !== one.routes ? one : [];
    // A host that stops being a gateway remembers the networks that the other gateways still block.
    const routes = byEntry.get(one.entry.id)?.some(isBlock)
      ? []
      : one.routes.filter(({ dest_cidr }) => unreleased.has(dest_cidr));
    return routes.length > 0 ? { ...one, routes } : [];
  });
  const protectedBy = ({ routes }: RoutedService): readonly ProtectedNetwork[] =>
    routes.flatMap((route) => {
      const { dest_cidr: cidr, source_cidr: source, dest_site_id } = route;
      if (cidr !== null && dest_site_id) return { cidr };
      const isWhole = cidr !== null && routes.length <= MAX_ROUTES && !isNarrowed(route);
      return isWhole && isPrivate(cidr) ? { cidr, ...(source && { source }) } : [];
    });
  const blocking = [...Map.groupBy(changed, ({ entry }) => entry.id)].flatMap(([id, services]) =>
    services[0] ? withProtected(services[0].entry, byEntry.get(id) ?? [], services.flatMap(protectedBy)) : [],
  );
  return [...after, ...blocking];
}

function* withBlocked(routing: Routing, sites: SitesView, peers: readonly PeerView[]): Work<Routing> {
  if (sites.blocked.length === 0) return routing;
  const byEntry = Map.groupBy(routing, ({ entry }) => entry.id);
  const around = new Map(sites.blocked.map(({ cidr }) => [cidr, [cidr, ...widerNetworks(cidr)]]));
  const blocking = yield* mapping(peers, (peer): Routing => {
    const { id, name, agent_version } = peer;
    // In a past state, a host may have run a release without the block.
    if (agent_version !== undefined && isOlder(agent_version, '1.11.0')) return [];
    const own = byEntry.get(id) ?? [];
    const routed = wholeDestinations(own);
    const routes = blockedFor(sites, peer)
      .map(({ cidr }) => cidr)
      .filter((cidr) => !around.get(cidr)?.some((one) => routed.has(one)));
    if (routes.length === 0) return [];
    return [
      blockingService(
        'blocked',
        { id, name },
        own,
        routes.map((cidr) => ({ cidr })),
      ),
    ];
  });
  return [...routing, ...blocking.flat()];
}

/** @param omitted entries whose own traffic is left out */
export function* routingWithBlocked(
  views: Views,
  sites = views.sites(),
  omitted?: ReadonlySet<string>,
): Work<Routing> {
  const { peers, services, routes } = views;
  const state = { peers, services, routes, sites: () => sites, accessRules: () => views.accessRules() };
  const entries = peers.list().filter(({ id }) => !omitted?.has(id));
  return yield* withBlocked(yield* findingRouting(state, omitted), sites, entries);
}
