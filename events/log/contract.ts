import type { Work } from '../../src/scheduling/slices.ts';
import type { EventId, Hlc, PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { Actor, AnyEvent, AnyNewEvent, Entry, StoredEvent, Stream } from '../envelope.ts';
import type { ChainHead } from '../proof/chain.ts';
import type { Claim } from '../roles/claims.ts';
import type { EventRow } from './rows.ts';

export interface AppendContext {
  readonly actor: Actor;
  readonly correlationId: string;
  /** Appending again under one key returns the first result (survives restarts). */
  readonly idempotencyKey?: string;
  /** Refuse with CONFLICT unless the entity's version (count of its events) is still this. */
  readonly expectedVersion?: { readonly entity: string; readonly version: number };
}

/** `(origin -> highest gapless config seq held)`. */
export type VersionVector = Readonly<Record<PeerId, number>>;

export interface ReadFilter {
  readonly after?: Position;
  readonly until?: Position;
  /** Local events by the time they were recorded at (`happenedAt`). */
  readonly untilHlc?: Hlc;
  readonly sinceHlc?: Hlc;
  readonly types?: readonly string[];
  readonly origin?: PeerId;
  readonly stream?: Stream;
  readonly entity?: string;
  readonly actor?: string;
  /** Events of the routes of this service. Indexed for `route.added`. */
  readonly service?: string;
  /** Events that set a source or destination. Indexed for `route.updated`. */
  readonly setsNetwork?: true;
  readonly limit?: number;
}

export type ReceiveOutcome =
  /**
   * Stored now, with how many were held already. `ignored` counts trailing events that were left out because no
   * signature covers them yet or their clock is too far ahead; they are offered again when that has passed.
   */
  | {
      readonly kind: 'appended';
      readonly events: readonly AnyEvent[];
      readonly duplicates: number;
      readonly ignored: number;
    }
  /** The batch starts past what we hold: pull from `have + 1`. */
  | { readonly kind: 'gap'; readonly have: number }
  /** The next transaction is dated more than 60 s past our clock: held back until time catches up. Nothing was stored. */
  | { readonly kind: 'ahead'; readonly seq: number; readonly aheadMs: number }
  /** Hash, chain, signature or schema is wrong; nothing was stored. */
  | { readonly kind: 'refused'; readonly seq: number; readonly reason: string }
  /**
   * The origin signed two histories. `offered` has the sequence number of `held` and other content, or it follows
   * `held` and links to something else. Both are signed, so this is evidence. Nothing was stored.
   */
  | {
      readonly kind: 'equivocation';
      readonly seq: number;
      readonly held: AnyEvent;
      readonly offered: AnyEvent;
    };

/** The end of a chain held here, with the key its signatures are checked with. */
export type PinnedChain = ChainHead & { readonly publicKey: string };

/** From which of its `config` sequence numbers on nothing of an origin counts, because it signed two histories. */
export type Forks = ReadonlyMap<PeerId, number>;

/** The `config` events of one origin from a number on, which a rewound log leaves out. */
export interface Cut {
  readonly origin: PeerId;
  readonly seq: number;
  /** Values of `meta` that change with it. */
  readonly meta: Readonly<Record<string, string>>;
  /** The operator, the peer that asked for it, or the agent itself. */
  readonly actor: Actor;
  /** The operator's reason. */
  readonly reason?: string | undefined;
}

export interface PageOptions {
  /** Newest first. */
  readonly reverse?: boolean;
}

export interface Snapshot {
  readonly position: Position;
  readonly digest: string;
  readonly foldVersion: number;
  readonly state: Uint8Array;
}

/** A stored state from which past states are folded (projections/snapshots/waypoints.ts). */
export interface Waypoint {
  /** In the series by time of making, its number of changes. */
  readonly position: Position;
  /** Highest clock reading among its changes. */
  readonly newest: Hlc;
  readonly bytes: number;
}

export interface WaypointStore {
  list(foldVersion: number): readonly Waypoint[];
  state(position: Position): Uint8Array | undefined;
  put(foldVersion: number, waypoint: Waypoint, state: Uint8Array): void;
  /** Drops the last waypoint that is not of this fold version; false if there is none. */
  dropOne(keptVersion?: number): boolean;
}

/** A checkpoint that was made or witnessed here (checkpoint.ts). */
export interface StoredCheckpoint {
  readonly origin: PeerId;
  /** Number of `config` events it covers. */
  readonly size: number;
  /** The signed note with every cosignature there is. */
  readonly note: string;
  /** The tree at this size (`encodeFrontier`), so that the next one need not begin at the first event. */
  readonly frontier: string;
}

export interface CheckpointStore {
  /** The largest of an origin, or the largest up to a size. */
  latest(origin: PeerId, upTo?: number): StoredCheckpoint | undefined;
  /** All, by origin and size. */
  all(): readonly StoredCheckpoint[];
  /** Hashes (32 bytes) of a chain's events (default `config`) from after one sequence number up to another, read in pages. */
  hashes(origin: PeerId, after: number, until: number, stream?: Stream): IterableIterator<Uint8Array>;
  /** Replaces the one of that size; keeps the largest few of an origin. */
  put(checkpoint: StoredCheckpoint): void;
}

/** A page of a member's record, with that member's signature (audit/record-page.ts). */
export interface SignedPage {
  readonly text: string;
  readonly signature: string;
}

/** The place of a page in this host's copy of a record (audit/copies.ts). */
export interface PageEntry {
  /** Counts from 1. */
  readonly number: number;
  /** The page that it continues; 0 for none. */
  readonly parent: number;
  /** The record had no later event up to this time of this host, ms since the epoch. */
  readonly until: number;
  readonly state: string;
}

export interface CopyStore {
  /** The last of a member's pages, or the last up to a number. */
  entry(origin: PeerId, upTo?: number): PageEntry | undefined;
  content(origin: PeerId, number: number): SignedPage;
  add(origin: PeerId, entry: PageEntry, page: SignedPage): void;
  /** Stores a later `until` of these pages. */
  extend(ends: readonly (readonly [origin: PeerId, entry: PageEntry])[]): void;
}

/** What can be asked of a log without changing it: the live one, or a file opened read-only. */
export interface LogReader {
  readonly origin: PeerId;
  /** Position of the newest event; 0 when empty. */
  readonly head: Position;
  versionVector(): VersionVector;
  /**
   * Events of one origin's `config` stream from `fromSeq` as they were written: whole transactions, at most `maxEvents`. A
   * larger transaction comes whole, or only its beginning with `inParts`. They are for other peers, and have not passed the gate.
   */
  range(origin: PeerId, fromSeq: number, maxEvents: number, inParts?: boolean): readonly AnyEvent[];
  /** Up to `limit` events of one chain from a sequence number on, whatever their transactions. */
  chain(origin: PeerId, stream: Stream, fromSeq: number, limit: number): readonly StoredEvent[];
  /** The same as rows. */
  chainRows(origin: PeerId, stream: Stream, fromSeq: number, limit: number): readonly EventRow[];
  get(id: EventId): StoredEvent | undefined;
  /** Passes a stored event through the gate (gate/gate.ts), by the roles that the whole log states. */
  check(event: StoredEvent): Entry;
  /** The events that pass the gate, in order of position; all that fit the filter unless it has a limit. */
  read(filter: ReadFilter): readonly AnyEvent[];
  /** Pages of `filter.limit` (default 256), read as they are asked for, so memory stays constant and writers are not held up. */
  pages(filter: ReadFilter, options?: Pick<PageOptions, 'reverse'>): IterableIterator<readonly AnyEvent[]>;
  /** The same with the events that do not pass: for a fold, which judges for itself, and for lists that show evidence. */
  stored(filter: ReadFilter, options?: PageOptions): IterableIterator<readonly StoredEvent[]>;
  /**
   * The same in pages of rows as they are stored: position, recorded at (ms), checksum, hashed bytes, hash, signature. What
   * an export reads, since the hashed bytes need no writing again.
   */
  rows(filter: ReadFilter): IterableIterator<readonly EventRow[]>;
  /** Events by type, from after one position up to another. A type may be listed twice. */
  countTypes(after: Position, until: Position): readonly (readonly [type: string, count: number])[];
  /** Where each chain ends, with the key (base64) pinned for its origin. */
  chains(): readonly PinnedChain[];
  /** What decides whose events count, up to a position. A fold that is given them first never has to begin again. */
  claims(until?: Position): readonly Claim[];
  /** Forks this log has learned of, up to a position. */
  forks(until?: Position): Forks;
  /** The origins of an entity's last config events up to a position, newest first. Far cheaper than reading those events. */
  originsOf(entity: string, until: Position, limit: number): readonly string[];
  /** Number of config events about an entity: its version for If-Match. */
  entityVersion(entity: string): number;
  /** The time (ms since the epoch) when the event was appended here, with `clockCorrection`; undefined for a position not held. */
  recordedAt(position: Position): number | undefined;
  /** The milliseconds to add to a reading of this host's clock at a position. Zero unless later events prove that clock wrong. */
  clockCorrection(position: Position): number;
  /**
   * The newest position recorded here at or before a time (ms since the epoch), also where this host's clock was wrong for a
   * while; 0 when there is none.
   */
  positionAt(timeMs: number): Position;
  latestSnapshot(name: string): Snapshot | undefined;
  readonly meta?: { get(key: string): string | undefined };
  close(): void;
}

/** Most events of one transaction, which is held in memory: 10,000 new routes, each with its setting. */
export const MAX_TRANSACTION = 20_000;

/**
 * Gives one writer at a time the log, so that no event comes between a decision and its write. A job runs in slices, and
 * readers see the state before it until its transaction is durable.
 */
export interface WriteQueue {
  /** Starts in this tick if the log is free. Commands go `last`, so that many of them cannot delay a heartbeat. */
  run<Result>(job: Work<Result>, priority?: 'normal' | 'last'): Promise<Result>;
  /** Calls back between two jobs, in order; in this tick if there is none. */
  whenFree(callback: () => void): void;
  /** Runs the rest of the current job at once, for a writer that cannot wait. Every synchronous write of the log does so first. */
  finishCurrent(): void;
  /** The same for the waiting jobs too. */
  finishAll(): void;
}

/** The append-only log. A transaction becomes visible, is folded and wakes its subscribers in one tick. */
export interface Log extends LogReader {
  /** Appends events of this host in one durable, signed transaction. Streams follow the catalogue. */
  append(events: readonly AnyNewEvent[], context: AppendContext): readonly AnyEvent[];
  /** The same as a part of a job of `writes`. */
  appending(events: readonly AnyNewEvent[], context: AppendContext): Work<readonly AnyEvent[]>;
  readonly writes: WriteQueue;
  /** What an append under this idempotency key gave; undefined when there was none in the last 7 days. */
  recalling(idempotencyKey: string): Work<readonly AnyEvent[] | undefined>;
  /** Whether an idempotency key with this prefix is stored. */
  recallsPrefix(prefix: string): boolean;
  /**
   * Takes events of one origin's `config` stream, in order and without holes, verifies everything, and stores the whole
   * signed transactions. `publicKey` is the 32-byte key pinned for that origin. Duplicates are harmless. The own origin
   * is taken too: an agent restored from a backup gets its later events back from its peers. Part of a job of `writes`.
   */
  receiving(origin: PeerId, publicKey: Uint8Array, events: readonly AnyEvent[]): Work<ReceiveOutcome>;
  /**
   * Calls back in the tick in which a durable transaction becomes visible, in order. Returns the unsubscriber. A large one is
   * first given to `preparing`, which must not write or show it to readers.
   */
  subscribe(
    listener: (events: readonly StoredEvent[]) => void,
    preparing?: (events: readonly StoredEvent[]) => Work,
  ): () => void;
  /** Reads everything after `position` first, then follows. */
  subscribeFrom(position: Position, listener: (events: readonly StoredEvent[]) => void): () => void;
  meta: { get(key: string): string | undefined; set(key: string, value: string): void };
  snapshots: {
    /** Keeps the newest two of a name. */
    put(name: string, row: Snapshot): void;
    latest(name: string): Snapshot | undefined;
  };
  readonly checkpoints: CheckpointStore;
  readonly copies: CopyStore;
  /** Resolves once the index of blocks has caught up or cannot be written. Until then some searches read many rows. */
  indexed(): Promise<void>;
  readonly waypoints: WaypointStore;
  /** States in the order in which the changes were made (projections/snapshots/time-waypoints.ts). */
  readonly timeWaypoints: WaypointStore;
}

/** The part of the log that witnessing needs. */
export type CheckpointLog = Pick<
  Log,
  'origin' | 'versionVector' | 'checkpoints' | 'meta' | 'chains' | 'chain' | 'recordedAt' | 'pages'
>;

/** The key in `meta` of an imported log: the time up to which its agent has vouched for it, ms since the epoch. */
export const RECORD_END = 'record_end_ms';
