/** Compares a report with a full export: each cell of each row, and then the events that have no row. */

import type { StoredEvent } from '../../events/envelope.ts';
import { faultOf } from '../../events/gate/readable.ts';
import { chainKey } from '../../events/log/heads.ts';
import { hasUnknownWords, narrateAsReleased } from '../../events/old-formats/report-words.ts';
import { signatureBytes } from '../../events/proof/ed25519.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { narrate } from '../../events/text/narration.ts';
import { inert } from '../vocabulary/text/spreadsheet.ts';
import {
  type AuditFilter,
  type ChangeReader,
  type EventBody,
  type HeaderLine,
  splitLink,
  type Words,
} from './format.ts';
import { createAuditKeys } from './keys.ts';
import { parseLine } from './line.ts';
import { MARK } from './report.ts';
import { createDemand, type Listed } from './report-gaps.ts';
import type { ReadRow } from './report-reader.ts';
import {
  eventRow,
  isRefusal,
  namesFor,
  REPORT_COLUMNS,
  ReportNames,
  type Row,
  wordsOf,
} from './report-rows.ts';
import { Annotations, readSummary, SUMMARY_TYPE, type Summary } from './report-summary.ts';
import { createAuditRows } from './rows.ts';
import type { AuditFault } from './verify.ts';
import { forksIn } from './verify.ts';

export interface ReportVerdict {
  readonly faults: readonly AuditFault[];
  /** Rows of events. */
  readonly rows: number;
  /** Undefined for a plain report of 1.5 to 1.11. */
  readonly summary: Summary | undefined;
  readonly sealed: boolean;
  /** Events of the report's period that have no row, although that is no fault; in words. */
  readonly absent: readonly string[];
  /** Rows whose words an export without the license cannot confirm, because one of the two files is older. */
  readonly unconfirmed: number;
}

export interface FullExport {
  readonly header: HeaderLine;
  /** Its keys follow from root keys, so a report without a seal is a fault. */
  readonly pinned: boolean;
  /** The lines of the verified export; called several times. */
  read(): AsyncIterable<string>;
}

interface Numbered {
  readonly line: number;
  readonly row: Row;
}

/** The types that an export without the license withholds. */
const WITHHELD = ['cluster.created', 'license.installed', 'peer.forked'];

