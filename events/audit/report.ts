/**
 * The export for people: a CSV with one row per event, in words. It proves nothing by itself. Each row follows from the events up to
 * it and carries the event's hash, so a full export can confirm it (report-check.ts).
 */
import { actorName, bootstrapName, type NameOf, printable } from '../describe.ts';
import type { AnyEvent } from '../envelope.ts';
import { timeOf } from '../hlc.ts';
import type { LogReader } from '../log/contract.ts';
import { utcText } from '../moment.ts';
import { type FieldChange, fieldsText, narrate } from '../narration.ts';
import { upcast } from '../upcast.ts';
import type { AuditFilter, ChangeReader, EventBody } from './format.ts';
import { fits, rangeOf } from './selection.ts';

export const REPORT_COLUMNS = [
  'Time',
  'Actor',
  'Source address',
  'Host',
  'Event',
  'Before',
  'After',
  'Type',
  'Actor id',
  'Hash',
] as const;

const rowText = (cells: readonly string[]): string =>
  cells.map((cell) => `"${cell.replaceAll('"', '""')}"`).join(',');

/** Without the byte order mark, Excel does not read the file as UTF-8. */
export const REPORT_HEAD = `\ufeff${rowText(REPORT_COLUMNS)}`;

/** The cells of a row; undefined if a report would not write it so. */
export function readReportRow(text: string): readonly string[] | undefined {
  const cells = [...text.matchAll(/"([^"]*(?:""[^"]*)*)",?/gy)].map(([, cell = '']) =>
    cell.replaceAll('""', '"'),
  );
  return cells.length === REPORT_COLUMNS.length && rowText(cells) === text ? cells : undefined;
}

/** An apostrophe disarms a formula. Spreadsheets in many locales also start a new cell at a semicolon. */
const inert = (cell: string): string => printable(cell).replaceAll(/(^|;)(?=[\s"]*[=+\-@])/g, "$1'");

/** One line of CSV in which no cell is a formula. */
export const spreadsheetRow = (cells: readonly string[]): string => `${rowText(cells.map(inert))}\r\n`;

/** One event as a log or a full export has it. */
export interface Reported {
  readonly body: EventBody;
  readonly change: FieldChange;
  readonly recordedAtMs: number;
  readonly hash: string;
}

export function reportCells(
  { body, change, recordedAtMs, hash }: Reported,
  nameOf: NameOf,
): readonly string[] {
  const event = { ...body, data: upcast(body.type, body.version, body.data) ?? body.data } as AnyEvent;
  return [
    utcText(body.stream === 'local' ? recordedAtMs : timeOf(body.hlc)),
    actorName(body.actor, nameOf),
    body.actor.address ?? '',
    nameOf(body.origin) ?? body.origin,
    narrate(event, change, nameOf),
    fieldsText(change.before, nameOf),
    fieldsText(change.after, nameOf),
    body.type,
    body.actor.id ?? '',
    hash,
  ].map(inert);
}

const NAMING_TYPES = ['peer.registered', 'credential.named'];

/** Names in a report are those at the time of the event. A peer or credential that had none yet has the first one it got later. */
export class ReportNames {
  readonly #first = new Map<string, string>();
  readonly #current = new Map<string, string>();
  readonly #defaults = new Map<string, string>();

  /** First pass over the events. */
  foresee({ type, entity, data }: EventBody): void {
    if (NAMING_TYPES.includes(type) && !this.#first.has(entity))
      this.#first.set(entity, String(data['name']));
  }

  /** Second pass, before the row of the event is made. */
  follow({ body: { type, entity, origin, data }, change }: Reported): void {
    const after: { readonly id?: unknown; readonly name?: unknown } = change.after ?? {};
    const name = entity.startsWith('rte_') ? after.id : after.name;
    if (name != null) this.#current.set(entity, String(name));
    if (type === 'credential.created' && data['shared'] === true)
      this.#defaults.set(entity, bootstrapName(this.nameOf(origin) ?? origin));
  }

  readonly nameOf: NameOf = (id) => this.#current.get(id) ?? this.#first.get(id) ?? this.#defaults.get(id);
  /** As in a report that was written before the later name was given. */
  readonly nameThen: NameOf = (id) => this.#current.get(id) ?? this.#defaults.get(id);
}

/** The text of a report, one piece for each page of the log. */
export function* exportReport(
  log: Pick<LogReader, 'head' | 'rows' | 'positionAt' | 'forks'>,
  changes: ChangeReader,
  filter: AuditFilter,
): Generator<string, void, void> {
  const until = log.head;
  const placeOf = rangeOf(filter, log);
  const types = filter.types === null ? undefined : new Set(filter.types);
  const names = new ReportNames();
  changes.exclude(log.forks(until));
  for (const page of log.rows({ types: NAMING_TYPES, until }))
    for (const row of page) names.foresee(JSON.parse(row[3]));
  yield `${REPORT_HEAD}\r\n`;
  for (const page of log.rows({ until })) {
    let piece = '';
    for (const [position, recordedAtMs, , text, hash] of page) {
      const body = JSON.parse(text) as EventBody;
      const event = { body, change: changes.take(body), recordedAtMs, hash };
      names.follow(event);
      if (placeOf(position, body) === 'inside' && fits(body, types, filter.actor))
        piece += `${rowText(reportCells(event, names.nameOf))}\r\n`;
    }
    yield piece;
  }
}
