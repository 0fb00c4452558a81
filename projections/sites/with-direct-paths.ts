/**
 * Adds a gateway's direct paths to its views, as a connection in each direction. No event creates them, and only the two ends know
 * them. The rules and the engines then treat such a path as they treat a link. Pure.
 */
import type { PeerId, RouteKey, ServiceId, SiteId } from '../../src/vocabulary/brand.ts';
import { memoLast } from '../desired/memo.ts';
import type { Connected, Connections, ServiceView, SitesView, Views } from '../views.ts';
import { connectionName, hashedId, rowsOf } from './connections.ts';
import { areBranches } from './direct.ts';
import { isHub } from './layout.ts';
import { connectionIn, isToInternet, tableOf } from './table.ts';

export interface HeldPath {
  readonly peer: PeerId;
  /** New flows take it. Otherwise it only takes the peer's flows, and keeps its open connections. */
  readonly isChosen: boolean;
}

type Rows = Pick<Connected, 'service' | 'routes'>;

/** Both ends compute it, so it is part of the protocol. */
export const directId = (entry: PeerId, exit: PeerId): ServiceId => hashedId(`direct ${entry} ${exit}`);

function rowsBetween(views: Views, local: PeerId, entry: PeerId, exit: PeerId): readonly Rows[] {
  const sites = views.sites();
  const [from, to] = [entry, exit].map((peer) => tableOf(sites).siteOf(peer)?.id) as [SiteId, SiteId];
  // The standby has a connection to every branch.
  if (sites.layout === undefined || isHub(sites.layout, from)) return [];
  const { hub_id } = sites.layout;
  const all = [...views.connections().byId.values()];
  const toHub = all.find((one) => one.entry === entry && one.to === hub_id && !isToInternet(one))?.service;
  const fromHub = all.find((one) => one.from === hub_id && one.to === to)?.service;
  const counts_for = (entry === local ? toHub : fromHub)?.id;
  if (toHub === undefined || counts_for === undefined) return [];
  const { transport_type, traffic_class } = toHub;
  const { service, routes } = rowsOf(
    directId(entry, exit),
    connectionIn(sites.layout, entry, from, to),
    connectionName(views.peers.get(entry)?.name, sites.nameOf(to)),
    [exit],
    { settings: { transport_type, ...(traffic_class && { traffic_class }) }, version: 0 },
  );
  return [{ service: { ...service, counts_for }, routes }];
}

export function withDirectPaths(views: Views, local: PeerId, held: () => readonly HeldPath[]): Views {
  const derive = memoLast((paths: readonly HeldPath[], _sites: SitesView, _connections: Connections) => {
    const rows = paths
      .filter(({ peer }) => areBranches(views, local, peer))
      .flatMap(({ peer, isChosen }) => [
        ...rowsBetween(views, local, local, peer).map((one) => (isChosen ? one : { ...one, routes: [] })),
        ...rowsBetween(views, local, peer, local),
      ]);
    return {
      byId: new Map(rows.map((one) => [one.service.id, one])),
      byKey: new Map(rows.flatMap(({ routes }) => routes.map((route) => [route.key, route]))),
    };
  });
  const added = () => (held().length === 0 ? undefined : derive(held(), views.sites(), views.connections()));
  const merged = memoLast((own: readonly ServiceView[], rows: ReadonlyMap<ServiceId, Rows>) => [
    ...own,
    ...Array.from(rows.values(), ({ service }) => service),
  ]);
  const routesOf = (id: ServiceId) => added()?.byId.get(id)?.routes;
  function list(): readonly ServiceView[] {
    const rows = added()?.byId;
    return rows ? merged(views.services.list(), rows) : views.services.list();
  }
  const over = <Base extends object>(base: Base, own: Partial<Base>): Base =>
    Object.setPrototypeOf(own, base);
  return over(views, {
    services: over(views.services, {
      list,
      get: (id) => views.services.get(id) ?? added()?.byId.get(id)?.service,
    }),
    routes: over(views.routes, {
      get: (key: RouteKey) => views.routes.get(key) ?? added()?.byKey.get(key),
      ofService: (id) => routesOf(id) ?? views.routes.ofService(id),
      eachOf: (id) => routesOf(id) ?? views.routes.eachOf(id),
      countOf: (id) => routesOf(id)?.length ?? views.routes.countOf(id),
    }),
  });
}
