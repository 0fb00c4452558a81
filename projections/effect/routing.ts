import { atOnce, mapping, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../src/vocabulary/brand.ts';
import type { Hop, Named } from '../../src/vocabulary/effect.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import { operatorsRoutes } from '../access/policy.ts';
import { type Declared, declaredAt, UNDECLARED } from '../desired/declared-networks.ts';
import { type Ends, exitsOf, isCarried, isHeld, type Members, namedExits } from '../desired/relevant.ts';
import { matchesAmong } from '../sites/matches.ts';
import { tableOf } from '../sites/table.ts';
import type { PeerView, RouteView, Views } from '../views.ts';
import { accessAt, type EntryAccess, type NumberedRule } from './access.ts';

export type RoutedRoute = Omit<RouteView, 'id' | 'service_id' | 'created_at' | 'version'> & {
  readonly id: number | null;
};

export interface RoutedService extends Omit<Hop, 'route'> {
  readonly entry: Named;
  /** The name of the entry's site. */
  readonly site?: string | undefined;
  /** Also those that are no members. */
  readonly namedExits: readonly string[];
  readonly declared: Declared;
  /** Of its entry. Undefined without access rules. */
  readonly access?: EntryAccess | undefined;
  /** The entry also takes traffic that arrives through another service. */
  readonly isChained: boolean;
  /** The entry is an exit too, and one of its services can lead to a third peer, or is stopped and refuses. */
  readonly isAtHub: boolean;
  readonly routes: readonly RoutedRoute[];
}

/** All that decides the fate of traffic: the services whose routes are in their entries' kernels. Immutable. */
export type Routing = readonly RoutedService[];

/** The views are such a state. */
export interface RoutingState extends Members, Partial<Pick<Views, 'sites'>> {
  readonly peers: {
    get(
      id: PeerId,
    ): (Pick<PeerView, 'name' | 'membership'> & Partial<Pick<PeerView, 'agent_version'>>) | undefined;
    list(): Parameters<typeof declaredAt>[0];
  };
  readonly services: { list(): readonly (Ends & { readonly id: ServiceId; readonly name: string })[] };
  readonly routes: { ofService(id: ServiceId): readonly RoutedRoute[] };
  /** Absent: the routes alone decide. */
  readonly accessRules?: () => readonly NumberedRule[];
}

export const routingOf = (state: RoutingState): Routing => atOnce(findingRouting(state));

/** @param omitted entries that get neither routes nor access rules */
export function* findingRouting(state: RoutingState, omitted?: ReadonlySet<string>): Work<Routing> {
  const named = (id: PeerId): Named => ({ id, name: state.peers.get(id)?.name ?? id });
  const held = state.services.list().filter((service) => isHeld(state, service));
  const links = held
    .filter((one) => isCarried(state, one))
    .flatMap((one) => exitsOf(state, one).map((to) => ({ from: one.source_peer_id, to })));
  const [leaving, arriving] = [Map.groupBy(links, ({ from }) => from), Map.groupBy(links, ({ to }) => to)];
  const refusing = new Set(held.filter((one) => !isCarried(state, one)).map((one) => one.source_peer_id));
  const hubs = new Set(
    [...arriving.keys()].filter(
      (id) =>
        refusing.has(id) ||
        arriving.get(id)?.some(({ from }) => leaving.get(id)?.some(({ to }) => to !== from)),
    ),
  );
  const peers = state.peers.list();
  const entries = new Set(held.map(({ source_peer_id }) => source_peer_id));
  const [sites, rules] = [state.sites?.(), state.accessRules?.()];
  const routes = () =>
    state.services
      .list()
      .map((service) => operatorsRoutes(service, state.routes.ofService(service.id) as RouteView[]));
  const accessOf = sites && rules && accessAt({ rules, sites, routes });
  const byEntry = new Map(
    yield* mapping(entries, (entry) => {
      const access = omitted?.has(entry) ? undefined : accessOf?.(entry);
      return [entry, { declared: declaredAt(peers, entry, sites), access }] as const;
    }),
  );
  return yield* mapping(held, (service) => {
    const routes = omitted?.has(service.source_peer_id) ? [] : state.routes.ofService(service.id);
    const version = state.peers.get(service.source_peer_id)?.agent_version;
    return {
      service: { id: service.id, name: service.name },
      entry: named(service.source_peer_id),
      site: sites && tableOf(sites).siteOf(service.source_peer_id)?.name,
      exits: exitsOf(state, service).map(named),
      namedExits: namedExits(service),
      declared: byEntry.get(service.source_peer_id)?.declared ?? UNDECLARED,
      access: byEntry.get(service.source_peer_id)?.access,
      on_failure: service.on_failure,
      ...(service.use_standby === false && { use_standby: false }),
      // In a past state, the entry may have run a release without hubs.
      isChained: version === undefined || !isOlder(version, '1.6.0'),
      isAtHub: hubs.has(service.source_peer_id),
      routes: matchesAmong<RoutedRoute>(routes, state, service.source_peer_id),
    };
  });
}

/** For a reader who may not see peers. */
export function withoutPeerNames(routing: Routing): Routing {
  const bare = ({ id }: Named): Named => ({ id, name: id });
  return routing.map((one) => ({ ...one, entry: bare(one.entry), exits: one.exits.map(bare) }));
}

const serviceText = ({
  service,
  entry,
  exits,
  namedExits,
  on_failure,
  use_standby,
  declared,
}: RoutedService): string =>
  [service.id, entry.id, exits.map(({ id }) => id), namedExits, on_failure, use_standby, declared.own].join(
    ' ',
  );

/** Apart from their routes and names. */
export const isSameService = (a: RoutedService, b: RoutedService): boolean =>
  serviceText(a) === serviceText(b);

const COMPARED = [
  'key',
  'source_cidr',
  'dest_cidr',
  'protocol',
  'ports',
  'priority',
  'created_hlc',
  'include_local',
  'include_site',
  'site_length',
] as const;

export const isSameRoute = (a: RoutedRoute, b: RoutedRoute | undefined): boolean =>
  a === b ||
  (COMPARED.every((field) => a[field] === b?.[field]) && a.except_cidrs?.join() === b?.except_cidrs?.join());
