/** The kernel's sets of routes, as views of the desired classes: they hold no copy of any route. */

import type {
  Cell,
  DesiredFirewall,
  Piece,
  RouteClass,
  SortedClass,
  Spared,
  TableRoute,
} from '../../../projections/desired/contract.ts';
import { findRow, pairChangedRows, pairRows, rowsOf } from '../../../projections/desired/route-table.ts';
import type { NftElement, NftExpectedSet } from '../../kernel/contract.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { cellsName, className, keyTypesOf, mapName, sparedName } from './select.ts';

/** The value that the routes of each service have in the maps, in hex. */
export type MapValues = ReadonlyMap<ServiceId, string>;

export interface RouteElement extends NftElement {
  /** Absent in a set of spared traffic. */
  readonly route?: TableRoute;
}

type Row = TableRoute | Spared | Piece | Cell;

/** A map of routes or of their pieces, or a set of the traffic that a class spares or excepts. */
export interface RouteMap extends NftExpectedSet {
  readonly blocks: SortedClass<Row>['blocks'];
  readonly values: MapValues;
  readonly comments: MapValues;
}

/** By name. */
export type RouteMaps = ReadonlyMap<string, RouteMap>;

/** In place of values, it makes sets. */
export const NO_VALUES: MapValues = new Map();

/** Nobody reads a longer map, and its names would only slow its commit. */
const MAX_COMMENTED = 1_000;

/** The name of each service, in printable ASCII. */
export const commentsOf = (services: DesiredFirewall['services']): MapValues =>
  new Map(
    services.flatMap(({ service_id, name }) =>
      name ? [[service_id, name.replaceAll(/[^ !#-~]/g, '?').slice(0, 127)]] : [],
    ),
  );

function elementOf(row: Row, { values, comments }: Pick<RouteMap, 'values' | 'comments'>): RouteElement {
  const route = 'service_id' in row ? row : 'route' in row ? row.route : undefined;
  if (route === undefined) return { key: row.addresses };
  if (values === NO_VALUES) return { key: row.addresses, route };
  const [data = '', comment] = [values.get(route.service_id), comments.get(route.service_id)];
  return comment === undefined
    ? { key: row.addresses, data, route }
    : { key: row.addresses, data, comment, route };
}

function mapOf(name: string, one: SortedClass<Row>, values: MapValues, comments: MapValues): RouteMap {
  const { blocks, size } = one;
  const written = { values, comments };
  const starts = [0];
  for (const block of blocks) starts.push((starts.at(-1) ?? 0) + block.length);
  return {
    name,
    keyTypes: keyTypesOf(one),
    ...(values === NO_VALUES ? {} : { dataType: 'mark' }),
    blocks,
    ...written,
    elements: {
      size,
      find(key) {
        const found = findRow(blocks, key);
        return (
          found && { element: elementOf(found.row, written), index: (starts[found.block] ?? 0) + found.at }
        );
      },
      *values() {
        for (const row of rowsOf(blocks)) yield elementOf(row, written);
      },
    },
  };
}

/** A map that did not change stays the object that it is in `before`. */
export function routeMaps(
  classes: readonly RouteClass[],
  values: MapValues,
  before?: RouteMaps,
  names = NO_VALUES,
): RouteMaps {
  const maps = new Map<string, RouteMap>();
  const put = (name: string, one: SortedClass<Row>, its: MapValues): void => {
    const known = before?.get(name);
    const comments = one.size > MAX_COMMENTED ? NO_VALUES : names;
    const isSame = known?.blocks === one.blocks && known.values === its && known.comments === comments;
    maps.set(name, isSame ? known : mapOf(name, one, its, comments));
  };
  for (const one of classes) {
    if (!one.narrowed && !one.pieces) put(className(one), one, values);
    for (const head of one.pieces ?? []) put(mapName({ of: one, head }), head, values);
    for (const cells of one.cells ?? []) put(cellsName(one, cells), cells, NO_VALUES);
    for (const spared of one.spared ?? []) put(sparedName(one, spared), spared, NO_VALUES);
  }
  return maps;
}

/** Whether every service of both has the same value in both. */
export function agree(before: MapValues, after: MapValues): boolean {
  if (before !== after)
    for (const [id, value] of before) if ((after.get(id) ?? value) !== value) return false;
  return true;
}

/** The elements that may differ between two versions of a map, paired by key. */
export function* pairElements(before: RouteMap, after: RouteMap) {
  const isSameValues =
    agree(before.values, after.values) &&
    agree(before.comments, after.comments) &&
    (before.comments === NO_VALUES) === (after.comments === NO_VALUES);
  for (const [was, is] of (isSameValues ? pairChangedRows : pairRows)(before.blocks, after.blocks))
    if (was !== is || !isSameValues)
      yield [was && elementOf(was, before), is && elementOf(is, after)] as const;
}
