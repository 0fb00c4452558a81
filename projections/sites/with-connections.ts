/** Joins the stored services and routes with those that follow from the table of sites. The fold and the staged views both read through it. */
import type { RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { memoLast } from '../desired/memo.ts';
import type { ConnectionRecord, Connections, RouteView, ServiceView, Views } from '../views.ts';
import { deriveConnections, NO_CONNECTIONS } from './connections.ts';

interface Parts extends Pick<Views, 'stored' | 'sites' | 'peers'> {
  /** The same as `sites().hasTable`, without the cost of that view. */
  hasTable(): boolean;
  /** The connections of the state that these views continue. */
  readonly previous?: () => Connections;
}

const byAge = (a: ServiceView, b: ServiceView): number =>
  Number(a.created_hlc > b.created_hlc) - Number(a.created_hlc < b.created_hlc);

export function withConnections(parts: Parts): Pick<Views, 'services' | 'routes' | 'connections'> {
  const { stored, hasTable } = parts;
  const madeByOperators = memoLast(
    (all: readonly ServiceView[], records: ReadonlyMap<ServiceId, ConnectionRecord>) =>
      all.filter(({ id }) => !records.has(id)),
  );
  const ownServices = () => madeByOperators(stored.services.list(), stored.records());
  let last: Connections | undefined;
  const derive = memoLast((...[sites, peers, records, services]: Inputs) => {
    last = deriveConnections({ sites, peers, records, services }, last ?? parts.previous?.());
    return last;
  });
  type Inputs = [
    ReturnType<Views['sites']>,
    ReturnType<Views['peers']['list']>,
    ReturnType<typeof stored.records>,
    readonly ServiceView[],
  ];
  const connections = (): Connections =>
    hasTable() ? derive(parts.sites(), parts.peers.list(), stored.records(), ownServices()) : NO_CONNECTIONS;

  const merged = memoLast((own: readonly ServiceView[], { byId }: Connections) =>
    // A staged service has no time yet, and is the youngest.
    [...own.filter((one) => one.created_hlc !== ''), ...Array.from(byId.values(), ({ service }) => service)]
      .sort(byAge)
      .concat(own.filter((one) => one.created_hlc === '')),
  );
  const list = () => (hasTable() ? merged(ownServices(), connections()) : stored.services.list());
  const operatorsService = (id: ServiceId) =>
    hasTable() && stored.records().has(id) ? undefined : stored.services.get(id);
  const connectionOf = (id: ServiceId) => (operatorsService(id) ? undefined : connections().byId.get(id));

  /** By the derived routes of a connection. */
  const lists = new WeakMap<
    readonly RouteView[],
    { added: readonly RouteView[]; all: readonly RouteView[] }
  >();
  /** A derived route takes the place of the stored one with its key. */
  function ofService(id: ServiceId): readonly RouteView[] {
    const [derived, added] = [connectionOf(id)?.routes, stored.routes.ofService(id)];
    if (derived === undefined) return added;
    if (added.length === 0) return derived;
    const known = lists.get(derived);
    if (known?.added === added) return known.all;
    const all = [...derived, ...added.filter(({ key }) => !derived.some((one) => one.key === key))];
    lists.set(derived, { added, all });
    return all;
  }
  const derivedOf = (id: ServiceId): readonly RouteView[] => connectionOf(id)?.routes ?? [];
  const countOf = (id: ServiceId): number =>
    connectionOf(id) ? ofService(id).length : stored.routes.countOf(id);
  function derivedRoute(key: RouteKey): RouteView | undefined {
    const row = hasTable() ? stored.routes.get(key) : undefined;
    return row && operatorsService(row.service_id) ? undefined : connections().routes.get(key);
  }

  return {
    connections,
    services: {
      get: (id) => operatorsService(id) ?? connections().byId.get(id)?.service,
      list,
      get size() {
        return hasTable() ? list().length : stored.services.size;
      },
    },
    routes: {
      get: (key) => derivedRoute(key) ?? stored.routes.get(key),
      byNumber: (id, number) =>
        derivedOf(id).find((one) => one.id === number) ?? stored.routes.byNumber(id, number),
      meaningsOf: (id, number) => [
        ...new Set([
          ...derivedOf(id).flatMap((one) => (one.id === number ? one.key : [])),
          ...stored.routes.meaningsOf(id, number),
        ]),
      ],
      numberOf: (key) => stored.routes.numberOf(key) ?? connections().routes.get(key)?.id,
      ofService,
      eachOf: (id) => (connectionOf(id) ? ofService(id) : stored.routes.eachOf(id)),
      countOf,
      withPrefixes: (id, source, dest) =>
        derivedOf(id).some((one) => one.dest_cidr === dest)
          ? ofService(id).filter((one) => one.source_cidr === source && one.dest_cidr === dest)
          : stored.routes.withPrefixes(id, source, dest),
      nextNumber: (id) => Math.max(stored.routes.nextNumber(id), ...derivedOf(id).map((one) => one.id + 1)),
      get size() {
        return hasTable() ? list().reduce((sum, { id }) => sum + countOf(id), 0) : stored.routes.size;
      },
    },
  };
}
