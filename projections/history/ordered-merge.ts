import type { Work } from '../../src/scheduling/slices.ts';

/** Merges lists of pages that are in order of position. A page may be empty. `add` takes another list while the merge runs. */
export function createMerge<Step extends { readonly position: number }>() {
  const sources = new Set<{ readonly pages: Iterator<readonly Step[]>; page: readonly Step[]; at: number }>();
  function* earliest() {
    let first: { step: Step; source: { at: number } } | undefined;
    for (const source of sources) {
      while (source.at === source.page.length && sources.has(source)) {
        const { done, value } = source.pages.next();
        if (done) sources.delete(source);
        else Object.assign(source, { page: value, at: 0 });
        yield;
      }
      const step = source.page[source.at];
      if (step && (first === undefined || step.position < first.step.position)) first = { step, source };
    }
    return first;
  }
  return {
    add: (pages: Iterable<readonly Step[]>) =>
      void sources.add({ pages: pages[Symbol.iterator](), page: [], at: 0 }),
    *peek(): Work<Step | undefined> {
      return (yield* earliest())?.step;
    },
    *next(): Work<Step | undefined> {
      const first = yield* earliest();
      if (first) first.source.at += 1;
      return first?.step;
    },
  };
}
