import { createReadStream } from 'node:fs';
import type { HeaderLine } from '../../events/audit/format.ts';
import { REPORT_HEAD } from '../../events/audit/report.ts';
import { checkReport } from '../../events/audit/report-check.ts';
import {
  type AuditReport,
  createAuditVerifier,
  MOST_FAULTS,
  MOST_FOREIGN_FAULTS,
} from '../../events/audit/verify.ts';
import { EXIT } from '../../events/errors.ts';
import { createChanges } from '../../projections/change.ts';
import { readBounded } from '../bounded-read.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, systemReason, usageFailure } from '../failure.ts';
import { type Lines, readLines } from '../line-reader.ts';
import { momentLabel } from '../moment.ts';
import { mebibytes, type Report, withProgress } from '../progress.ts';
import { printable } from '../terminal.ts';

const PUBLIC_KEY = /(?<![A-Za-z0-9+/])[A-Za-z0-9+/]{43}=(?![A-Za-z0-9+/=])/g;

/** Keys given as base64, or in files that hold some (`arctic cluster identity --json`, a list). */
function readRootKeys(given: readonly string[]): readonly string[] {
  return given.flatMap((one) => {
    if (new RegExp(`^${PUBLIC_KEY.source}$`).test(one)) return [one];
    let text: string;
    try {
      text = readBounded(one).toString();
    } catch (error) {
      throw usageFailure(
        `--root-key: '${one}' is not a public key (base64, 32 bytes) and cannot be read as a file: ${systemReason(error)}.`,
      );
    }
    const found = text.match(PUBLIC_KEY);
    if (found === null) throw usageFailure(`--root-key: there is no public key in ${one}.`);
    return found;
  });
}

async function* batchesOf(path: string): AsyncGenerator<Lines> {
  try {
    yield* readLines(path === '-' ? process.stdin : createReadStream(path, { highWaterMark: 1024 * 1024 }));
  } catch (error) {
    throw new Failure(EXIT.general, `cannot read ${path}: ${systemReason(error)}.`, [], { cause: error });
  }
}

async function* linesOf(path: string): AsyncGenerator<string> {
  for await (const { texts } of batchesOf(path)) yield* texts;
}

const isReportHead = (line: string | undefined): boolean => line?.trimEnd() === REPORT_HEAD;

async function verified(path: string, rootKeys: readonly string[], report: Report): Promise<AuditReport> {
  const verifier = createAuditVerifier({ rootKeys, changes: createChanges() });
  let bytes = 0;
  for await (const lines of batchesOf(path)) {
    if (bytes === 0 && isReportHead(lines.texts[0]))
      throw usageFailure(
        `${path} is a report, which carries no proof. Check it against a full export: arctic audit verify ${path} --against EXPORT`,
      );
    for (const [index, line] of lines.texts.entries()) {
      verifier.push(line, lines.flaws.get(index));
      if (verifier.isForeign()) return verifier.finish();
    }
    bytes += lines.bytes;
    report(`${mebibytes(bytes)} verified`);
  }
  return verifier.finish();
}

/** The verdict on a report, given the verdict on the sound export at `against`. */
async function verifiedReport(path: string, against: string, full: AuditReport) {
  if (full.header?.complete !== true)
    throw usageFailure(
      `--against needs a full export, but ${against} is filtered. Export again without filters and without --without-license.`,
    );
  const rows: string[] = [];
  for await (const line of linesOf(path)) if (rows.push(line) === 1 && !isReportHead(line)) break;
  const faults = isReportHead(rows.shift())
    ? await checkReport(rows, () => linesOf(against))
    : [{ line: 1, what: 'the file is not a report, or another program has saved it again' }];
  return {
    ...full,
    sound: faults.length === 0,
    faults: faults.slice(0, MOST_FAULTS),
    faultCount: faults.length,
    rows: rows.length,
  };
}

type Verdict = AuditReport & { readonly rows?: number };

export const verifyExport: Run = async (context, input) => {
  const rootKeys = readRootKeys(input.list('root-key') ?? []);
  const against = input.text('against');
  if (against === '-')
    throw usageFailure('--against needs a file, because the export is read several times.');
  let path = against ?? input.arg(0);
  let report: Verdict = await withProgress(context, 'verifying', (show) => verified(path, rootKeys, show));
  if (against !== undefined && report.sound) {
    path = input.arg(0);
    report = await withProgress(context, 'comparing the report', () => verifiedReport(path, against, report));
  }
  await context.output.either(reportData(report), () =>
    reportText(report, path === '-' ? 'stdin' : path, rootKeys.length > 0, context),
  );
  return report.sound ? EXIT.success : EXIT.general;
};

