import { chainKey } from '../../events/log/heads.ts';
import type { EventRow } from '../../events/log/rows.ts';
import { narrate } from '../../events/text/narration.ts';
import { openSummary } from '../../events/time/flapping.ts';
import type { PeerId, Position } from '../vocabulary/brand.ts';
import type { Stream } from '../vocabulary/stream.ts';
import { isoTime, timeText } from '../vocabulary/time/hlc.ts';
import { isPosition } from '../vocabulary/time/moment.ts';
import type { AuditOptions, AuditSource } from './contract.ts';
import { CSV_HEAD, type CsvRows, createCsvRows, csvEventCells, csvPlainCells } from './csv.ts';
import { createExtent } from './extent.ts';
import {
  AUDIT_FORMAT,
  type AuditLine,
  type ChainSpan,
  type ChangeReader,
  closeLine,
  coreOf,
  type EventBody,
  type EventPrefix,
  eventCore,
  FIRST_LINK,
  isWhole,
  KEY_TYPES,
  type LeftOutLine,
  linkOf,
  sealMessage,
} from './format.ts';
import { wordsOf } from './report-rows.ts';
import { licensePositions, type Place } from './selection.ts';
import { cosignedIn, shownRange } from './witnesses.ts';

/** Events of one chain between two signatures that are verified: what cannot be told apart when a forger was at work. */
const SIGNATURE_EVERY = 128;
/** Hashes in one line. */
const LEFT_OUT_MOST = 256;
/** Characters handed over at once. */
const CHUNK = 64 * 1024;

/**
 * The text of an export, in pieces, of the log as it is when this begins. Reads page by page, so that writers are not held
 * up; memory does not grow with the history. Throws what reading throws, and then there is no trailer.
 */
export function* exportAudit(
  source: AuditSource,
  changes: ChangeReader,
  options: AuditOptions,
): Generator<string, void, void> {
  const { filter } = options;
  // Before the head, so that no checkpoint covers more than the export.
  const cosigned = options.witnesses ? cosignedIn(source) : undefined;
  const shown = cosigned && shownRange(source, filter);
  const head = source.head;
  const withheld = filter.without_license ? licensePositions(source, head) : undefined;
  const extent = createExtent(source, changes, options);
  const writer = new Writer(options.format);
  const sealedBy = options.seal === undefined ? null : source.origin;
  const end = filter.until !== null && isPosition(filter.until) ? Math.min(Number(filter.until), head) : head;
  // No later ones: who folds a complete export anew finds in it those that were known by its end.
  const forks = source.forks(end as Position);
  changes.exclude(forks);
  writer.plain({
    line: writer.next,
    kind: 'header',
    format: AUDIT_FORMAT,
    exported_at: new Date(options.exportedAtMs).toISOString(),
    exporter: source.origin,
    head,
    filter,
    complete: isWhole(filter) && withheld === undefined,
    fold_version: changes.version,
    forks: Object.fromEntries(forks),
    sealed_by: sealedBy,
    keys: Object.fromEntries(source.chains().map(({ origin, publicKey }) => [origin, publicKey])),
    ...(cosigned && {
      cosigned,
      ...(isWhole(filter) && end === head && { flapping: openSummary(source) ?? null }),
    }),
  });
  const chains = new Map<string, ExportedChain>();
  const statements = lastStatements(source, head);
  for (const page of source.rows({ until: head })) {
    for (const row of page) {
      const body = JSON.parse(row[3]) as EventBody;
      const change = changes.take(body);
      const { place, wanted } = extent.take(row, body);
      const key = chainKey(body.origin, body.stream);
      let chain = chains.get(key);
      if (chain === undefined) {
        const lastStatement = cosigned && body.origin === source.origin ? head : (statements.get(key) ?? 0);
        if (place !== 'inside' && row[0] > lastStatement) continue;
        chain = new ExportedChain(body, lastStatement, writer);
        chains.set(key, chain);
      }
      const isContext = KEY_TYPES.has(body.type) || (body.stream === 'local' && shown?.(body.seq) === true);
      if (withheld?.has(row[0])) chain.withhold(row, body, wanted ? change : undefined, place);
      else chain.take(row, body, wanted ? change : undefined, place, isContext);
      if (writer.size >= CHUNK) yield writer.drain();
    }
    // Also where nothing is written for long: who pulls gets a turn for every page.
    yield writer.drain();
  }
  for (const chain of chains.values()) chain.end();
  const { counts } = writer;
  const spans = [...chains.values()].map((chain) => chain.span());
  const link = writer.plain({
    line: writer.next,
    kind: 'trailer',
    ...counts,
    chains: spans,
    extent: extent.finish(),
  });
  if (options.seal !== undefined && sealedBy !== null) {
    const signature = Buffer.from(options.seal.sign(sealMessage(link))).toString('base64');
    writer.plain({ line: writer.next, kind: 'seal', peer_id: sealedBy, signature });
  }
  yield writer.drain();
}

