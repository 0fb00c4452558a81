/** The effect of a plan on traffic. The command line works it out, so it covers peers that have yet to join. */

import { stillProtected, withBlocked } from '../../projections/effect/blocked.ts';
import { effectOf } from '../../projections/effect/effect.ts';
import { type RoutedRoute, type Routing, routingOf } from '../../projections/effect/routing.ts';
import { awaitedNetworks, blockedAfter } from '../../projections/sites/blocked.ts';
import type { SitesView } from '../../projections/views.ts';
import { atOnce } from '../../src/scheduling/slices.ts';
import type { Hlc, PeerId, RouteKey, ServiceId, SiteId } from '../../src/vocabulary/brand.ts';
import { choiceOf } from '../../src/vocabulary/net/route-choice.ts';
import { addedOfRoute } from '../../src/vocabulary/route-settings.ts';
import type { Client } from '../client/client.ts';
import { entriesOf } from '../effect/entries.ts';
import { hasSite } from '../text/route-sides.ts';
import { withAccess, withHubMoved } from './access/effect.ts';
import type { ClusterState, RouteState, ServiceState } from './cluster-state.ts';
import type { ChangeService, Plan } from './plan.ts';
import { matchesIn, viewOf, withSitesRenamed } from './sites/spec.ts';
import type { RouteSpec, ServiceSettings, SiteSpec } from './spec.ts';

type Service = ReturnType<typeof serviceOf>;

const sortable = (number: number): string => String(number).padStart(9, '0');

/** @param age sorts as the route's creation does */
const routeOf = (route: RouteSpec, id: number | null, key: string, age: string): RoutedRoute =>
  ({
    key: key as RouteKey,
    id,
    priority: route.priority,
    source_cidr: route.source_cidr,
    dest_cidr: route.dest_cidr,
    ...(hasSite(route) && { source_site: route.source_site, dest_site: route.dest_site }),
    ...choiceOf(route),
    ...addedOfRoute(({ field }) => route[field] ?? undefined),
    // The matches of a site are plain routes here.
    ...(route.dest_site != null && { include_site: route.include_site ?? false }),
    created_hlc: age as Hlc,
  }) as RoutedRoute;

const serviceOf = (
  id: string,
  settings: ServiceSettings,
  idOf: (name: string) => string,
  routes: readonly RoutedRoute[],
) => ({
  id: id as ServiceId,
  name: settings.name,
  source_peer_id: idOf(settings.source_peer) as PeerId,
  target_peer_id: idOf(settings.target_peer) as PeerId,
  fallback_peer_ids: (settings.fallback_peers ?? []).map(idOf) as PeerId[],
  on_failure: settings.on_failure,
  use_standby: settings.use_standby,
  routes,
});

function routingFrom(
  members: ReadonlyMap<string, string>,
  sites: readonly SiteSpec[],
  services: readonly Service[],
  clientNetworks: ReadonlyMap<string, readonly string[] | undefined>,
  blocked: SitesView['blocked'],
): Routing {
  const siteOf = new Map(sites.flatMap((site) => site.gateways.map((name) => [name, site] as const)));
  const peers = [...members].map(([id, name]) => {
    const site = siteOf.get(name);
    return {
      id: id as PeerId,
      name,
      membership: 'member' as const,
      client_networks: site?.networks ?? clientNetworks.get(id) ?? [],
      ...(site && { site_id: site.name as SiteId }),
    };
  });
  const view = viewOf(sites);
  const byId = new Map(
    services.map(({ id, source_peer_id, routes }) => [
      id,
      matchesIn(view, members.get(source_peer_id) ?? source_peer_id, routes),
    ]),
  );
  const routing = routingOf({
    peers: {
      get: (id) => (members.has(id) ? { name: members.get(id) ?? id, membership: 'member' } : undefined),
      list: () => peers,
    },
    services: { list: () => services },
    routes: { ofService: (id) => byId.get(id) ?? [] },
  });
  return withBlocked(routing, { ...view, blocked }, () => peers);
}

