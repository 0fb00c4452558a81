/** Finds the spans near a time without comparing all of them, so that merging a year costs no more per outage than merging a day. */
import { endOf, type Span, startOf } from './spans.ts';

/** The cells of the finest grid. Each further grid has cells of 16 times the length. */
const CELL_MS = 60_000;
const GROWTH = 16;
/** Stands for an open end: a clock reading has 48 bits of milliseconds. */
const MAX_MS = 2 ** 48;

export interface SpanIndex<Item> {
  /** Add an item again after its span has grown. It keeps its place in the order. */
  add(item: Item): void;
  /** Every item at a `distance` of at most `slackMs`, and possibly some more, in the order in which they were added. */
  near(span: Span, slackMs?: number): Item[];
}

function edgesOf(span: Span): readonly [number, number] {
  const [start, end] = [Math.max(0, startOf(span) || 0), Math.min(MAX_MS, endOf(span) || 0)];
  return start <= end ? [start, end] : [end, start];
}

export function indexSpans<Item>(items: Iterable<Item>, spanOf: (item: Item) => Span): SpanIndex<Item> {
  interface Entry {
    readonly item: Item;
    readonly order: number;
    start: number;
    end: number;
    /** The last search that has found it. */
    search: number;
  }
  const entries = new Map<Item, Entry>();
  /** By the length of its cells. An item is in the finest grid in which it touches at most two cells. */
  const grids = new Map<number, Map<number, Entry[]>>();
  let searches = 0;

  function add(item: Item): void {
    const [start, end] = edgesOf(spanOf(item));
    const known = entries.get(item);
    if (known?.start === start && known.end === end) return;
    const entry = Object.assign(known ?? { item, order: entries.size, search: 0 }, { start, end });
    entries.set(item, entry);
    let size = CELL_MS;
    while (size < end - start) size *= GROWTH;
    const grid = grids.get(size) ?? new Map<number, Entry[]>();
    grids.set(size, grid);
    for (let cell = Math.floor(start / size); cell <= end / size; cell += 1)
      if (grid.get(cell)?.push(entry) === undefined) grid.set(cell, [entry]);
  }

  function near(span: Span, slackMs = 0): Item[] {
    const [start, end] = edgesOf(span);
    const [low, high] = [start - slackMs, end + slackMs];
    const found: Entry[] = [];
    searches += 1;
    function take(cell: readonly Entry[] = []): void {
      for (const entry of cell)
        if (entry.search !== searches && entry.start <= high && entry.end >= low) {
          entry.search = searches;
          found.push(entry);
        }
    }
    for (const [size, grid] of grids)
      if ((high - low) / size > grid.size) for (const cell of grid.values()) take(cell);
      else for (let cell = Math.floor(low / size); cell <= high / size; cell += 1) take(grid.get(cell));
    return found.sort((a, b) => a.order - b.order).map(({ item }) => item);
  }

  for (const item of items) add(item);
  return { add, near };
}

/** The same for items that are spans. */
export const spanIndex = <Item extends Span>(items: Iterable<Item>): SpanIndex<Item> =>
  indexSpans(items, (item) => item);