/**
 * Positions of the last event of each chain that says whose key is whose. Whatever the range, an export has all of those, or a
 * member could be believed in one of a log and not in another: so every chain that has any is in it from the first event to there.
 */
function lastStatements(source: AuditSource, head: Position): ReadonlyMap<string, number> {
  const last = new Map<string, number>();
  for (const page of source.rows({ types: [...KEY_TYPES], until: head }))
    for (const [position, , , text] of page) {
      const { origin, stream } = JSON.parse(text) as EventBody;
      last.set(chainKey(origin, stream), position);
    }
  return last;
}

/** Writes numbered, linked lines. */
class Writer {
  readonly counts = { events: 0, context: 0, left_out: 0, signatures: 0 };
  next = 1;
  size = 0;
  readonly #csv: CsvRows | undefined;
  #parts: string[] = [];
  #link = FIRST_LINK;

  constructor(format: AuditOptions['format']) {
    this.#csv = format === 'csv' ? createCsvRows() : undefined;
    if (this.#csv !== undefined) this.#parts.push(`${CSV_HEAD}\r\n`);
  }

  plain(line: AuditLine): string {
    const record = this.#close(coreOf(line));
    this.#push(this.#csv?.write(csvPlainCells(line.line, line.kind), record) ?? record);
    return this.#link;
  }

  event(prefix: EventPrefix, bodyText: string, body: EventBody): void {
    const record = this.#close(eventCore(prefix, bodyText));
    this.#push(this.#csv?.write(csvEventCells(prefix, body), record) ?? record);
  }

  drain(): string {
    const text = this.#parts.join('');
    this.#parts = [];
    this.size = 0;
    return text;
  }

  #close(core: string): string {
    this.#link = linkOf(this.#link, core);
    this.next += 1;
    return closeLine(core, this.#link);
  }

  #push(text: string): void {
    this.#parts.push(text, this.#csv === undefined ? '\n' : '\r\n');
    this.size += text.length;
  }
}

/** What one chain has come to in the export, and what is still owed for it. */
class ExportedChain {
  readonly #origin: PeerId;
  readonly #stream: Stream;
  readonly #first: number;
  readonly #lastStatement: number;
  readonly #writer: Writer;
  #seq: number;
  #hash = '';
  /** Of the event at `#seq`, where that ends a transaction. */
  #signature: string | null = null;
  /** Events written since the last signature line. */
  #unproven = 0;
  #leftOut: string[] = [];
  #leftOutFirst = 0;
  #endsLeftOut = false;

  /** `lastStatement`: position up to which the chain is needed whatever the range. */
  constructor(first: EventBody, lastStatement: number, writer: Writer) {
    this.#origin = first.origin;
    this.#stream = first.stream;
    this.#first = first.seq;
    this.#seq = first.seq - 1;
    this.#lastStatement = lastStatement;
    this.#writer = writer;
  }

