/** The export for people: a CSV with one row per event, in words. A full export confirms it (report-check.ts). */

import type { AnyEvent } from '../../events/envelope.ts';
import { isExplanation, reasonIn } from '../../events/explanation.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { lossText } from '../../events/text/describe.ts';
import { narrate } from '../../events/text/narration.ts';
import type { Work } from '../scheduling/slices.ts';
import type { Position } from '../vocabulary/brand.ts';
import { spreadsheetRow } from '../vocabulary/text/spreadsheet.ts';
import { utcText } from '../vocabulary/time/moment.ts';
import { lapseText, lengthText, type Period } from '../vocabulary/time/period.ts';
import type { Annotator, AuditOptions, AuditSource } from './contract.ts';
import { createExtent, unheardText } from './extent.ts';
import { type ChangeReader, type EventBody, filterWords } from './format.ts';
import {
  cellsOf,
  eventRow,
  isRefusal,
  NAMING_TYPES,
  namesFor,
  REPORT_HEAD,
  ReportNames,
  type Row,
  wordsOf,
} from './report-rows.ts';
import { Annotations, summaryRows } from './report-summary.ts';

/** Stands between the sentence of an event and a remark on it. */
export const MARK = ' -- ';
/** Characters handed over at once: some forty rows, whose remarks take a few milliseconds to look up. */
const PIECE = 12 * 1024;

/** The text of a report, in pieces. */
export function* exportReport(
  log: AuditSource,
  changes: ChangeReader,
  annotator: Annotator,
  options: AuditOptions,
): Generator<string, void, void> {
  const { filter, exportedAtMs } = options;
  const head = log.head;
  const extent = createExtent(log, changes, options);
  const names = new ReportNames(changes.derivedName);
  const { nameOf } = names;
  const annotations = new Annotations();
  const annotation = (row: Partial<Row>): string => {
    annotations.add(row);
    return spreadsheetRow(cellsOf(row));
  };
  changes.exclude(log.forks(head));
  for (const page of log.pages({ types: NAMING_TYPES, until: head }))
    for (const event of page) names.foresee(event);
  let explanation: Parameters<typeof reasonIn>[0];
  yield REPORT_HEAD;
  for (const page of log.rows({ until: head })) {
    let piece = '';
    for (const stored of page) {
      const [position, recordedAtMs, , text, hash] = stored;
      const body = JSON.parse(text) as EventBody;
      const change = changes.take(body);
      names.follow(body, change);
      const event = { ...body, position } as AnyEvent;
      if (isExplanation(event) && event.version === 1 && !isRefusal(change)) explanation = event;
      if (!extent.take(stored, body).wanted) continue;
      const words = wordsOf(body, change, namesFor(body, nameOf), narrate);
      const reason = reasonIn(explanation, event);
      const row = eventRow({ body, recordedAtMs, hash }, words, nameOf);
      const remarks = [
        ...(extent.isLate(body) ? [`arrived late, ${utcText(recordedAtMs)}`] : []),
        ...annotator.conflictsOf(body, position as Position, nameOf),
        ...(reason === undefined ? [] : [`reason: ${reason}`]),
      ];
      piece +=
        remarks.length === 0
          ? spreadsheetRow(cellsOf(row))
          : annotation({ ...row, Event: [row.Event, ...remarks].join(MARK) });
      if (piece.length < PIECE) continue;
      yield piece;
      piece = '';
    }
    yield piece;
  }

  const Host = nameOf(log.origin) ?? log.origin;
  const Time = utcText(exportedAtMs);
  const statement = {
    exporter: log.origin,
    exported_at: new Date(exportedAtMs).toISOString(),
    head,
    filter,
    ...extent.finish(),
  };
  const hasPeriods = filter.types === null && filter.actor === null;
  if (hasPeriods) {
    for (const period of yield* silently(annotator.periodsIn(filter)))
      yield annotation({ ...periodRow(period, nameOf), Host });
    for (const id of yield* silently(annotator.otherEnds())) {
      const other = nameOf(id) ?? id;
      const Event = `this report lacks the periods of traffic that ${other} recorded as an entry or exit; its own report has them`;
      yield annotation({ Time, Host, Event, Type: 'report.lacking' });
    }
  }
  for (const loss of statement.losses ?? [])
    yield annotation({
      Time: utcText(loss.until),
      Host,
      Event: `${Host} ${lossText(loss)}`,
      Type: 'report.lost',
    });
  for (const member of statement.unheard)
    yield annotation({ Time, Host, Event: unheardText(member), Type: 'report.unheard' });
  const Event = `end of the report: the log up to position ${head}, ${filterWords(filter).join(', ') || 'not filtered'}${hasPeriods ? `; the periods of traffic are those that ${Host} recorded` : ''}`;
  for (const row of summaryRows(statement, { Time, Host, Event }, annotations, options.seal))
    yield spreadsheetRow(cellsOf(row));
}

/** Yields an empty piece at each pause of the work. */
function* silently<Result>(work: Work<Result>): Generator<string, Result, void> {
  let step = work.next();
  for (; step.done !== true; step = work.next()) yield '';
  return step.value;
}

export function periodRow(period: Period, nameOf: NameOf): Partial<Row> {
  const { service_id, from, until, traffic } = period;
  const length =
    until === null
      ? 'not ended'
      : `${lengthText(Date.parse(until) - Date.parse(from))}, until ${utcText(until)}`;
  return {
    Time: utcText(from),
    Event: `service ${nameOf(service_id) ?? service_id}: ${lapseText(period)}; ${length}`,
    Type: `traffic.${traffic}`,
  };
}
