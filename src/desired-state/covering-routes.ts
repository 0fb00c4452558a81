/** Finds the routes that cover a network of this host, and takes those networks out of the capture. */

import type { Cidr, ServiceId } from '../../events/brand.ts';
import { isNarrowed } from '../../events/net/route-choice.ts';
import { forEachOf, type Work } from '../../events/slices.ts';
import type { RouteClass, RouteTable, Spared, TableRoute } from '../../projections/desired/contract.ts';
import { classKey, classOfRoute } from '../../projections/desired/firewall.ts';
import { coverageOf, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { NarrowedRoutes } from '../../projections/desired/narrowed-routes.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { addressesOf, pairChangedRoutes, RouteTableEditor } from '../../projections/desired/route-table.ts';
import type { ServiceView } from '../../projections/views.ts';
import type { CoveringRoute } from './contract.ts';

export interface CoverageInputs {
  readonly captured: RouteTable;
  readonly networks: readonly LocalNetwork[];
  readonly services: readonly ServiceView[];
}

const cidrsOf = (networks: readonly LocalNetwork[] = []) => new Set(networks.map(({ cidr }) => cidr as Cidr));

/** Every route without a destination covers all networks, so there may be as many covering routes as routes. */
export class CoveringRoutes {
  #inputs: CoverageInputs = { captured: [], networks: [], services: [] };
  #coverage = coverageOf([]);
  #exits: ReadonlyMap<ServiceId, readonly string[]> = new Map();
  readonly #covering = new Map<TableRoute, CoveringRoute>();
  /** By class of the covering routes. */
  readonly #spared = new Map<string, RouteTableEditor<Spared>>();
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

  /** Reads all routes only if a network or the exits of a service changed. Run one at a time. */
  *follow(next: CoverageInputs): Work {
    const last = this.#inputs;
    const exitsChanged = next.services !== last.services && this.#readExits(next.services);
    if (next.networks !== last.networks) this.#coverage = coverageOf(next.networks);
    // Narrowed routes share addresses, so one of them may leave one pair and enter another.
    const arrived: TableRoute[] = [];
    yield* forEachOf(pairChangedRoutes(last.captured, next.captured), ([was, is]) => {
      if (was === is) return;
      if (was !== undefined) this.#set(was, []);
      if (is !== undefined) arrived.push(is);
    });
    yield* forEachOf(arrived, (route) => this.#review(route));
    const hasMoved = exitsChanged || next.networks !== last.networks;
    if (last.captured.length > 0 && hasMoved)
      yield* forEachOf(pairChangedRoutes([], next.captured), ([, is]) => is && this.#review(is));
    const classes: RouteClass[] = [];
    for (const one of next.captured)
      classes.push(one.narrowed ? yield* this.#cut(one, hasMoved) : this.#withSpared(one));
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
    const sparedBy = (route: TableRoute) =>
      route.include_local === false ? [...cidrsOf(this.#covering.get(route)?.networks)] : [];
    return narrowed.follow(one, sparedBy, hasMoved);
  }

  /** True if a known service has other exits now. */
  #readExits(services: readonly ServiceView[]): boolean {
    const before = this.#exits;
    this.#exits = new Map(services.map((service) => [service.id, namedExits(service)]));
    return [...this.#exits].some(([id, exits]) => (before.get(id) ?? exits).join() !== exits.join());
  }

  #review(route: TableRoute): void {
    this.#set(route, this.#coverage(route, this.#exits.get(route.service_id) ?? []));
  }

  #set(route: TableRoute, networks: readonly LocalNetwork[]): void {
    const before = this.#covering.get(route)?.networks;
    if (networks.length > 0) this.#covering.set(route, { route, networks });
    else if (!this.#covering.delete(route)) return;
    if (route.include_local !== false || isNarrowed(route)) return;

    const key = classKey(classOfRoute(route));
    const spared = this.#spared.get(key) ?? new RouteTableEditor<Spared>({ textOf: (row) => row.addresses });
    this.#spared.set(key, spared);
    const { source_cidr } = route;
    const rowOf = (dest_cidr: Cidr) => ({
      source_cidr,
      dest_cidr,
      addresses: addressesOf({ source_cidr, dest_cidr }),
    });
    const gone = cidrsOf(before);
    for (const cidr of cidrsOf(networks)) if (!gone.delete(cidr)) spared.add(rowOf(cidr));
    for (const cidr of gone) spared.delete(rowOf(cidr));
  }
}
