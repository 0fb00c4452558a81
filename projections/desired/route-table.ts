/**
 * Routes by class, sorted by address, in blocks. A table is immutable, and its next version shares every block that did not
 * change. So a consumer finds the changes by comparing two versions, and may read one version over many turns.
 */
import { addressHex } from '../../src/vocabulary/net/cidr.ts';
import type { Addressed, Prefixes, RouteTable, SortedClass, StepHead } from './contract.ts';
import { classKey, classOfRoute, compareRouteClasses } from './firewall.ts';
import { addToSum } from './firewall-digest.ts';

/** A change copies one block and the list of blocks. Both are this long at 65,536 routes. */
const BLOCK_SIZE = 256;

type Blocks<Row> = SortedClass<Row>['blocks'];
type Classes<Row> = readonly Omit<SortedClass<Row>, 'sum'>[];

/** `join` makes a flat string, which is smaller and compares faster than a concatenation. */
export const addressesOf = ({ source_cidr: source, dest_cidr: dest }: Prefixes): string =>
  [source && addressHex(source), dest && addressHex(dest)].join('');

function firstNotBefore<T>(sorted: readonly T[], isBefore: (item: T) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The place of the first row that fails the test, or the end of the last block. */
function locate<Row>(blocks: Blocks<Row>, isBefore: (row: Row) => boolean): { block: number; at: number } {
  const found = firstNotBefore(blocks, (rows) => isBefore(rows[rows.length - 1] as Row));
  const block = Math.max(0, Math.min(found, blocks.length - 1));
  return { block, at: firstNotBefore(blocks[block] ?? [], isBefore) };
}

/** The first row with these addresses, and its place. */
export function findRow<Row extends Addressed>(blocks: Blocks<Row>, addresses: string) {
  const { block, at } = locate(blocks, (row) => row.addresses < addresses);
  const row = blocks[block]?.[at];
  return row?.addresses === addresses ? { row, block, at } : undefined;
}

/** All rows with these addresses. */
export function rivalsAt<Row extends Addressed>(blocks: Blocks<Row>, addresses: string): readonly Row[] {
  const rivals: Row[] = [];
  let { block, at } = locate(blocks, (row) => row.addresses < addresses);
  for (let row = blocks[block]?.[at]; row?.addresses === addresses; row = blocks[block]?.[at]) {
    rivals.push(row);
    at += 1;
    if (at === blocks[block]?.length) [block, at] = [block + 1, 0];
  }
  return rivals;
}

export function* rowsOf<Row>(blocks: Blocks<Row>): Generator<Row, undefined> {
  for (const block of blocks) yield* block;
}

/** Pairs the rows of two versions of a class by address. A row without a partner is paired with undefined. */
export function* pairRows<Row extends Addressed>(
  before: Blocks<Row>,
  after: Blocks<Row>,
): Generator<readonly [was: Row | undefined, is: Row | undefined]> {
  const [olds, news] = [rowsOf(before), rowsOf(after)];
  let [was, is] = [olds.next().value, news.next().value];
  while (was !== undefined || is !== undefined) {
    const takesOld = was !== undefined && (is === undefined || was.addresses <= is.addresses);
    const takesNew = is !== undefined && (was === undefined || is.addresses <= was.addresses);
    yield [takesOld ? was : undefined, takesNew ? is : undefined];
    if (takesOld) was = olds.next().value;
    if (takesNew) is = news.next().value;
  }
}

/** Two lists without their common start and end. */
function trim<Item>(a: readonly Item[] = [], b: readonly Item[] = []): readonly [Item[], Item[]] {
  const most = Math.min(a.length, b.length);
  let start = 0;
  let end = 0;
  while (start < most && a[start] === b[start]) start += 1;
  while (start + end < most && a[a.length - 1 - end] === b[b.length - 1 - end]) end += 1;
  return [a.slice(start, a.length - end), b.slice(start, b.length - end)];
}

/** Like `pairRows`, but skips the blocks that both versions share. */
export function pairChangedRows<Row extends Addressed>(before: Blocks<Row>, after: Blocks<Row>) {
  const [olds, news] = trim(before, after);
  if (olds.length <= 1 && news.length <= 1) {
    const [was, is] = trim(olds[0], news[0]);
    return pairRows([was], [is]);
  }
  const gone = new Set(olds);
  const come = news.filter((block) => !gone.delete(block));
  return pairRows([...gone], come);
}

/** `pairChangedRows` over all classes of two versions of a table. */
export function* pairChangedRoutes<Row extends Addressed>(before: Classes<Row>, after: Classes<Row>) {
  if (before === after) return;
  const gone = new Map(before.map((one) => [classKey(one), one.blocks]));
  for (const one of after) {
    yield* pairChangedRows(gone.get(classKey(one)) ?? [], one.blocks);
    gone.delete(classKey(one));
  }
  for (const blocks of gone.values()) yield* pairRows(blocks, []);
}

export const sizeOf = (table: Classes<unknown>): number => table.reduce((sum, one) => sum + one.size, 0);

interface OpenClass<Row> {
  readonly head: StepHead;
  readonly blocks: Row[][];
  size: number;
  sum: bigint;
  /** Its last version, until it changes. */
  shown: SortedClass<Row> | undefined;
}

export interface RouteTableOptions<Row> {
  /** The class of a row that has no prefixes. */
  readonly headOf?: (row: Row) => StepHead;
  /** A total order of the rows that have equal addresses, if there may be such rows. */
  readonly compareRivals?: (a: Row, b: Row) => number;
  /** The text of a row in the sum of its class. Without it the sums stay 0. */
  readonly textOf?: (row: Row) => string;
}

/** Makes the versions of one table. */
export class RouteTableEditor<Row extends Addressed> {
  readonly #options: RouteTableOptions<Row>;
  readonly #classes = new Map<string, OpenClass<Row>>();
  /** Blocks that no version has yet, and that may therefore change in place. */
  readonly #unshared = new Set<readonly Row[]>();
  #table: RouteTable<Row> | undefined;

  constructor(options: RouteTableOptions<Row> = {}) {
    this.#options = options;
  }

  /** The present version: the same object until the next change. */
  get table(): RouteTable<Row> {
    if (this.#table !== undefined) return this.#table;
    this.#unshared.clear();
    this.#table = Array.from(this.#classes.values(), (one) => {
      one.shown ??= { ...one.head, blocks: [...one.blocks], size: one.size, sum: one.sum.toString(16) };
      return one.shown;
    }).sort(compareRouteClasses);
    return this.#table;
  }

  /** The first row with the prefixes of this one. */
  firstLike(row: Row): Row | undefined {
    return findRow(this.#classes.get(classKey(this.#headOf(row)))?.blocks ?? [], row.addresses)?.row;
  }

  add(row: Row): void {
    const { blocks, block, rows, at } = this.#edit(row, 1);
    rows.splice(at, 0, row);
    if (rows.length > BLOCK_SIZE) blocks.splice(block + 1, 0, rows.splice(BLOCK_SIZE / 2));
  }

  /** The row must be in the table. */
  delete(row: Row): void {
    const { blocks, block, rows, at } = this.#edit(row, -1);
    rows.splice(at, 1);
    const previous = blocks[block - 1];
    if (rows.length === 0) blocks.splice(block, 1);
    else if (previous !== undefined && previous.length + rows.length < BLOCK_SIZE / 2)
      blocks.splice(block - 1, 2, previous.concat(rows));
  }

  #headOf(row: Row): StepHead {
    return this.#options.headOf?.(row) ?? classOfRoute(row as Row & Prefixes);
  }

  /** Counts a row in or out, and returns its place in a block that may be written. */
  #edit(row: Row, sign: 1 | -1) {
    const { compareRivals, textOf } = this.#options;
    const head = this.#headOf(row);
    const key = classKey(head);
    const one = this.#classes.get(key) ?? { head, blocks: [], size: 0, sum: 0n, shown: undefined };
    one.size += sign;
    if (textOf !== undefined) one.sum = addToSum(one.sum, textOf(row), sign);
    one.shown = undefined;
    this.#table = undefined;
    if (one.size === 0) this.#classes.delete(key);
    else this.#classes.set(key, one);

    const { blocks } = one;
    const { block, at } = locate(blocks, (other) =>
      other.addresses === row.addresses
        ? (compareRivals?.(other, row) ?? 0) < 0
        : other.addresses < row.addresses,
    );
    const held = blocks[block] ?? [];
    const rows = this.#unshared.has(held) ? held : [...held];
    this.#unshared.add(rows);
    blocks[block] = rows;
    return { blocks, block, rows, at };
  }
}
