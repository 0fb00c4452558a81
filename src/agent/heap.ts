import { setFlagsFromString } from 'node:v8';
import type { NativeAddon } from '../native/addon.ts';

/**
 * How much the heap may grow between two full collections, percent. V8 lets a heap grow up to fourfold, for throughput; an
 * agent with 100,000 routes holds 100 MB, and would take 400 of a host that has other work to do. What it costs is collections
 * while many routes are loaded, mostly on other threads.
 */
const GROWTH_PERCENT = 20;
/** A hub's polls leave garbage for each exit. With 500 exits and 20 %, a full collection would come every three seconds. */
const PER_EXIT = { percent: 0.2, most: 100 };
/** V8 frees dead buffers on another thread, shortly after a collection. */
const SWEEP_MS = 100;

/** Keeps the process near the size of what it holds. V8 reads the flag at each collection. */
export function boundHeapGrowth(exits = 0): void {
  const more = Math.min(PER_EXIT.most, Math.floor(PER_EXIT.percent * exits));
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT + more}`);
}

/**
 * glibc keeps the pages of freed buffers: 45 MB after a few large answers. A full collection frees those buffers, and also
 * the empty object that stands for them here.
 */
export function returnFreedMemory(addon: Pick<NativeAddon, 'trimMemory'>): void {
  collections.register({}, () => {
    addon.trimMemory();
    returnFreedMemory(addon);
  });
}

const collections = new FinalizationRegistry<() => void>((run) => setTimeout(run, SWEEP_MS).unref());
