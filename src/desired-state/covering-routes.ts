/** Finds the routes that cover a network of this host, and takes those networks out of the capture. */

import { isDeepStrictEqual } from 'node:util';
import type { RouteClass, RouteTable, Spared, TableRoute } from '../../projections/desired/contract.ts';
import {
  type Declared,
  type Terms,
  termsOf,
  UNDECLARED,
} from '../../projections/desired/declared-networks.ts';
import { classKey, classOfRoute } from '../../projections/desired/firewall.ts';
import {
  type Covered,
  coverageOf,
  hostCidr,
  type LocalNetwork,
  sparedBy,
  UNCOVERED,
} from '../../projections/desired/local-networks.ts';
import { NarrowedRoutes } from '../../projections/desired/narrowed-routes.ts';
import { addressesOf, pairChangedRoutes, RouteTableEditor } from '../../projections/desired/route-table.ts';
import type { ServiceView } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { Cidr, ServiceId } from '../vocabulary/brand.ts';
import { isNarrowed } from '../vocabulary/net/route-choice.ts';
import type { CoveringRoute } from './contract.ts';

export interface CoverageInputs {
  readonly captured: RouteTable;
  readonly networks: readonly LocalNetwork[];
  readonly services: readonly ServiceView[];
  readonly declared: Declared;
}

function sparedRow(source: string | null, dest: string): Spared {
  const prefixes = { source_cidr: source as Cidr | null, dest_cidr: dest as Cidr };
  return { ...prefixes, addresses: addressesOf(prefixes) };
}

/** A narrowed route has its local networks among its exceptions, but those know no source. */
const sparedRows = (route: TableRoute, covered: Covered): readonly Spared[] => [
  ...(isNarrowed(route) ? [] : sparedBy(route, covered)).map(({ cidr }) =>
    sparedRow(route.source_cidr, cidr),
  ),
  ...covered.ownParts.map(({ cidr, network }) => sparedRow(hostCidr(network.address), cidr)),
];

/** Every route without a destination covers all networks, so there may be as many covering routes as routes. */
export class CoveringRoutes {
  #inputs: CoverageInputs = { captured: [], networks: [], services: [], declared: UNDECLARED };
  #coverage = coverageOf([]);
  #terms: ReadonlyMap<ServiceId, Terms> = new Map();
  readonly #covering = new Map<TableRoute, CoveringRoute>();
  /** By class of the covering routes. */
  readonly #spared = new Map<string, RouteTableEditor<Spared>>();
  /** Two interfaces may have one network, and two narrowed routes one exception. */
  readonly #uses = new Map<string, number>();
  readonly #narrowed = new Map<string, NarrowedRoutes>();
  #classes: readonly RouteClass[] = [];

  list(): readonly CoveringRoute[] {
    return [...this.#covering.values()];
  }

  /** The captured classes, each with the traffic that it spares. Undefined unless these inputs were followed last. */
  classesFor({ captured, networks, services }: CoverageInputs): readonly RouteClass[] | undefined {
    const last = this.#inputs;
    const isSame = captured === last.captured && networks === last.networks && services === last.services;
    return isSame ? this.#classes : undefined;
  }

  /** Reads all routes only if a network or the terms of a service changed. Run one at a time. */
  *follow(next: CoverageInputs): Work {
    const last = this.#inputs;
    const termsChanged = next.services !== last.services && this.#readTerms(next);
    if (next.networks !== last.networks) this.#coverage = coverageOf(next.networks);
    // Narrowed routes share addresses, so one of them may leave one pair and enter another.
    const arrived: TableRoute[] = [];
    yield* forEachOf(pairChangedRoutes(last.captured, next.captured), ([was, is]) => {
      if (was === is) return;
      if (was !== undefined) this.#set(was, UNCOVERED);
      if (is !== undefined) arrived.push(is);
    });
    yield* forEachOf(arrived, (route) => this.#review(route));
    const hasMoved = termsChanged || next.networks !== last.networks;
    if (last.captured.length > 0 && hasMoved)
      yield* forEachOf(pairChangedRoutes([], next.captured), ([, is]) => is && this.#review(is));
    const classes: RouteClass[] = [];
    for (const one of next.captured)
      classes.push(this.#withSpared(one.narrowed ? yield* this.#cut(one, hasMoved) : one));
    for (const key of this.#narrowed.keys())
      if (!next.captured.some((one) => classKey(one) === key)) this.#narrowed.delete(key);
    this.#inputs = next;
    this.#classes = classes;
  }

  #withSpared(one: RouteClass): RouteClass {
    const spared = this.#spared.get(classKey(one))?.table ?? [];
    return spared.length === 0 ? one : { ...one, spared };
  }

  #cut(one: RouteClass, hasMoved: boolean): Work<RouteClass> {
    const narrowed = this.#narrowed.get(classKey(one)) ?? new NarrowedRoutes();
    this.#narrowed.set(classKey(one), narrowed);
    const localsOf = (route: TableRoute) => [
      ...new Set(sparedBy(route, this.#covering.get(route) ?? UNCOVERED).map(({ cidr }) => cidr)),
    ];
    return narrowed.follow(one, localsOf, hasMoved);
  }

  /** True if a known service has other terms now. */
  #readTerms({ services, declared }: CoverageInputs): boolean {
    const before = this.#terms;
    this.#terms = new Map(services.map((service) => [service.id, termsOf(service, declared)]));
    const textOf = ({ exits, on_failure }: Terms) => `${exits} ${on_failure}`;
    return (
      !isDeepStrictEqual(declared, this.#inputs.declared) ||
      [...this.#terms].some(([id, terms]) => textOf(before.get(id) ?? terms) !== textOf(terms))
    );
  }

  #review(route: TableRoute): void {
    const terms = this.#terms.get(route.service_id);
    this.#set(route, terms ? this.#coverage(route, terms) : UNCOVERED);
  }

  #set(route: TableRoute, covered: Covered): void {
    const before = this.#covering.get(route) ?? UNCOVERED;
    if (covered !== UNCOVERED) this.#covering.set(route, { route, ...covered });
    else if (!this.#covering.delete(route)) return;

    const key = classKey(classOfRoute(route));
    const spared = this.#spared.get(key) ?? new RouteTableEditor<Spared>({ textOf: (row) => row.addresses });
    this.#spared.set(key, spared);
    const count = (row: Spared, sign: 1 | -1): void => {
      const name = `${key} ${row.source_cidr} ${row.dest_cidr}`;
      const uses = (this.#uses.get(name) ?? 0) + sign;
      if (uses === 0) this.#uses.delete(name);
      else this.#uses.set(name, uses);
      if (uses === 0) spared.delete(row);
      else if (uses === 1 && sign === 1) spared.add(row);
    };
    for (const row of sparedRows(route, covered)) count(row, 1);
    for (const row of sparedRows(route, before)) count(row, -1);
  }
}
