/** The witnesses' signatures in an export, and their comparison with the exporter's two chains. */

import { lastLocal } from '../../events/log/local-chain.ts';
import { witnessOf } from '../../events/proof/checkpoint.ts';
import type { TreeHead } from '../../events/proof/consistency.ts';
import {
  cosignedKey,
  MAX_CHECKPOINT_SKEW_MS,
  readLocalCheckpoint,
  type SignedCheckpoint,
} from '../../events/proof/local-checkpoint.ts';
import { EMPTY_FRONTIER, extend, rootOf } from '../../events/proof/merkle.ts';
import { keyOf, verifyCosignature } from '../../events/proof/signed-note.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Stream } from '../vocabulary/stream.ts';
import { timeOf } from '../vocabulary/time/hlc.ts';
import { isPosition } from '../vocabulary/time/moment.ts';
import type { AuditSource } from './contract.ts';
import type { AuditFilter, EventBody, HeaderLine, LeftOutLine } from './format.ts';
import { boundMs } from './selection.ts';

export const cosignedIn = (log: AuditSource): readonly string[] =>
  log
    .chains()
    .flatMap(({ origin, stream }) => (stream === 'config' && log.meta?.get(cosignedKey(origin))) || []);

/** The period in which every local event must be shown. Undefined for a filter that the hashed content cannot confirm. */
function periodOf({ since, until, types, actor }: AuditFilter) {
  if (types !== null || actor !== null || [since, until].some((bound) => bound !== null && isPosition(bound)))
    return undefined;
  return { first: boundMs(since) ?? 0, last: boundMs(until) ?? Number.POSITIVE_INFINITY };
}

/** Selects the local events of the period by number, with one more on each side. Those two prove that no hash hides one. */
export function shownRange(log: AuditSource, filter: AuditFilter): ((seq: number) => boolean) | undefined {
  const period = periodOf(filter);
  if (period === undefined) return undefined;
  const before = lastLocal(log, ({ hlc }) => timeOf(hlc) < period.first);
  const last = lastLocal(log, ({ hlc }) => timeOf(hlc) <= period.last);
  return (seq) => before <= seq && seq <= last + 1;
}

/** One checkpoint that the exporter has signed. Times are milliseconds since the epoch. */
export interface Testimony {
  /** Undefined without a cosignature that verifies under the header's key. */
  readonly witness: { readonly id: PeerId; readonly publicKey: string } | undefined;
  /** The time of the witness's first cosignature. */
  readonly since: number;
  /** The checkpoint covers every event that the export shows up to this time. Undefined if it is of another history. */
  readonly fixedUntil: number | undefined;
  /** Events up to this time were witnessed, and then replaced; 0 if none were. */
  readonly replaced: number;
}

export interface Witnessed {
  readonly testimonies: readonly Testimony[];
  /** The number of a local event that may lie in the period, and of which the export has only the hash. */
  readonly hidden: number | undefined;
  /** False for a filter by type, actor or position. */
  readonly isSelectionChecked: boolean;
}

/** One chain of the exporter. It keeps the root at each size that a checkpoint names, and the time of the next shown event. */
class Tree {
  #frontier = EMPTY_FRONTIER;
  readonly #sizes: ReadonlySet<number>;
  readonly #roots = new Map<number, Uint8Array>();
  readonly #nextTimes = new Map<number, number>();
  #undated = [0];

  constructor(sizes: readonly number[]) {
    this.#sizes = new Set(sizes);
  }

  add(hash: string, time?: number): void {
    if (time !== undefined) for (const size of this.#undated.splice(0)) this.#nextTimes.set(size, time);
    this.#frontier = extend(this.#frontier, [Buffer.from(hash, 'hex')]);
    const { size } = this.#frontier;
    if (!this.#sizes.has(size)) return;
    this.#roots.set(size, rootOf(this.#frontier));
    this.#undated.push(size);
  }

  /** The time before which the head covers every shown event; undefined if it is the head of another tree. */
  coveredBy(head: TreeHead | undefined): number | undefined {
    if (head === undefined) return this.#nextTimes.get(0) ?? 0;
    if (Buffer.compare(this.#roots.get(head.size) ?? Buffer.of(), head.root) !== 0) return undefined;
    return this.#nextTimes.get(head.size) ?? Number.POSITIVE_INFINITY;
  }
}

/** Follows the lines of an export. Its memory does not grow with them. */
export function createWitnessCheck({ exporter, keys, filter, cosigned = [] }: HeaderLine) {
  const keyText = (peer: PeerId): string => String(keys[peer] ?? '');
  const rawKey = (peer: PeerId): Uint8Array => Buffer.from(keyText(peer), 'base64');
  const checkpoints = cosigned.flatMap((note) => readLocalCheckpoint(note, exporter, rawKey(exporter)) ?? []);
  const trees: Readonly<Record<Stream, Tree>> = {
    local: new Tree(checkpoints.map(({ size }) => size)),
    config: new Tree(checkpoints.flatMap(({ config }) => config?.size ?? [])),
  };
  const period = periodOf(filter);
  /** Clock readings rise along a chain, so a shown event bounds the times of the hashes beside it. */
  let hidden: number | undefined;
  let isPastPeriod = false;

  function cosignerOf({ note }: SignedCheckpoint) {
    const line = note.signatures[1];
    const id = line && witnessOf(line.name);
    const key = id && keyOf(rawKey(id));
    const time = line && key && verifyCosignature(note.text, line, line.name, key);
    return id === undefined || time === undefined ? undefined : { id, publicKey: keyText(id), time };
  }

  function testimonyOf(checkpoint: SignedCheckpoint): Testimony {
    const { time, since, replaced } = checkpoint;
    const [local, config] = [trees.local.coveredBy(checkpoint), trees.config.coveredBy(checkpoint.config)];
    const witness = cosignerOf(checkpoint);
    if (local === undefined || config === undefined)
      return { witness, since, fixedUntil: undefined, replaced: Math.max(time, replaced) };
    // The exporter's clock dates its events too. The witness vouches for that clock within the skew.
    const signedAt = Math.min(time, (witness?.time ?? 0) + MAX_CHECKPOINT_SKEW_MS);
    return { witness, since, fixedUntil: Math.min(signedAt, local, config), replaced };
  }

  return {
    /** Of the header's notes, those that the exporter has not signed. */
    unsigned: cosigned.length - checkpoints.length,
    event({ origin, stream, hlc }: EventBody, hash: string): void {
      if (origin !== exporter) return;
      const time = timeOf(hlc);
      trees[stream].add(hash, time);
      if (stream !== 'local' || period === undefined) return;
      if (time < period.first) hidden = undefined;
      isPastPeriod ||= time > period.last;
    },
    leftOut({ origin, stream, first_seq, hashes }: LeftOutLine): void {
      if (origin !== exporter) return;
      for (const hash of hashes) trees[stream].add(hash);
      if (stream === 'local' && period !== undefined && !isPastPeriod) hidden = first_seq + hashes.length - 1;
    },
    finish: (): Witnessed => ({
      testimonies: checkpoints.map(testimonyOf),
      hidden,
      isSelectionChecked: period !== undefined,
    }),
  };
}
