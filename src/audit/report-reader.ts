/** Reads a report as Arctic wrote it, or as a spreadsheet saved it again in UTF-8: only the cells count. */
import { REPORT_COLUMNS, type Row } from './report-rows.ts';

export interface ReadRow {
  readonly line: number;
  /** Undefined: the line does not have the report's columns. */
  readonly row: Row | undefined;
}

/** RFC 4180, with any line end. Rows without any text are left out. */
function* recordsOf(
  text: string,
  delimiter: string,
): Generator<{ line: number; cells: string[] }, undefined> {
  const cell = new RegExp(
    `(?:"([^"]*(?:""[^"]*)*)"|([^${delimiter}\\r\\n]*))(${delimiter}|\\r*\\n|\\r|$)`,
    'y',
  );
  let line = 1;
  while (cell.lastIndex < text.length) {
    const record = { line, cells: [] as string[] };
    for (let end = delimiter; end === delimiter;) {
      const [, quoted, bare = '', next = ''] = cell.exec(text) ?? [];
      record.cells.push(quoted?.replaceAll('""', '"') ?? bare);
      if (quoted?.includes('\n')) line += quoted.split('\n').length - 1;
      end = next;
    }
    line += 1;
    if (record.cells.some((one) => one.trim() !== '')) yield record;
  }
}

/** The rows below the column names, which may be in any order; undefined if the file does not begin with those. */
export function readReport(bytes: Uint8Array): Iterable<ReadRow> | undefined {
  // Excel's hint at the delimiter.
  const text = new TextDecoder().decode(bytes).replace(/^"?sep=.?"?(?=[\r\n])/, '');
  for (const delimiter of ',;\t') {
    const records = recordsOf(text, delimiter);
    const names = records.next().value?.cells.map((name) => name.trim().toLowerCase()) ?? [];
    const columns = REPORT_COLUMNS.map((name) => [name, names.indexOf(name.toLowerCase())] as const);
    if (columns.some(([, at]) => at < 0)) continue;
    const known = new Set(columns.map(([, at]) => at));
    return (function* () {
      for (const { line, cells } of records) {
        const hasMore = cells.some((cell, at) => cell !== '' && !known.has(at));
        const row = Object.fromEntries(columns.map(([name, at]) => [name, cells[at] ?? ''])) as Row;
        yield { line, row: hasMore ? undefined : row };
      }
    })();
  }
  return undefined;
}
