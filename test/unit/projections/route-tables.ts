/** Route tables for tests that have no log. */

import type { ClassRoute, RouteTable, TableRoute } from '../../../projections/desired/contract.ts';
import { addressesOf, RouteTableEditor } from '../../../projections/desired/route-table.ts';
import type { Cidr, RouteKey, ServiceId } from '../../../src/vocabulary/brand.ts';

export function tableOf(routes: readonly ClassRoute[]): RouteTable {
  const editor = new RouteTableEditor<TableRoute>();
  for (const route of routes)
    editor.add({
      ...route,
      addresses: addressesOf(route),
      priority: 0,
      created_hlc: '',
      include_local: true,
    });
  return editor.table;
}

/** Each route is a destination, or a source and a destination. */
export const routesOf = (
  service: string,
  routes: readonly (string | readonly [string, string])[],
): RouteTable =>
  tableOf(
    routes.map((route, index) => ({
      key: `rte_${index}` as RouteKey,
      number: index + 1,
      service_id: service as ServiceId,
      source_cidr: typeof route === 'string' ? null : (route[0] as Cidr),
      dest_cidr: (typeof route === 'string' ? route : route[1]) as Cidr,
    })),
  );
