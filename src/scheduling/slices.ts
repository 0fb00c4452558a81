/**
 * Long work on the main thread runs in slices. All such work shares one slice per turn of the event loop, so a hundred
 * jobs delay a heartbeat no more than one. The state is global because the event loop is.
 */

/** A request on a new connection needs three turns and should be answered within 50 ms, garbage collection included. */
const SLICE_MS = 5;
/**
 * On a busy thread a slice grows to this part of the turn's other work. With turns of 200 ms, as when hundreds of branches dial a
 * starting hub, its rules would otherwise take minutes, and the branches would go on dialing.
 */
const BUSY = { share: 1 / 2, mostMs: 100 };

/** A computation that yields wherever it may be interrupted, at least once a millisecond. */
export type Work<Result = void> = Generator<void, Result, void>;

const waiting: (() => void)[] = [];
let sliceEnd: number | undefined;

/** The wait for a core is no work of this thread. */
function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

function currentSliceEnd(ms = SLICE_MS): number {
  if (sliceEnd !== undefined) return sliceEnd;
  const begun = cpuMs();
  setImmediate(() => {
    sliceEnd = undefined;
    if (waiting.length === 0) return;
    currentSliceEnd(Math.min(Math.max(SLICE_MS, BUSY.share * (cpuMs() - begun - ms)), BUSY.mostMs));
    waiting.shift()?.();
  });
  sliceEnd = performance.now() + ms;
  return sliceEnd;
}

/** Resolves in a later turn, after the jobs that waited before. */
export function nextSlice(): Promise<void> {
  currentSliceEnd();
  return new Promise((resolve) => waiting.push(resolve));
}

/** Starts in this tick. The views may change at any `yield`. An abort is thrown into the work. */
export async function inSlices<Result>(work: Work<Result>, signal?: AbortSignal): Promise<Result> {
  for (;;) {
    const end = currentSliceEnd();
    const step = signal?.aborted ? work.throw(signal.reason) : work.next();
    if (step.done) return step.value;
    if (performance.now() >= end) await nextSlice();
  }
}

/** A sorted copy; stable. */
export function* sorting<Item>(items: readonly Item[], compare: (a: Item, b: Item) => number): Work<Item[]> {
  yield;
  if (items.length <= 1_024) return items.toSorted(compare);
  const left = yield* sorting(items.slice(0, items.length >> 1), compare);
  const right = yield* sorting(items.slice(left.length), compare);
  const merged: Item[] = [];
  let [l, r] = [0, 0];
  while (l < left.length && r < right.length) {
    const next = compare(left[l] as Item, right[r] as Item) <= 0 ? left[l++] : right[r++];
    if (merged.push(next as Item) % 4_096 === 0) yield;
  }
  return merged.concat(left.slice(l), right.slice(r));
}

/** Runs the work without interruption: for small inputs, the CLI and the simulator. */
export function atOnce<Result>(work: Work<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}

/** A short computation as work that never yields. */
export function* calling<Result>(compute: () => Result): Work<Result> {
  yield* [];
  return compute();
}

/** True after every 16th item of a loop, so that a short loop never waits for a slice. */
export const isPause = (index: number): boolean => index % 16 === 15;

/** `items.map(convert)` as work. */
export function* mapping<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item, index: number) => Result,
): Work<Result[]> {
  const results: Result[] = [];
  for (const item of items) {
    if (isPause(results.length)) yield;
    results.push(convert(item, results.length));
  }
  return results;
}

/** Visits items that cost a few microseconds each. A short list takes one step. */
export function* forEachOf<Item>(items: Iterable<Item>, visit: (item: Item, index: number) => void): Work {
  let count = 0;
  for (const item of items) {
    visit(item, count);
    count += 1;
    if (count % 128 === 0) yield;
  }
}

/** The `yield` of an async function: waits for the next slice if this one is used up. */
export const pauseIfDue = (): Promise<void> | undefined =>
  performance.now() >= currentSliceEnd() ? nextSlice() : undefined;
