import type { Work } from '../../src/scheduling/slices.ts';
import { rowDigest } from '../digest.ts';
import type { RouteView } from '../views.ts';
import type { RouteEntry } from './route-entry.ts';

/** Hashed in 0.3 ms. */
const ROWS_A_STEP = 64;

const digestOf = (r: RouteView): bigint =>
  BigInt(`0x${rowDigest([r.key, r.id, r.priority, r.source_cidr, r.dest_cidr, r.created_hlc, r.version])}`);

/** The digests of a service's live plain routes, added modulo 2^256. A change is only noted; `counting` hashes it. */
export class RouteSum {
  readonly #rowOf: (entry: RouteEntry) => RouteView;
  #sum = 0n;
  /** Rows that are still in the sum, and entries that are not in it yet. */
  readonly #outdated: RouteView[] = [];
  #missing: RouteEntry[] = [];

  constructor(rowOf: (entry: RouteEntry) => RouteView) {
    this.#rowOf = rowOf;
  }

  get isCurrent(): boolean {
    return this.#outdated.length + this.#missing.length === 0;
  }

  get hex(): string {
    return BigInt.asUintN(256, this.#sum).toString(16);
  }

  /** Call for a new entry, and before the row of an entry changes. */
  note(entry: RouteEntry): void {
    if (entry.inSum === 'due') return;
    if (entry.inSum === 'yes') this.#outdated.push(this.#rowOf(entry));
    entry.inSum = 'due';
    this.#missing.push(entry);
  }

  /** A noted entry leaves the service. */
  forget(entry: RouteEntry): void {
    this.#missing = this.#missing.filter((other) => other !== entry);
    entry.inSum = 'no';
  }

  /** The routes may change, and another count may run, between two steps. */
  *counting(): Work {
    for (let done = 1; !this.isCurrent; done += 1) {
      const row = this.#outdated.pop();
      if (row !== undefined) this.#sum -= digestOf(row);
      const entry = this.#missing.pop();
      if (entry !== undefined) entry.inSum = entry.deleted === undefined && !entry.isNarrowed ? 'yes' : 'no';
      if (entry?.inSum === 'yes') this.#sum += digestOf(this.#rowOf(entry));
      if (done % ROWS_A_STEP === 0) yield;
    }
  }
}
