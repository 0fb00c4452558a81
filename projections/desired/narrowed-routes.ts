/** Keeps the pieces of one class of narrowed routes current. A change cuts only the routes with its prefixes again. */
import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import type { Cell, Piece, RouteClass, SortedClass, TableRoute } from './contract.ts';
import { addToSum } from './firewall-digest.ts';
import { cutRivals } from './pieces.ts';
import { pairChangedRows, RouteTableEditor, rivalsAt } from './route-table.ts';

interface Cut {
  readonly cells: readonly Cell[];
  readonly pieces: readonly Piece[];
  /** Names the local networks that each route spares. */
  readonly locals: readonly string[];
}

const headOf = ({ head }: Cell) => head;

export class NarrowedRoutes {
  readonly #cells = new RouteTableEditor<Cell>({ headOf });
  readonly #pieces = new RouteTableEditor<Piece>({ headOf });
  /** By addresses. */
  readonly #cuts = new Map<string, Cut>();
  #localSum = 0n;
  #blocks: SortedClass['blocks'] = [];

  /**
   * Run one at a time.
   * @param sparedBy the local networks that a route leaves alone
   * @param hasMoved these networks may differ also for the routes that did not change
   */
  *follow(
    one: SortedClass,
    sparedBy: (route: TableRoute) => readonly string[],
    hasMoved: boolean,
  ): Work<RouteClass> {
    const changed = new Set(hasMoved ? this.#cuts.keys() : []);
    yield* forEachOf(pairChangedRows(this.#blocks, one.blocks), ([was, is]) => {
      if (was !== is) changed.add((was ?? is)?.addresses ?? '');
    });
    this.#blocks = one.blocks;
    for (const addresses of changed) {
      const before = this.#cuts.get(addresses);
      if (before !== undefined) yield* this.#count('delete', before);
      this.#cuts.delete(addresses);
      const rivals = rivalsAt(one.blocks, addresses);
      if (rivals.length === 0) continue;
      const cut = {
        ...(yield* cutRivals(one, rivals, (route) => [...(route.except_cidrs ?? []), ...sparedBy(route)])),
        locals: rivals.flatMap((route) => sparedBy(route).map((cidr) => `${route.key} ${cidr}`)),
      };
      this.#cuts.set(addresses, cut);
      yield* this.#count('add', cut);
    }
    const local_sum = this.#localSum === 0n ? {} : { local_sum: this.#localSum.toString(16) };
    return { ...one, cells: this.#cells.table, pieces: this.#pieces.table, ...local_sum };
  }

  *#count(verb: 'add' | 'delete', { cells, pieces, locals }: Cut): Work {
    for (const text of locals) this.#localSum = addToSum(this.#localSum, text, verb === 'add' ? 1 : -1);
    yield* forEachOf(cells, (cell) => this.#cells[verb](cell));
    yield* forEachOf(pieces, (piece) => this.#pieces[verb](piece));
    yield;
  }
}
