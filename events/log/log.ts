import type { KeyObject } from 'node:crypto';
import type Database from 'better-sqlite3';
import { atOnce, calling, mapping, type Work } from '../../src/scheduling/slices.ts';
import type { Hlc, PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { Clock, Random } from '../../src/vocabulary/clock.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import { createIds, isPeerId, newEventId } from '../../src/vocabulary/ids.ts';
import { createHostClocks, ZERO_HLC } from '../../src/vocabulary/time/hlc.ts';
import { CATALOGUE } from '../catalogue.ts';
import type { AnyEvent, AnyNewEvent, Stream } from '../envelope.ts';
import { canonicalJson, eventPreimage } from '../proof/canonical.ts';
import { type ChainHead, GENESIS_HASH, signTransaction } from '../proof/chain.ts';
import { publicKeyObject, type Signer } from '../proof/ed25519.ts';
import { peerIdOf } from '../proof/peer-id.ts';
import { expectSound, type Scope, startChecksPages } from '../proof/verify.ts';
import { createIndexer } from './blocks.ts';
import { CHECKPOINTS_KEPT, createCheckpointReads } from './checkpoints.ts';
import type { AppendContext, Log, LogReader, PinnedChain, ReceiveOutcome, Snapshot } from './contract.ts';
import { MAX_TRANSACTION } from './contract.ts';
import { createCopyStore } from './copies.ts';
import { type Draft, draftEvent } from './draft.ts';
import { LogError, logError } from './errors.ts';
import { chainKey } from './heads.ts';
import { createIdempotency, keyStatements } from './idempotency.ts';
import { lookUp } from './keys.ts';
import { lockLog } from './lock.ts';
import { chainTerms, createReads, vectorOf } from './read.ts';
import { examineBatch } from './receive.ts';
import { createRowQueries, metaOf, type RowQueries, rememberEnds } from './row-queries.ts';
import { eventOf, rowOf } from './rows.ts';
import { openDatabase, openDatabaseReadOnly } from './schema.ts';
import { createStore, type Transaction } from './store.ts';
import { createSubscribers } from './subscribers.ts';
import { createWaypointStore } from './waypoints.ts';
import { createWriteQueue } from './write-queue.ts';
import { createWriteThread } from './write-thread.ts';

export interface LogOptions {
  /** `$DATA_DIR/arctic.db`; created, with mode 0600, when it is not there. */
  readonly path: string;
  /** Id of this host. A new log without one has that of its key; an existing one must agree. */
  readonly origin?: PeerId;
  /** What is verified before the log opens; default `tail`. */
  readonly verify?: Scope;
}

export interface LogDeps {
  readonly signer: Signer;
  readonly clock: Clock;
  readonly random: Random;
  /** Takes errors of subscribers and background work. The append stands and the other subscribers are called all the same. */
  readonly onError: (error: unknown) => void;
  /** How the database is opened; fault injection puts itself between. */
  readonly connect?: typeof openDatabase;
}

/** From this many events on, a job's transaction runs on the write thread. Fewer take under 5 ms. */
const THREAD_FROM = 200;
const SNAPSHOTS_KEPT = 2;

/**
 * Opens the log of this host for writing. Throws LogError when it is in use, damaged, foreign, newer than this program,
 * or the operating system refuses; nothing is repaired.
 */
export function openLog(options: LogOptions, deps: LogDeps): Log {
  const { path } = options;
  const publicKey = Buffer.from(deps.signer.publicKey).toString('base64');
  const ids = createIds(deps);
  const lock = lockLog(path);
  const pages = startChecksPages(path);
  let db: Database.Database | undefined;
  try {
    db = (deps.connect ?? openDatabase)(path, () => ({
      origin: options.origin ?? peerIdOf(deps.signer.publicKey),
      publicKey,
      createdAtMs: deps.clock.now(),
    }));
    const queries = createRowQueries(db, path);
    const origin = ownOrigin(queries, path);
    expectIdentity(queries, options, origin, publicKey);
    expectSound(queries, path, options.verify ?? 'tail', pages);
    return createLog({ db, queries, path, origin, publicKey, ids, lock }, deps);
  } catch (error) {
    db?.close();
    lock.release();
    throw logError(path, 'open', error);
  }
}

/** Opens a log for reading: a live agent's, or a copy. `verify` defaults to `none`, for this is also how damage is looked at. */
export function openLogReader(options: { readonly path: string; readonly verify?: Scope }): LogReader {
  return readerOn(openDatabaseReadOnly(options.path), options.path, options.verify);
}

/** Reads a database that is open already, and closes it with the reader. `path` names it in errors. */
export function readerOn(
  db: Database.Database,
  path: string,
  verify: Scope = 'none',
  beforeQuery?: () => void,
): LogReader {
  try {
    const queries = rememberEnds(createRowQueries(db, path, beforeQuery));
    const origin = ownOrigin(queries, path);
    // Of one moment, while an agent may be writing.
    db.transaction(() => expectSound(queries, path, verify))();
    const own = {
      origin,
      get head() {
        return headPosition(queries);
      },
    };
    const { learn: _, ...reads } = createReads(queries, path, own);
    return Object.assign(own, reads, {
      meta: { get: (key: string) => metaOf(queries, key) },
      close: () => void db.close(),
    });
  } catch (error) {
    db.close();
    throw logError(path, 'read', error);
  }
}

interface Opened {
  readonly db: Database.Database;
  readonly queries: RowQueries;
  readonly path: string;
  readonly origin: PeerId;
  readonly publicKey: string;
  readonly ids: ReturnType<typeof createIds>;
  readonly lock: { release(): void };
}

function createLog(opened: Opened, deps: LogDeps): Log {
  const { db, queries, path, origin, ids } = opened;
  const { learn, ...reads } = createReads(queries, path, {
    origin,
    get head() {
      return store.position as Position;
    },
  });
  const subscribers = createSubscribers(reads.stored, deps.onError);
  const putMeta = db.prepare(
    'INSERT INTO meta (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value',
  );
  const putSnapshot = db.prepare(
    'INSERT OR REPLACE INTO snapshots (name, position, digest, fold_version, state) VALUES (?, ?, ?, ?, ?)',
  );
  const pruneSnapshots = db.prepare(
    'DELETE FROM snapshots WHERE name = ? AND position NOT IN ' +
      `(SELECT position FROM snapshots WHERE name = ? ORDER BY position DESC LIMIT ${SNAPSHOTS_KEPT})`,
  );

  const checkpointReads = createCheckpointReads(queries, path);
  const putCheckpoint = db.prepare(
    'INSERT OR REPLACE INTO checkpoints (origin, size, note, frontier) VALUES (?, ?, ?, ?)',
  );
  const pruneCheckpoints = db.prepare(
    'DELETE FROM checkpoints WHERE origin = ? AND size NOT IN ' +
      `(SELECT size FROM checkpoints WHERE origin = ? ORDER BY size DESC LIMIT ${CHECKPOINTS_KEPT})`,
  );

  let closed = false;
  const { writes, isInJob } = createWriteQueue(deps.onError);
  const thread = createWriteThread(path, deps.clock, deps.onError);
  const beginWrite = (): void => {
    writes.finishCurrent();
    if (closed)
      throw new ArcticError('UNAVAILABLE', `the event log ${path} is closed; the agent is stopping`);
  };
  const store = createStore(db, queries, path, subscribers.preparing);
  const durably = (run: () => void): void => {
    beginWrite();
    store.durably(run);
  };
  const indexed = createIndexer({
    db,
    queries,
    head: () => store.position,
    write: (run) => writes.run(calling(() => durably(run))),
    onError: deps.onError,
  });
  subscribers.add(store.position as Position, learn);
  subscribers.add(store.position as Position, indexed);
  void indexed();
  /** The head of a chain; before its first event one that leads to it. */
  const headOf = (of: PeerId, stream: Stream, publicKey: string): PinnedChain =>
    store.heads.get(chainKey(of, stream)) ?? {
      origin: of,
      stream,
      seq: 0,
      hash: GENESIS_HASH,
      hlc: ZERO_HLC,
      publicKey,
    };
  const newestOf = (stream: Stream): Hlc =>
    newest([...store.heads.values()].flatMap((head) => (head.stream === stream ? [head.hlc] : [])));
  const clocks = createHostClocks({ config: newestOf('config'), local: newestOf('local') }, deps);
  const hlc = clocks.config;
  const keys = new Map<string, KeyObject>();

  const { recalling, recallsPrefix, repeated } = createIdempotency(queries, reads, origin);

  function* committing(transaction: Transaction, publish: () => void, mayWait = isInJob()): Work {
    const isLarge = transaction.rows.length >= THREAD_FROM && mayWait;
    yield* store.putting(transaction, publish, isLarge && (yield* thread.starting()) ? thread : undefined);
  }

  const expectVersion = (context: AppendContext): void => {
    if (context.expectedVersion === undefined) return;
    const { entity, version } = context.expectedVersion;
    const actual = reads.entityVersion(entity);
    if (actual === version) return;
    throw new ArcticError(
      'CONFLICT',
      `${entity} is at version ${actual}, not ${version}: it changed since it was read. Read it again and repeat the change`,
    );
  };

  function* appending(
    events: readonly AnyNewEvent[],
    context: AppendContext,
    mayWait?: boolean,
  ): Work<readonly AnyEvent[]> {
    beginWrite();
    if (events.length === 0) return [];
    if (events.length > MAX_TRANSACTION) {
      throw new ArcticError(
        'TOO_LARGE',
        `one change may have ${MAX_TRANSACTION} events, not ${events.length}; split it`,
      );
    }
    const earlier = yield* repeated(events, context);
    if (earlier !== undefined) return earlier;
    expectVersion(context);

    const now = deps.clock.now();
    const staged = new Map<Stream, Draft>();
    const drafts = yield* mapping(events, (event, index) => {
      const { stream } = CATALOGUE[event.type];
      const draft = draftEvent(event, context, {
        id: event.id ?? newEventId(ids),
        position: (store.position + 1 + index) as Position,
        hlc: clocks.tick(stream),
        head: staged.get(stream)?.head ?? headOf(origin, stream, opened.publicKey),
      });
      staged.set(stream, draft);
      return draft;
    });
    for (const { event, head } of staged.values()) event.signature = signTransaction(deps.signer, head.hash);
    const appended = drafts.map((draft) => draft.event);
    const transaction = {
      events: appended,
      rows: yield* mapping(drafts, (draft) => rowOf(draft.event, draft.body, now)),
      changed: [...staged.values()].map(({ head }) => head),
      also: keyStatements(context.idempotencyKey, appended, now),
    };
    yield* committing(transaction, () => subscribers.publish(appended), mayWait);
    return appended;
  }

  return {
    origin,
    get head() {
      return store.position as Position;
    },
    ...reads,
    chains: () => [...store.heads.values()].sort(byChain),
    versionVector: () => vectorOf(store.heads.values()),

    writes,
    recalling,
    recallsPrefix,
    appending,
    append: (events, context) => atOnce(appending(events, context, false)),

    *receiving(from, publicKey, batch) {
      beginWrite();
      const pinned = Buffer.from(publicKey).toString('base64');
      const head = headOf(from, 'config', from === origin ? opened.publicKey : pinned);
      const refuse = (reason: string): ReceiveOutcome => ({
        kind: 'refused',
        seq: batch[0]?.seq ?? 0,
        reason,
      });
      if (head.publicKey !== pinned)
        return refuse(`the key offered for ${from} is not the one its earlier events are signed with`);
      let key = keys.get(pinned);
      if (key === undefined) {
        try {
          key = publicKeyObject(publicKey);
        } catch {
          return refuse(`the public key of ${from} is not an acceptable Ed25519 key`);
        }
        keys.set(pinned, key);
      }
      const held = (seq: number): AnyEvent | undefined => {
        const [row] = lookUp(queries, {
          terms: chainTerms(from, 'config', '= ?', seq),
          order: 'seq',
          limit: 1,
        });
        return row && eventOf(row);
      };
      const outcome = yield* examineBatch(head, key, batch, { hlc, held });
      if (outcome.kind !== 'fresh') return outcome;

      const now = deps.clock.now();
      const rows = yield* mapping(outcome.events, (event, index) =>
        rowOf(
          { ...event, position: (store.position + 1 + index) as Position },
          eventPreimage(event, canonicalJson(event.data)),
          now,
        ),
      );
      const events = yield* mapping(rows, eventOf);
      const last = events.at(-1);
      if (last !== undefined) {
        const { seq, hash } = last;
        const changed = [{ ...head, seq, hash, hlc: last.hlc }];
        yield* committing({ events, rows, changed, also: [] }, () => {
          hlc.observe(last.hlc);
          subscribers.publish(events);
        });
      }
      return { kind: 'appended', events, duplicates: outcome.duplicates, ignored: outcome.ignored };
    },

    subscribe: (listener, preparing) => subscribers.add(store.position as Position, listener, preparing),
    subscribeFrom: (after, listener) => subscribers.follow(after, listener),
    meta: {
      get: (key) => metaOf(queries, key),
      set: (key, value) => durably(() => void putMeta.run(key, value)),
    },
    snapshots: {
      latest: reads.latestSnapshot,
      put: (name: string, row: Snapshot) =>
        durably(() => {
          putSnapshot.run(name, row.position, row.digest, row.foldVersion, row.state);
          pruneSnapshots.run(name, name);
        }),
    },
    indexed,
    copies: createCopyStore(db, queries, durably),
    waypoints: createWaypointStore('waypoints', db, queries, durably),
    timeWaypoints: createWaypointStore('time_waypoints', db, queries, durably),
    checkpoints: {
      ...checkpointReads,
      put: ({ origin: of, size, note, frontier }) =>
        durably(() => {
          putCheckpoint.run(of, size, note, frontier);
          pruneCheckpoints.run(of, of);
        }),
    },
    close() {
      if (closed) return;
      writes.finishAll();
      closed = true;
      thread.stop();
      subscribers.clear();
      store.settle();
      db.close();
      opened.lock.release();
    },
  };
}

/** Fixed width, so the text order is the order of time. */
const newest = (times: readonly Hlc[]): Hlc => [...times].sort().at(-1) ?? ZERO_HLC;

const byChain = (a: ChainHead, b: ChainHead): number =>
  chainKey(a.origin, a.stream) < chainKey(b.origin, b.stream) ? -1 : 1;

function ownOrigin(queries: RowQueries, path: string): PeerId {
  const origin = queries.get<[string]>("SELECT value FROM meta WHERE key = 'peer_id'")?.[0];
  if (isPeerId(origin)) return origin;
  throw new LogError(
    'damaged',
    path,
    `the event log ${path} does not name its peer; restore a backup with 'arctic restore FILE'`,
  );
}

/** A log signed with one key and continued with another would be refused by every peer; better to stop here. */
function expectIdentity(queries: RowQueries, options: LogOptions, origin: PeerId, publicKey: string): void {
  const { path } = options;
  if (options.origin !== undefined && options.origin !== origin) {
    throw new LogError(
      'foreign',
      path,
      `the event log ${path} belongs to ${origin}, not to ${options.origin}`,
    );
  }
  const stored = queries.get<[string]>("SELECT value FROM meta WHERE key = 'public_key'")?.[0];
  if (stored === publicKey) return;
  throw new LogError(
    'foreign',
    path,
    `the identity key does not belong to the event log ${path} (${origin}): one of them was replaced. ` +
      'Restore the matching peer.key, or remove the database and bootstrap again',
  );
}

const headPosition = (queries: RowQueries): Position =>
  (queries.get<[number | null]>('SELECT max(position) FROM events')?.[0] ?? 0) as Position;