/** The states before and after a plan. A new peer or service has its name for an id. Pure. */
export function routingsOf(
  state: ClusterState,
  { changes, sites, access = [], implied = [] }: Plan,
): readonly [Routing, Routing] {
  const members = new Map(state.members.map(({ id, name }) => [id, name]));
  const later = new Map(members);
  const networks = new Map(state.members.map(({ id, client_networks }) => [id, client_networks]));
  const laterNetworks = new Map(networks);
  for (const change of changes) {
    if (change.kind !== 'peer') continue;
    if (change.action === 'add') laterNetworks.set(change.name, change.peer.client_networks);
    else
      for (const { field, after } of change.fields)
        if (field === 'client_networks') laterNetworks.set(change.member.id, after as readonly string[]);
    if (change.action === 'add') later.set(change.name, change.name);
    else
      later.set(
        change.member.id,
        String(change.fields.find(({ field }) => field === 'name')?.after ?? change.name),
      );
  }
  const idIn = (names: ReadonlyMap<string, string>) => {
    const ids = new Map([...names].map(([id, name]) => [name, id]));
    return (name: string): string => ids.get(name) ?? name;
  };
  const [idBefore, idAfter] = [idIn(members), idIn(later)];
  // Routes of one transaction have one time, and were made in the order of their services.
  const stored = (service: ServiceState, at: number, route: RouteState, spec: RouteSpec = route) =>
    routeOf(
      spec,
      route.id,
      `${service.id}/${route.id}`,
      `${route.created_at} ${sortable(at)} ${sortable(route.id)}`,
    );
  let count = 0;
  const planned = (route: RouteSpec): RoutedRoute =>
    routeOf(
      { ...addedOfRoute((row) => row.default), ...route },
      null,
      `planned ${++count}`,
      `~${sortable(count)}`,
    );

  const before = state.services.map((service, at) => ({
    ...serviceOf(
      service.id,
      service,
      idBefore,
      withSitesRenamed(service.routes, sites?.renamed).map((route) => stored(service, at, route)),
    ),
    source_peer_id: service.source_peer_id as PeerId,
    target_peer_id: service.target_peer_id as PeerId,
  }));
  function changed({ before: service, after, routes }: ChangeService): Service {
    const at = before.findIndex(({ id }) => id === service.id);
    const gone = new Set<number | null>(
      [...routes.removed, ...routes.changed.map((one) => one.before)].map(({ id }) => id),
    );
    return serviceOf(service.id, after, idAfter, [
      ...(before[at]?.routes.filter(({ id }) => !gone.has(id)) ?? []),
      ...routes.changed.map((one) => stored(service, at, one.before, one.after)),
      ...routes.added.map(planned),
    ]);
  }
  const after = new Map<string, Service>(before.map((service) => [service.id, service]));
  // The implied change of a listed connection comes last, because it has the whole difference.
  const services = [...changes, ...implied].flatMap((change) => (change.kind === 'service' ? change : []));
  // In the order of `stepsOf`, which decides between new routes of equal rank.
  for (const change of services)
    if (change.action === 'remove') after.delete(change.service.id);
    else if (change.action === 'change') after.set(change.before.id, changed(change));
  for (const { action, name, ...change } of services)
    if (action === 'add' && 'service' in change)
      after.set(name, serviceOf(name, change.service, idAfter, change.service.routes.map(planned)));
  const present = (state.sites ?? []).map((site) => ({
    ...site,
    name: sites?.renamed.get(site.name) ?? site.name,
  }));
  const former = (state.blocked ?? []).map(({ cidr, site_id }) => ({
    cidr,
    site_id: (present.find(({ id }) => id === site_id)?.name ?? site_id) as SiteId,
  }));
  // The cluster's list leaves out the networks of the sites that wait for a gateway.
  const known = new Set(former.map(({ cidr }) => cidr));
  const awaited = state.blocked ? awaitedNetworks(viewOf(present)) : [];
  const blocked = [...former, ...awaited.filter(({ cidr }) => !known.has(cidr))];
  const blockedLater = state.blocked
    ? blockedAfter({ ...viewOf(present), blocked }, viewOf(sites?.after ?? []))
    : [];
  return [
    withAccess(
      routingFrom(members, present, before, networks, blocked),
      state.access ?? [],
      present,
      idBefore,
    ),
    withAccess(
      routingFrom(later, sites?.after ?? [], [...after.values()], laterNetworks, blockedLater),
      access,
      withHubMoved(present, sites?.after ?? [], state.access ?? []),
      idAfter,
    ),
  ];
}

/** @param client undefined while there is no cluster */
export async function withEffect(client: Client | undefined, state: ClusterState, plan: Plan): Promise<Plan> {
  const [before, planned] = plan.changes.length === 0 ? [[], []] : routingsOf(state, plan);
  const after = stillProtected(before, planned);
  const workOut = (networks: Parameters<typeof effectOf>[2]) => ({
    effect: atOnce(effectOf(before, after, networks)),
  });
  if (client === undefined) return { ...plan, ...workOut(new Map()) };
  const entries = entriesOf(client);
  return { ...plan, effect: await entries.withUsage((await entries.withNetworks(workOut)).effect) };
}