const reportData = (report: Verdict): unknown => ({
  sound: report.sound,
  faults: report.faults,
  fault_count: report.faultCount,
  ...(report.rows !== undefined && { report_rows: report.rows }),
  lines: report.lines,
  events: report.events,
  context: report.context,
  left_out: report.leftOut,
  signatures: report.signatures,
  exporter: report.header?.exporter ?? null,
  exported_at: report.header?.exported_at ?? null,
  filter: report.header?.filter ?? null,
  sealed: report.sealed,
  changes_recomputed: report.changesRecomputed,
  chains: report.chains,
  keys: report.keys.map(({ origin, publicKey, trust, contradictedBy }) => ({
    origin,
    public_key: publicKey,
    trust,
    contradicted_by: contradictedBy,
  })),
});

const counted = (n: number, what: string): string => `${n} ${what}${n === 1 ? '' : 's'}`;

/** The filter of the export, so that no reader takes a part for the whole. */
function filterText({ filter, head }: HeaderLine): string {
  const { since, until, types, actor } = filter;
  const asked = [
    ...(filter.without_license ? ['without the license'] : []),
    ...(types === null ? [] : [`only ${types.join(', ')}`]),
    ...(actor === null ? [] : [`only by ${actor}`]),
    ...(since === null ? [] : [`since ${momentLabel(since)}`]),
    ...(until === null ? [] : [`until ${momentLabel(until)}`]),
  ];
  const all = `The log ended at position ${head}`;
  return asked.length === 0 ? `${all}; nothing was filtered out.` : `${all}; asked for: ${asked.join(', ')}.`;
}

function reportText(report: Verdict, path: string, pinned: boolean, context: Context): string {
  const { style } = context.output;
  const { header } = report;
  if (header === undefined && report.lines > 0 && report.events + report.context + report.signatures === 0)
    return (
      style.red(`${path} is no audit export, or not as it was written.\n`) +
      (report.faultCount >= MOST_FOREIGN_FAULTS
        ? `The check ends after ${MOST_FOREIGN_FAULTS} faults without a header or an event.\n`
        : '') +
      'A file that a spreadsheet or an editor has saved again proves nothing. Give the original file, ' +
      'and unpack it first if it is compressed.\n'
    );
  const lines: string[] = [];
  for (const { line, what } of report.faults) lines.push(style.red(printable(`${path}:${line}: ${what}`)));
  if (report.faultCount > report.faults.length)
    lines.push(`... and ${report.faultCount - report.faults.length} more.`);
  if (lines.length > 0) lines.push('');
  const count = `${counted(report.events, 'event')}${report.context > 0 ? `, ${report.context} for context` : ''}${report.leftOut > 0 ? `, ${report.leftOut} left out as hashes` : ''}`;
  if (header !== undefined)
    lines.push(
      printable(
        `Exported ${header.exported_at} by ${header.exporter}: ${count}, ${counted(report.signatures, 'signature')}.`,
      ),
      printable(filterText(header)),
    );
  for (const { origin, publicKey, trust, contradictedBy } of report.keys) {
    const why = {
      pinned: pinned ? 'given as a root key' : "the exporter's own, trusted on first use",
      admitted: 'stated by a member whose key is trusted',
      exporter: 'stated by the exporter, under its seal',
      unvouched: 'stated only by the file',
    }[trust];
    lines.push(printable(`  key of ${origin}: ${publicKey} (${why})`));
    if (contradictedBy.length > 0)
      lines.push(
        style.yellow(printable(`    another key was stated for it by ${contradictedBy.join(', ')}`)),
      );
  }
  if (report.rows !== undefined)
    lines.push(
      `The report has ${counted(report.rows, 'row')} for the ${counted(report.events, 'event')} of this export.`,
    );
  if (!report.sound) {
    lines.push(
      style.red(`${path} does not verify: ${report.faultCount} fault${report.faultCount === 1 ? '' : 's'}.`),
    );
    return `${lines.join('\n')}\n`;
  }
  if (!report.sealed)
    lines.push(
      style.yellow(
        'Not sealed: each event is proven, but completeness, positions and times of arrival are not.',
      ),
    );
  if (!report.changesRecomputed)
    lines.push(
      report.sealed
        ? "The before and after values rest on the exporter's seal: they cannot be recomputed from this file."
        : style.yellow('The before and after values are not proven.'),
    );
  if (!pinned) {
    const doubted = report.keys.some(
      ({ origin, contradictedBy }) => origin === header?.exporter && contradictedBy.length > 0,
    );
    const compare = "ompare the exporter's key with the key that host shows, or give it as --root-key.";
    lines.push(
      doubted
        ? style.yellow(
            `Members state another key for the exporter: all of it may be forged. First c${compare}`,
          )
        : `C${compare}`,
    );
  }
  lines.push(style.green(`${path} verifies.`));
  return `${lines.join('\n')}\n`;
}
