import { splitLink } from './format.ts';
import { parseLine } from './line.ts';
import { REPORT_COLUMNS, type Reported, ReportNames, readReportRow, reportCells } from './report.ts';
import { createAuditRows } from './rows.ts';
import type { AuditFault } from './verify.ts';

/**
 * Compares each cell of a report with the cell that a full export gives for the event with that hash.
 * @param rows the lines of the report after its head
 * @param readExport the lines of a verified export; called twice
 */
export async function checkReport(
  rows: readonly string[],
  readExport: () => AsyncIterable<string>,
): Promise<readonly AuditFault[]> {
  const faults: AuditFault[] = [];
  const open = new Map<string, { readonly line: number; readonly cells: readonly string[] }>();
  rows.forEach((text, index) => {
    const line = index + 2;
    const cells = readReportRow(text.replace(/\r$/, ''));
    const hash = cells?.at(-1) ?? '';
    if (cells === undefined) faults.push({ line, what: 'the line is not a row of a report' });
    else if (open.has(hash))
      faults.push({ line, what: `the row repeats the hash of line ${open.get(hash)?.line}` });
    else open.set(hash, { line, cells });
  });
  const names = new ReportNames();
  for await (const { body } of eventsOf(readExport())) names.foresee(body);
  for await (const event of eventsOf(readExport())) {
    names.follow(event);
    const row = open.get(event.hash);
    if (row === undefined) continue;
    open.delete(event.hash);
    const due = reportCells(event, names.nameOf);
    REPORT_COLUMNS.forEach((column, at) => {
      if (row.cells[at] !== due[at] && row.cells[at] !== reportCells(event, names.nameThen)[at])
        faults.push({
          line: row.line,
          what: `column ${column} differs from the export, which has "${due[at]}"`,
        });
    });
  }
  for (const { line } of open.values()) faults.push({ line, what: 'the export has no event with this hash' });
  return faults.sort((a, b) => a.line - b.line);
}

async function* eventsOf(lines: AsyncIterable<string>): AsyncGenerator<Reported> {
  const rows = createAuditRows();
  for await (const text of lines) {
    const parsed = parseLine(splitLink(rows.take(text, undefined).row?.record ?? '')?.core ?? '');
    if (parsed?.body === undefined) continue;
    const { before, after, recorded_at, hash } = parsed.head;
    const change = { before: JSON.parse(before), after: JSON.parse(after) };
    yield { body: parsed.body, change, recordedAtMs: Date.parse(recorded_at), hash };
  }
}