/** @param period every event in it must have a row */
export async function checkReport(
  given: Iterable<ReadRow>,
  full: FullExport,
  period: Pick<AuditFilter, 'since' | 'until'>,
  changes: ChangeReader,
): Promise<ReportVerdict> {
  const faults: AuditFault[] = [];
  const open = new Map<string, Numbered>();
  const notes: Numbered[] = [];
  const closing: Numbered[] = [];
  let end = 1;
  for (const { line, row } of given) {
    end = line;
    if (row === undefined)
      faults.push({ line, what: 'the line is not a row of a report: it has text outside the ten columns' });
    else if (row.Type === SUMMARY_TYPE) closing.push({ line, row });
    else if (row.Hash === '') notes.push({ line, row });
    else if (open.has(row.Hash))
      faults.push({ line, what: `the row repeats the hash of line ${open.get(row.Hash)?.line}` });
    else open.set(row.Hash, { line, row });
  }
  const stated = readSummary(closing.map(({ row }) => row));
  const summary = stated?.summary;
  const summaryFault = (what: string) => faults.push({ line: closing.at(-1)?.line ?? end, what });
  if (stated === undefined && closing.length > 0) summaryFault('the summary was altered');
  if (closing.length === 0)
    for (const { line } of notes)
      faults.push({ line, what: 'the row has no hash, and the report has no summary that covers it' });

  const rows = open.size;
  const demand = createDemand(summary, period);
  changes.exclude(forksIn(full.header));
  const names = new ReportNames(changes.derivedName);
  /** A report of 1.7 took names from refused events too. */
  const released = new ReportNames();
  for await (const event of eventsOf(full.read())) {
    if (typeof event === 'string') continue;
    if (event.content !== undefined) {
      const { body, change } = event.content;
      released.foresee(body);
      if (faultOf(body as StoredEvent) === undefined && !isRefusal(change)) names.foresee(body);
    }
    demand.survey(event, open.has(event.hash));
  }

  const annotations = new Annotations();
  const absent: string[] = [];
  let unconfirmed = 0;
  for await (const event of eventsOf(full.read())) {
    if (typeof event === 'string') {
      if (WITHHELD.includes(open.get(event)?.row.Type ?? '') && open.delete(event)) unconfirmed += 1;
      continue;
    }
    if (event.content !== undefined) {
      changes.take(event.content.body);
      for (const one of [names, released]) one.follow(event.content.body, event.content.change);
    }
    const found = open.get(event.hash);
    open.delete(event.hash);
    const rowOf = (nameOf: NameOf, tell: typeof narrate) =>
      eventRow(event, event.words(nameOf, tell), nameOf);
    if (found === undefined) {
      const need = demand.of(event);
      if (need === undefined) continue;
      const { Time, Event, Actor, Host } = rowOf(names.nameOf, narrate);
      const what = `${Time}, ${Event} (by ${Actor} on ${Host})`;
      if (need === 'required') faults.push({ line: end, what: `a row is missing: ${what}` });
      else absent.push(what);
      continue;
    }
    const { line, row } = found;
    // The older words of a withheld event quote its data, which the export lacks.
    const isUnconfirmed = event.content === undefined && hasUnknownWords(event.body.type, row.Event);
    const [usual, other] = closing.length > 0 ? [narrate, narrateAsReleased] : [narrateAsReleased, narrate];
    const due = rowOf(names.nameOf, usual);
    if (REPORT_COLUMNS.every((column) => row[column] === inert(due[column]))) continue;
    const forms = [
      names.nameOf,
      names.nameThen,
      released.givenName,
      namesFor(event.body, names.nameOf),
    ].flatMap((nameOf) => [usual, other].map((tell) => rowOf(nameOf, tell)));
    for (const column of REPORT_COLUMNS) {
      if (forms.some((form) => row[column] === inert(form[column]))) continue;
      if (isUnconfirmed && column === 'Event') {
        unconfirmed += 1;
        if (closing.length > 0 && row.Event.includes(MARK)) annotations.add(row);
      } else if (
        column === 'Event' &&
        closing.length > 0 &&
        forms.some(({ Event }) => row.Event.startsWith(inert(Event) + MARK))
      )
        annotations.add(row);
      else
        faults.push({
          line,
          what: `column ${column} differs from the export, which has "${inert(due[column])}"`,
        });
    }
  }
  for (const { line } of open.values()) faults.push({ line, what: 'the export has no event with this hash' });

  const { exporter, keys } = full.header;
  let sealed = false;
  if (stated !== undefined) {
    for (const row of [...notes.map((note) => note.row), stated.told]) annotations.add(row);
    if (annotations.digest() !== stated.summary.annotations)
      summaryFault('a period of traffic, a remark on an event or a note was removed, added or altered');
    const { seal } = stated;
    sealed =
      seal !== undefined &&
      createAuditKeys(keys, []).verify(exporter, seal.message, signatureBytes(seal.signature)) === true;
    if (stated.summary.exporter !== exporter)
      summaryFault(`the report is of ${stated.summary.exporter}, but the export is of ${exporter}`);
    else if (seal !== undefined && !sealed)
      summaryFault("the seal is not the exporter's: the summary was altered, or the seal was");
    else if (!sealed && full.pinned)
      summaryFault('the report is not sealed: its summary may have been altered');
    else if (
      stated.summary.covers.some(
        (one) => one.first_hlc !== null && one.last_seq > demand.lengthOf(chainKey(one.origin, one.stream)),
      )
    )
      summaryFault('the export is older than the report; export again');
  }
  return { faults: faults.sort((a, b) => a.line - b.line), rows, summary, sealed, absent, unconfirmed };
}

interface Exported extends Listed {
  /** Undefined for an event that contains the license. */
  readonly content?: { readonly body: EventBody; readonly change: Parameters<typeof narrate>[1] };
  words(nameOf: NameOf, tell: typeof narrate): Words;
}

/** The events of an export. An event of which it has nothing but the hash is that hash. */
async function* eventsOf(lines: AsyncIterable<string>): AsyncGenerator<Exported | string> {
  const rows = createAuditRows();
  for await (const text of lines) {
    const parsed = parseLine(splitLink(rows.take(text, undefined).row?.record ?? '')?.core ?? '');
    if (parsed?.body !== undefined) {
      const { body, head } = parsed;
      const { position, hash } = head;
      const change = { before: JSON.parse(head.before), after: JSON.parse(head.after) };
      const words: Exported['words'] = (nameOf, tell) => wordsOf(body, change, nameOf, tell);
      yield {
        body,
        position,
        recordedAtMs: Date.parse(head.recorded_at),
        hash,
        content: { body, change },
        words,
      };
    } else if (parsed?.head.kind === 'left_out') {
      const { origin, stream, first_seq: seq, hashes, withheld } = parsed.head;
      if (withheld === undefined) {
        yield* hashes;
        continue;
      }
      const {
        position,
        hlc,
        type,
        actor,
        words: [sentence, before, after],
      } = withheld;
      const named = (nameOf: NameOf) => sentence.replaceAll(/\bpeer_\w+/g, (id) => nameOf(id) ?? id);
      const body = { origin, stream, seq, hlc, type, actor };
      yield {
        body,
        position,
        recordedAtMs: 0,
        hash: hashes[0] ?? '',
        words: (nameOf) => [named(nameOf), before, after],
      };
    }
  }
}
