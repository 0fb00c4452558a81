/**
 * Compares the report of a bundle with the one that its records give.
 *
 * A later release may reword a sentence or regroup incidents, so it cannot compare an older report byte for byte. It then compares
 * what no release may change: the periods, the totals, the gaps, the page's layout, and the rows of changes and plaintext. A bundle
 * counts as older only if the collector's own signed history says so too, so nobody gains by naming another version in it.
 */

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { FILES, FIRST_FORMAT, THIRD_FORMAT } from '../../src/audit/bundle.ts';
import { reportPage } from '../../src/audit/report-page.ts';
import { type ReportSummary, readReportSummary } from '../../src/audit/summary.ts';
import { availabilityLines } from '../../src/report/sites.ts';
import { PERIOD_COLUMNS } from '../../src/report/summary.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import { linesOf } from '../files/audit-files.ts';
import { counted } from '../text/audit-verdict.ts';
import { type OpenedBundle, textIn } from './bundle.ts';
import type { Findings } from './findings.ts';
import { type Report, ROUTE_IDENTITY, routeLines } from './report.ts';

export interface ReportCheck {
  /** `exact`: every byte. `figures`: all but the sentences. `rows`: only that report.csv has the changes and the plaintext. */
  readonly level: 'exact' | 'figures' | 'rows';
  readonly faults: readonly string[];
  readonly warnings: readonly string[];
}

const sumOf = (pieces: readonly string[]): string =>
  pieces.reduce((sum, piece) => sum.update(piece), createHash('sha256')).digest('hex');

/** The first cells of a row in which every cell is quoted. */
function cellsIn(line: string, count: number): readonly string[] {
  const cells: string[] = [];
  for (let start = line.indexOf('"'); start >= 0 && cells.length < count;) {
    let end = line.indexOf('"', start + 1);
    while (end >= 0 && line[end + 1] === '"') end = line.indexOf('"', end + 2);
    if (end < 0) break;
    cells.push(line.slice(start + 1, end));
    start = line.startsWith(',"', end + 1) ? end + 2 : -1;
  }
  return cells;
}

/** A change by its hash, and a period of plaintext by its time and host. */
function keyOf(line: string): string {
  const [time, , , host, , , , type, , hash = ''] = cellsIn(line, 10);
  return type === 'traffic.direct' ? `${time} ${host}` : hash;
}

/** Whether the first cells of a file's rows are those of these rows. */
async function hasRows(path: string, rows: readonly string[], cells: number): Promise<boolean> {
  let at = 0;
  for await (const line of linesOf(path))
    if (!isDeepStrictEqual(cellsIn(line, cells), cellsIn(rows[at++] ?? '', cells))) return false;
  return at === rows.length;
}

async function missingRows(path: string, essential: readonly string[]): Promise<readonly string[]> {
  const wanted = new Map<string, number>();
  for (const key of essential.map(keyOf)) wanted.set(key, (wanted.get(key) ?? 0) + 1);
  for await (const line of linesOf(path)) {
    const key = keyOf(line);
    if (wanted.has(key)) wanted.set(key, Math.max(0, (wanted.get(key) ?? 0) - 1));
  }
  const count = [...wanted.values()].reduce((sum, one) => sum + one, 0);
  return count === 0
    ? []
    : [`${FILES.report} lacks ${counted(count, 'row')} of changes or plaintext that the histories have`];
}

const figuresOf = ({
  collector,
  exported_at,
  since,
  until,
  opening,
  services,
  records,
  lacking,
}: ReportSummary) => ({
  opening: opening && {
    ...opening,
    readable: opening.readable.map(({ causes: _, ...figures }) => figures),
    rules: opening.rules.map(({ text: _, ...figures }) => figures),
    routes: opening.routes.map(({ flows: _, ...figures }) => figures),
  },
  ...{ collector, exported_at, since, until, services, records },
  lacking: lacking.map(({ reason: _, ...stretch }) => stretch),
});

/** @param version of this program */
export async function checkReport(
  { index, parts, records }: OpenedBundle,
  findings: Findings,
  report: Report,
  version: string,
): Promise<ReportCheck> {
  const pathOf = (name: string): string => parts.get(name)?.path ?? '';
  const edited = (name: string): string => `${name} does not follow from the histories in the bundle`;
  if (index.format === FIRST_FORMAT) {
    const missing = await missingRows(pathOf(FILES.report), report.essential);
    // An older program can still make such a bundle with a newer agent.
    return !isOlder(records.version, '1.10.0')
      ? { level: 'rows', faults: missing, warnings: [] }
      : { level: 'rows', faults: [], warnings: missing };
  }

  const differing = [...report.files].flatMap(([name, pieces]) =>
    sumOf(pieces) === parts.get(name)?.sha256 ? [] : name,
  );
  const isOld =
    isOlder(index.written_by, version) &&
    isOlder(records.version, version) &&
    !isOlder(index.written_by, '1.10.0');
  const hasRoutes = await hasRows(
    pathOf(FILES.routes),
    await routeLines(findings.own, () => ''),
    ROUTE_IDENTITY,
  );
  if (differing.length === 0 && hasRoutes) return { level: 'exact', faults: [], warnings: [] };
  if (!isOld) {
    const isOther = isOlder(index.written_by, version) || isOlder(version, index.written_by);
    const advice = `The bundle claims that Arctic ${index.written_by} wrote it. Verify it with that version, or export it again`;
    const faults = [...differing, ...(hasRoutes ? [] : [FILES.routes])].map(edited);
    return { level: 'exact', faults, warnings: isOther ? [advice] : [] };
  }

  const summary = readReportSummary(textIn(parts, FILES.summary));
  // This release does not infer the figures by site as 1.11 did. The page and availability.csv must still agree with them.
  const inferred =
    index.format === THIRD_FORMAT && summary?.opening ? { opening: summary.opening } : undefined;
  const passed = {
    [FILES.summary]:
      summary !== undefined &&
      isDeepStrictEqual(figuresOf(summary), figuresOf({ ...report.summary, ...inferred })),
    [FILES.page]: summary !== undefined && sumOf([reportPage(summary)]) === parts.get(FILES.page)?.sha256,
    [FILES.periods]: await hasRows(
      pathOf(FILES.periods),
      report.files.get(FILES.periods) ?? [],
      PERIOD_COLUMNS.length - 1,
    ),
    [FILES.availability]: inferred
      ? sumOf(availabilityLines(inferred.opening.sites)) === parts.get(FILES.availability)?.sha256
      : !differing.includes(FILES.availability),
    [FILES.routes]: hasRoutes,
  };
  const faults = Object.entries(passed).flatMap(([name, isPassed]) => (isPassed ? [] : edited(name)));
  return {
    level: 'figures',
    faults: [...faults, ...(await missingRows(pathOf(FILES.report), report.essential))],
    warnings: [],
  };
}
