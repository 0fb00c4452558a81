/** One deadline for each key, in a binary heap. A hub with 500 peers then finds the few that are due without a look at the others. */
interface Entry<Key> {
  readonly key: Key;
  at: number;
  /** In the heap. */
  index: number;
}

export class Deadlines<Key> {
  readonly #heap: Entry<Key>[] = [];
  readonly #entries = new Map<Key, Entry<Key>>();

  /** Infinity without any. */
  get next(): number {
    return this.#heap[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  /** Gives the key this deadline, unless it has an earlier one. */
  add(key: Key, at: number): void {
    const entry = this.#entries.getOrInsert(key, { key, at, index: this.#heap.length });
    entry.at = Math.min(entry.at, at);
    this.#rise(entry);
  }

  /** Removes the keys that are due, and answers them in the order of their deadlines. */
  take(now: number): Key[] {
    const due: Key[] = [];
    for (let first = this.#heap[0]; first !== undefined && first.at <= now; first = this.#heap[0]) {
      due.push(first.key);
      this.#entries.delete(first.key);
      const last = this.#heap.pop();
      if (last !== undefined && last !== first) this.#sink(last);
    }
    return due;
  }

  #place(entry: Entry<Key>, index: number): void {
    this.#heap[index] = entry;
    entry.index = index;
  }

  #rise(entry: Entry<Key>): void {
    let { index } = entry;
    for (;;) {
      const above = (index - 1) >> 1;
      const parent = index > 0 ? this.#heap[above] : undefined;
      if (parent === undefined || parent.at <= entry.at) break;
      this.#place(parent, index);
      index = above;
    }
    this.#place(entry, index);
  }

  /** From the top. */
  #sink(entry: Entry<Key>): void {
    let index = 0;
    for (;;) {
      const [left, right] = [this.#heap[2 * index + 1], this.#heap[2 * index + 2]];
      const child = left !== undefined && right !== undefined && right.at < left.at ? right : left;
      if (child === undefined || entry.at <= child.at) break;
      const below = child.index;
      this.#place(child, index);
      index = below;
    }
    this.#place(entry, index);
  }
}
