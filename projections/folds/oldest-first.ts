import { compareStamps, type Stamp } from './stamp.ts';

/** Entries in order of creation. A change takes constant time; the lists are made at the next read and never change. */
export class OldestFirst<E, Row> {
  readonly #stampOf: (entry: E) => Stamp;
  readonly #rowOf: (entry: E) => Row;
  #all = new Set<E>();
  #newest: Stamp | undefined;
  /** False after a late arrival, such as another peer's older event. */
  #isSorted = true;
  #entries: readonly E[] | undefined;
  #rows: readonly Row[] | undefined;

  constructor(stampOf: (entry: E) => Stamp, rowOf: (entry: E) => Row) {
    this.#stampOf = stampOf;
    this.#rowOf = rowOf;
  }

  get size(): number {
    return this.#all.size;
  }

  get entries(): readonly E[] {
    if (!this.#isSorted) {
      this.#all = new Set([...this.#all].sort((a, b) => compareStamps(this.#stampOf(a), this.#stampOf(b))));
      this.#isSorted = true;
    }
    this.#entries ??= [...this.#all];
    return this.#entries;
  }

  /** The same array until something changes. */
  get rows(): readonly Row[] {
    this.#rows ??= this.entries.map(this.#rowOf);
    return this.#rows;
  }

  /** The row of an entry changed. */
  touch(): void {
    this.#rows = undefined;
  }

  add(entry: E): void {
    const stamp = this.#stampOf(entry);
    if (this.#newest === undefined || compareStamps(this.#newest, stamp) < 0) this.#newest = stamp;
    else this.#isSorted = false;
    this.#all.add(entry);
    this.#entries = undefined;
    this.touch();
  }

  remove(entry: E): void {
    this.#all.delete(entry);
    this.#entries = undefined;
    this.touch();
  }
}
