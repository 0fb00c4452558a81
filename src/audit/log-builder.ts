/** Writes a log from events that were verified elsewhere: those of an export (import.ts), or of a copy (copy-log.ts). */
import type Database from 'better-sqlite3';
import type { AnyEvent } from '../../events/envelope.ts';
import { createIndexer } from '../../events/log/blocks.ts';
import type { PinnedChain } from '../../events/log/contract.ts';
import { RECORD_END } from '../../events/log/contract.ts';
import { chainKey, headStatement } from '../../events/log/heads.ts';
import { INSERT_KEY, keyOf } from '../../events/log/keys.ts';
import { createRowQueries } from '../../events/log/row-queries.ts';
import { INSERT_EVENT, rowOf, type Statement } from '../../events/log/rows.ts';
import { createCorrections } from '../../events/log/times.ts';
import { FLAPPING, type Summary } from '../../events/time/flapping.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { Position } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { CORRECTIONS, correctionAt } from '../vocabulary/time/clock-steps.ts';
import type { EventBody } from './format.ts';
import { type HeldEvents, provenTime, refutes } from './held-times.ts';

/** Events of one transaction, about 3 ms. */
const BATCH = 200;
/** No release reads this version, so the gate passes such an event on without its data. */
const UNREADABLE = 9_999;
const PUT_META =
  'INSERT INTO meta (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value';

export interface Held {
  readonly position: number;
  readonly recordedAt: number;
  readonly body: EventBody;
  readonly text: string;
  readonly hash: string;
  signature: string | null;
}

/** A local event whose stored time contradicts its signed one. The new log has the signed time. */
export interface Misdated {
  readonly position: number;
  readonly stored: number;
}

/** Keeps the place of an event whose data is not at hand. */
export function standIn(
  place: Pick<Held, 'position' | 'recordedAt' | 'hash'>,
  known: Pick<EventBody, 'origin' | 'stream' | 'seq' | 'hlc' | 'type' | 'entity' | 'actor'>,
): Held {
  const id = `evt_${place.hash.slice(0, 26).toUpperCase()}`;
  const body = { id, ...known, version: UNREADABLE, correlation_id: id, data: {}, prev_hash: '' };
  return { ...place, body: body as EventBody, text: JSON.stringify(body), signature: null };
}

/** Without the events that the damper still holds, a record ends with its last summary. */
export function createFlappingWatch() {
  const flapping = new Set<unknown>();
  let lastAt = 0;
  return {
    take({ body: { type, stream, data }, recordedAt }: Pick<Held, 'body' | 'recordedAt'>): void {
      if (stream !== 'local') return;
      if (type === 'agent.started') flapping.clear();
      if (type === 'flapping.summarised' || (type === 'flapping.started' && flapping.size === 0))
        lastAt = recordedAt;
      for (const entity of Array.isArray(data['entities']) ? data['entities'] : [])
        if (type === 'flapping.started') flapping.add(entity);
        else if (type === 'flapping.ended') flapping.delete(entity);
    },
    unknownFrom: (): number | undefined => (flapping.size > 0 ? lastAt : undefined),
  };
}

/** @param db a new log */
export function createLogBuilder(db: Database.Database, path: string) {
  const write = db.transaction((...statements: Statement[]) => {
    for (const [sql, rows] of statements) {
      const statement = db.prepare(sql);
      for (const row of rows) statement.run(row);
    }
  });
  const store = (events: readonly Held[]): void =>
    write(
      [
        INSERT_EVENT,
        events.map(({ position, hash, signature, text, recordedAt }) =>
          rowOf({ position, hash, signature } as AnyEvent, text, recordedAt),
        ),
      ],
      [INSERT_KEY, events.map(({ body, position }) => keyOf({ ...body, position: position as Position }))],
    );
  /** By chain: its last event, whose signature may follow. */
  const ends = new Map<string, Held>();
  const done: Held[] = [];
  const flapping = createFlappingWatch();
  const misdated: Misdated[] = [];
  let last: Held | undefined;

  return {
    last: () => last,
    misdated: misdated as readonly Misdated[],
    /** The number of events of a chain so far. */
    lengthOf: (chain: string): number => ends.get(chain)?.body.seq ?? 0,
    add(given: Held): void {
      if (given.position !== (last?.position ?? 0) + 1)
        throw new ArcticError(
          'INVALID_REQUEST',
          `the export lacks the event before position ${given.position}`,
        );
      const { body, recordedAt: stored } = given;
      const key = chainKey(body.origin, body.stream);
      const previous = ends.get(key);
      const proven = body.stream === 'local' ? provenTime(stored, body.hlc, previous?.body.hlc) : stored;
      const event = proven === stored ? given : { ...given, recordedAt: proven };
      if (proven !== stored) misdated.push({ position: given.position, stored });
      if (previous !== undefined && done.push(previous) >= BATCH) store(done.splice(0));
      ends.set(key, event);
      flapping.take(event);
      last = event;
    },
    /** Signs the last event of a chain. */
    sign(chain: string, signature: string): void {
      const signed = ends.get(chain);
      if (signed !== undefined) signed.signature = signature;
    },
    /**
     * @param aliveUntil the time up to which the log's agent recorded nothing more
     * @param damped the events that its damper held then; undefined if they are unknown
     */
    async finish(
      keys: Readonly<Record<string, string | undefined>>,
      aliveUntil: number | undefined,
      damped?: Summary | null,
    ): Promise<void> {
      store([...done, ...ends.values()]);
      const heads = [...ends.values()].map(
        ({ body: { origin, stream, seq, hlc }, hash }): PinnedChain => ({
          origin,
          stream,
          seq,
          hlc,
          hash,
          publicKey: keys[origin] ?? '',
        }),
      );
      write(headStatement(heads));
      const end = (damped === undefined ? flapping.unknownFrom() : undefined) ?? aliveUntil;
      if (end !== undefined) write([PUT_META, [[RECORD_END, String(end)]]]);
      if (damped) write([PUT_META, [[FLAPPING, JSON.stringify(damped)]]]);
      const [queries, head] = [createRowQueries(db, path), () => last?.position ?? 0];
      await createIndexer({ db, queries, head, write: (run) => db.transaction(run)(), onError: () => {} })();
    },
    /** Stores the corrections of a finished log's clock, without those that the holder of its copy refutes. */
    *fixCorrections(held: readonly HeldEvents[]): Work {
      const claimed = yield* createCorrections(createRowQueries(db, path))(last?.position ?? 0);
      const kept = new Set(claimed);
      yield* forEachOf(held, (events) => {
        const correction = correctionAt(claimed, events.until);
        if (correction !== undefined && refutes(events, correction.ms)) kept.delete(correction);
      });
      write([PUT_META, [[CORRECTIONS, JSON.stringify([...kept])]]]);
    },
  };
}
