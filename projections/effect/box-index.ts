import { forEachOf, sorting, type Work } from '../../src/scheduling/slices.ts';
import type { Bits } from '../../src/vocabulary/net/cidr.ts';
import { type Box, overlap } from './box.ts';

/** Sorting costs about as much as this many scans. */
const MAX_SCANS = 16;
const MIN_SORTED = 32;

type Span = readonly [start: number, end: number];

interface Order<Item> {
  readonly side: 'source' | 'dest';
  readonly items: readonly Item[];
  readonly lengths: ReadonlySet<number>;
}

function firstFrom({ side, items }: Order<Box>, bits: Bits): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((items[middle] as Box)[side] < bits) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The places of the networks around a box's network, and of those inside it. `/` sorts before the bits, and `2` after them. */
function spansOf(order: Order<Box>, box: Box): readonly Span[] {
  const bits = box[order.side];
  const spans: Span[] = [[firstFrom(order, bits), firstFrom(order, `${bits}2`)]];
  for (const length of order.lengths) {
    if (length >= bits.length) continue;
    const wider = bits.slice(0, length);
    const start = firstFrom(order, wider);
    if (order.items[start]?.[order.side] === wider) spans.push([start, firstFrom(order, `${wider}/`)]);
  }
  return spans;
}

const sizeOf = (spans: readonly Span[]): number => spans.reduce((sum, [start, end]) => sum + end - start, 0);

function* orderOf<Item extends Box>(all: readonly Item[], side: Order<Item>['side']): Work<Order<Item>> {
  const items = yield* sorting(all, (a, b) => (a[side] < b[side] ? -1 : Number(a[side] > b[side])));
  const lengths = new Set<number>();
  yield* forEachOf(items, (item) => lengths.add(item[side].length));
  return { side, items, lengths };
}

/** Finds the boxes that overlap another. The first searches scan, so that a small change sorts nothing. */
export class BoxIndex<Item extends Box> {
  readonly items: readonly Item[];
  #scans = 0;
  /** The boxes for any source by destination, and the others both ways. */
  #groups: readonly (readonly Order<Item>[])[] | undefined;

  constructor(items: readonly Item[]) {
    this.items = items;
  }

  *overlapping(box: Box): Work<Item[]> {
    if (this.items.length < MIN_SORTED) return this.items.filter((item) => overlap(item, box));
    if (this.#scans++ === MAX_SCANS) yield* this.#sort();
    const candidates = this.#groups?.flatMap((orders) => {
      const searches = orders.map((order) => ({ order, spans: spansOf(order, box) }));
      const best = searches.reduce((a, b) => (sizeOf(a.spans) <= sizeOf(b.spans) ? a : b));
      return best.spans.map((span) => best.order.items.slice(...span));
    });
    const found: Item[] = [];
    for (const items of candidates ?? [this.items])
      yield* forEachOf(items, (item) => overlap(item, box) && found.push(item));
    return found;
  }

  *#sort(): Work {
    const wide = this.items.filter(({ source }) => source.length === 1);
    const others = this.items.filter(({ source }) => source.length > 1);
    this.#groups = [
      [yield* orderOf(wide, 'dest')],
      [yield* orderOf(others, 'dest'), yield* orderOf(others, 'source')],
    ];
  }
}
