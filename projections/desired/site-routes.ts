/**
 * The routes from the branches to all sites, at their exit. They differ only in the entry's own networks, so their tables share one
 * list of the sites' networks. A copy for each branch would grow with the square of the sites.
 */
import type { Cidr, PeerId, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { isRankedBySites, tableOf } from '../sites/table.ts';
import type { RouteView, SitesView } from '../views.ts';
import type { RouteTable, SortedClass, TableRoute } from './contract.ts';
import { classKey, compareRouteClasses } from './firewall.ts';
import { compareEqualPrefixes } from './precedence.ts';
import { addressesOf, findRow, RouteTableEditor, rowsOf } from './route-table.ts';

export const leadsToAllSites = (route: RouteView): boolean =>
  route.dest_site_id === ALL_SITES &&
  route.source_site_id == null &&
  route.source_cidr === null &&
  !isNarrowed(route);

/** It belongs to no route. `Sharing.route` has the other fields. */
const rowOf = (dest_cidr: Cidr): TableRoute => ({
  key: '' as RouteKey,
  number: 0,
  service_id: '' as ServiceId,
  source_cidr: null,
  dest_cidr,
  addresses: addressesOf({ source_cidr: null, dest_cidr }),
  priority: 0,
  created_hlc: '',
  include_local: undefined,
});

/** The addresses of the list at which a row of `own` outranks the route. It reads the shorter of the two. */
function outranked(list: SortedClass, own: SortedClass | undefined, route: TableRoute): readonly string[] {
  if (own === undefined) return [];
  const addresses = new Set(
    Array.from(rowsOf((own.size < list.size ? own : list).blocks), (row) => row.addresses),
  );
  return [...addresses].filter((one) => {
    const rival = findRow(own.blocks, one)?.row;
    return rival !== undefined && findRow(list.blocks, one) && compareEqualPrefixes(rival, route) < 0;
  });
}

export class SiteRoutes {
  readonly #list = new RouteTableEditor<TableRoute>({ textOf: ({ addresses }) => addresses });
  readonly #rows = new Map<Cidr, TableRoute>();
  #sites: SitesView | undefined;
  /** By the table that they extend. */
  readonly #extended = new Map<string, { readonly inputs: readonly unknown[]; readonly table: RouteTable }>();

  follow(sites: SitesView): void {
    if (sites === this.#sites) return;
    this.#sites = sites;
    const wanted = new Set(tableOf(sites).networks);
    for (const [cidr, row] of this.#rows) {
      if (wanted.delete(cidr)) continue;
      this.#list.delete(row);
      this.#rows.delete(cidr);
    }
    for (const cidr of wanted) {
      const row = rowOf(cidr);
      this.#rows.set(cidr, row);
      this.#list.add(row);
    }
  }

  /** Drops what is kept for tables that no longer exist. */
  keepOnly(tables: ReadonlyMap<string, unknown>): void {
    for (const id of this.#extended.keys()) if (!tables.has(id)) this.#extended.delete(id);
  }

  /** The table of a service or a source with its routes to all sites. It is the same object until one of them changes. */
  extend(id: string, own: RouteTable, routes: readonly TableRoute[], entry: PeerId): RouteTable {
    if (routes.length === 0 || this.#sites === undefined) return own;
    const list = this.#list.table;
    const networks = tableOf(this.#sites).siteOf(entry)?.networks ?? [];
    const isRanked = isRankedBySites(this.#sites, entry);
    const inputs = [own, list, networks.join(), isRanked, ...routes];
    const last = this.#extended.get(id);
    if (last?.inputs.length === inputs.length && last.inputs.every((one, at) => one === inputs[at]))
      return last.table;
    const local = networks.flatMap((cidr) => this.#rows.get(cidr) ?? []);
    const shared = routes.toSorted(compareEqualPrefixes).flatMap((route) =>
      list.map((plain): SortedClass => {
        const rank = isRanked && { site_length: plain.dest_length ?? 0 };
        const one = { ...plain, ...rank };
        const rivals = own.find((other) => classKey(other) === classKey(one));
        const ofEntry = local.filter((row) => findRow(one.blocks, row.addresses)?.row === row);
        const except = [
          ...new Set([...ofEntry.map((row) => row.addresses), ...outranked(one, rivals, route)]),
        ].sort();
        const sum = [
          one.sum,
          route.key,
          route.service_id,
          route.priority,
          route.created_hlc,
          ...except,
        ].join();
        return {
          ...one,
          size: one.size - except.length,
          sum,
          shared: { route: { ...route, ...rank }, except },
        };
      }),
    );
    // The sort is stable, so a shared class precedes its rivals.
    const table = [...shared, ...own].sort(compareRouteClasses);
    this.#extended.set(id, { inputs, table });
    return table;
  }
}

/** The same routes without a shared list: one class for each pair of prefix lengths. It costs as much as the list is long. */
export function expandShared(table: RouteTable): RouteTable {
  if (!table.some(({ shared }) => shared)) return table;
  const editor = new RouteTableEditor<TableRoute>({ compareRivals: compareEqualPrefixes });
  for (const { blocks, shared } of table)
    for (const row of rowsOf(blocks))
      if (shared === undefined) editor.add(row);
      else if (!shared.except.includes(row.addresses)) editor.add(sharedRoute(shared.route, row));
  return editor.table;
}

/** The match of a route for one row of the list. */
export const sharedRoute = (route: TableRoute, { dest_cidr, addresses }: TableRoute): TableRoute => ({
  ...route,
  dest_cidr,
  addresses,
});