  /** `change` is undefined for an event outside the filter. `isContext`: a proof needs its content even then. */
  take(
    row: EventRow,
    body: EventBody,
    change: ReturnType<ChangeReader['take']> | undefined,
    place: Place,
    isContext: boolean,
  ): void {
    // A transaction is proven by the signature at its end, so what was begun is written to there.
    const owed = this.#unproven > 0 && this.#signature === null;
    if (place === 'after' && !owed && row[0] > this.#lastStatement) return;
    if (change !== undefined || owed || isContext) this.#write(row, body, change);
    else this.#leaveOut(row, body);
  }

  /** Leaves an event out even where a proof would show it. The earlier events of its transaction must be withheld too. */
  withhold(
    row: EventRow,
    body: EventBody,
    change: ReturnType<ChangeReader['take']> | undefined,
    place: Place,
  ): void {
    if (place === 'after' && row[0] > this.#lastStatement) return;
    this.#flushLeftOut();
    this.#leaveOut(row, body);
    if (change === undefined) return;
    const { hlc, type, actor } = body;
    const words = wordsOf(body, change, () => undefined, narrate);
    this.#flushLeftOut({ withheld: { position: row[0], hlc, type, actor, words } });
  }

  /** Everything up to here is proven when this returns. */
  end(): void {
    this.#flushLeftOut();
    if (this.#unproven > 0 || this.#endsLeftOut) this.#prove();
  }

  span(): ChainSpan {
    return {
      origin: this.#origin,
      stream: this.#stream,
      first_seq: this.#first,
      last_seq: this.#seq,
      last_hash: this.#hash,
    };
  }

  #write(row: EventRow, body: EventBody, change: ReturnType<ChangeReader['take']> | undefined): void {
    this.#flushLeftOut();
    const kind = change === undefined ? 'context' : 'event';
    const prefix: EventPrefix = {
      line: this.#writer.next,
      kind,
      position: row[0],
      time: timeText(body.hlc),
      recorded_at: isoTime(row[1]),
      before: JSON.stringify(change?.before ?? null),
      after: JSON.stringify(change?.after ?? null),
      hash: row[4],
    };
    this.#writer.event(prefix, row[3], body);
    if (change === undefined) this.#writer.counts.context += 1;
    else this.#writer.counts.events += 1;
    this.#advance(row, body);
    this.#endsLeftOut = false;
    this.#unproven += 1;
    if (this.#unproven >= SIGNATURE_EVERY) this.#prove();
  }

  #leaveOut(row: EventRow, body: EventBody): void {
    if (this.#unproven > 0) this.#prove();
    if (this.#leftOut.length === 0) this.#leftOutFirst = body.seq;
    this.#leftOut.push(row[4]);
    this.#advance(row, body);
    this.#endsLeftOut = true;
    if (this.#leftOut.length >= LEFT_OUT_MOST) this.#flushLeftOut();
  }

  #advance(row: EventRow, body: EventBody): void {
    this.#seq = body.seq;
    this.#hash = row[4];
    this.#signature = row[5];
  }

  #flushLeftOut(more: Pick<LeftOutLine, 'withheld'> = {}): void {
    if (this.#leftOut.length === 0) return;
    this.#writer.plain({
      line: this.#writer.next,
      kind: 'left_out',
      origin: this.#origin,
      stream: this.#stream,
      first_seq: this.#leftOutFirst,
      hashes: this.#leftOut,
      ...more,
    });
    this.#writer.counts.left_out += this.#leftOut.length;
    this.#leftOut = [];
  }

  #prove(): void {
    if (this.#signature === null) return;
    this.#writer.counts.signatures += 1;
    this.#unproven = 0;
    this.#writer.plain({
      line: this.#writer.next,
      kind: 'signature',
      origin: this.#origin,
      stream: this.#stream,
      seq: this.#seq,
      hash: this.#hash,
      signature: this.#signature,
    });
  }
}
