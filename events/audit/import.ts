/** Makes a log from the lines of a whole export, so that every question about the past works on it. Verify the export first. */
import type { Position } from '../brand.ts';
import type { AnyEvent } from '../envelope.ts';
import { ArcticError } from '../errors.ts';
import { createIndexer } from '../log/blocks.ts';
import type { PinnedChain } from '../log/contract.ts';
import { chainKey, headStatement } from '../log/heads.ts';
import { createKeyWriter } from '../log/keys.ts';
import { createRowQueries } from '../log/row-queries.ts';
import { INSERT_EVENT, rowOf, type Statement } from '../log/rows.ts';
import { openDatabase } from '../log/schema.ts';
import { FLAPPING } from '../time/flapping.ts';
import { RECORD_END } from '../time/gaps.ts';
import { timeOf } from '../time/hlc.ts';
import {
  type EventBody,
  type HeaderLine,
  isWhole,
  type LeftOutLine,
  splitLink,
  type Words,
} from './format.ts';
import { parseLine } from './line.ts';
import { createAuditRows } from './rows.ts';

/** Rows of one transaction. */
const BATCH = 5_000;
/** No release reads this version, so the gate passes such an event on without its data. */
const UNREADABLE = 9_999;
const PUT_META =
  'INSERT INTO meta (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value';

interface Held {
  readonly position: number;
  readonly recordedAt: number;
  readonly body: EventBody;
  readonly text: string;
  readonly hash: string;
  signature: string | null;
}

export interface Imported {
  /** By hash: the words for each event that contains the license, and of which the export has no data. */
  readonly withheld: ReadonlyMap<string, Words>;
}

/** Keeps the place of a withheld event. The export does not state its time of arrival. */
function standIn(
  { origin, stream, first_seq: seq, hashes: [hash = ''], withheld }: LeftOutLine,
  before: Held | undefined,
): Held {
  if (withheld === undefined) throw new ArcticError('INVALID_REQUEST', 'the export leaves events out');
  const { position, hlc, type, actor } = withheld;
  const id = `evt_${hash.slice(0, 26).toUpperCase()}`;
  const body = {
    id,
    origin,
    stream,
    seq,
    hlc,
    type,
    version: UNREADABLE,
    entity: 'license',
    actor,
    correlation_id: id,
    data: {},
    prev_hash: '',
  };
  const recordedAt = before?.recordedAt ?? timeOf(hlc);
  return { position, recordedAt, body: body as EventBody, text: JSON.stringify(body), hash, signature: null };
}

/** Agents before 1.9 do not export the events that the damper still holds, so their record ends with its last summary. */
function createFlappingWatch() {
  const flapping = new Set<unknown>();
  let lastAt = 0;
  return {
    take({ body: { type, stream, data }, recordedAt }: Held): void {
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

/**
 * @param path a file that does not exist yet
 * @param isLive the exporter was a running agent, so the log is evidence up to the time of the export
 * @throws ArcticError if the export is filtered
 */
export async function importExport(
  header: HeaderLine,
  lines: AsyncIterable<string>,
  path: string,
  isLive: boolean,
): Promise<Imported> {
  if (!isWhole(header.filter))
    throw new ArcticError(
      'INVALID_REQUEST',
      'the export is filtered, so it lacks events that the answer needs. Export again without --since, --until, --type and --actor',
    );
  const { exporter: origin, keys } = header;
  const db = openDatabase(path, () => ({ origin, publicKey: keys[origin] ?? '', createdAtMs: 0 }));
  try {
    db.pragma('synchronous = OFF');
    const write = db.transaction(([sql, rows]: Statement) => {
      const statement = db.prepare(sql);
      for (const row of rows) statement.run(row);
    });
    const rowOfHeld = ({ position, hash, signature, text, recordedAt }: Held) =>
      rowOf({ position: position as Position, hash, signature } as AnyEvent, text, recordedAt);
    /** By chain: its last event, whose signature may follow. */
    const ends = new Map<string, Held>();
    const done: Held[] = [];
    const withheld = new Map<string, Words>();
    const flapping = createFlappingWatch();
    let last: Held | undefined;
    function take(event: Held): void {
      if (event.position !== (last?.position ?? 0) + 1)
        throw new ArcticError(
          'INVALID_REQUEST',
          `the export lacks the event before position ${event.position}`,
        );
      const key = chainKey(event.body.origin, event.body.stream);
      const previous = ends.get(key);
      if (previous !== undefined && done.push(previous) >= BATCH)
        write([INSERT_EVENT, done.splice(0).map(rowOfHeld)]);
      ends.set(key, event);
      flapping.take(event);
      last = event;
    }

    const rows = createAuditRows();
    for await (const line of lines) {
      const parsed = parseLine(splitLink(rows.take(line, undefined).row?.record ?? '')?.core ?? '');
      if (parsed?.body !== undefined) {
        const { head, body, text } = parsed;
        take({
          position: head.position,
          recordedAt: Date.parse(head.recorded_at),
          body,
          text,
          hash: head.hash,
          signature: null,
        });
      } else if (parsed?.head.kind === 'signature') {
        const signed = ends.get(chainKey(parsed.head.origin, parsed.head.stream));
        if (signed !== undefined) signed.signature = parsed.head.signature;
      } else if (parsed?.head.kind === 'left_out') {
        const event = standIn(parsed.head, last);
        if (parsed.head.withheld) withheld.set(event.hash, parsed.head.withheld.words);
        take(event);
      }
    }
    write([INSERT_EVENT, [...done, ...ends.values()].map(rowOfHeld)]);
    const heads = [...ends.values()].map(
      ({ body: { origin: of, stream, seq, hlc }, hash }): PinnedChain => ({
        origin: of,
        stream,
        seq,
        hlc,
        hash,
        publicKey: keys[of] ?? '',
      }),
    );
    write(headStatement(heads));
    const end =
      (header.flapping === undefined ? flapping.unknownFrom() : undefined) ??
      (isLive ? Date.parse(header.exported_at) : undefined);
    if (end !== undefined) write([PUT_META, [[RECORD_END, String(end)]]]);
    if (header.flapping) write([PUT_META, [[FLAPPING, JSON.stringify(header.flapping)]]]);

    const queries = createRowQueries(db, path);
    write(createKeyWriter(db, queries, () => {}).statement([]));
    const head = () => last?.position ?? 0;
    await createIndexer({ db, queries, head, write: (run) => db.transaction(run)(), onError: () => {} })();
    return { withheld };
  } finally {
    db.close();
  }
}
