/** Reads and verifies the files of `audit export`. */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { createChanges } from '../../projections/history/change.ts';
import { type ReadRow, readReport } from '../../src/audit/report-reader.ts';
import { readSummary, SUMMARY_TYPE } from '../../src/audit/report-summary.ts';
import type { Part } from '../../src/audit/series.ts';
import { type AuditReport, createAuditVerifier } from '../../src/audit/verify.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { Failure, systemReason, usageFailure } from '../failure.ts';
import { mebibytes, type Report } from '../output/progress.ts';
import { type Lines, readLines } from './line-reader.ts';

/** The column names of a report fit into so many bytes. */
const HEAD = 1_024;

async function* bytesOf(path: string): AsyncGenerator<Uint8Array> {
  yield* path === '-' ? process.stdin : createReadStream(path, { highWaterMark: 1024 * 1024 });
}

const unreadable = (path: string, error: unknown): Failure =>
  new Failure(EXIT.general, `cannot read ${path}: ${systemReason(error)}.`, [], { cause: error });

async function* batchesOf(path: string, bytes = bytesOf(path)): AsyncGenerator<Lines> {
  try {
    yield* readLines(bytes);
  } catch (error) {
    throw unreadable(path, error);
  }
}

export async function* linesOf(path: string): AsyncGenerator<string> {
  for await (const { texts } of batchesOf(path)) yield* texts;
}

/**
 * Undefined if the file is a report.
 * @param maxFaults the rest of the file is not read after so many
 */
export async function verifyFile(
  path: string,
  rootKeys: readonly string[],
  show: Report,
  maxFaults = Number.POSITIVE_INFINITY,
): Promise<AuditReport | undefined> {
  const verifier = createAuditVerifier({ rootKeys, changes: createChanges() });
  let isReport: boolean | undefined;
  async function* unlessReport(): AsyncGenerator<Uint8Array> {
    for await (const piece of bytesOf(path)) {
      isReport ??= readReport(piece.subarray(0, HEAD)) !== undefined;
      if (isReport) return;
      yield piece;
    }
  }
  let bytes = 0;
  for await (const lines of batchesOf(path, unlessReport())) {
    for (const [index, line] of lines.texts.entries()) {
      verifier.push(line, lines.flaws.get(index));
      if (verifier.isForeign() || verifier.faultCount() >= maxFaults) return verifier.finish();
    }
    bytes += lines.bytes;
    show(`${mebibytes(bytes)} verified`);
  }
  return isReport ? undefined : verifier.finish();
}

/** The rows of a report, or the reason why the file has none. */
export async function reportRowsOf(path: string): Promise<Iterable<ReadRow> | string> {
  const bytes = await buffer(bytesOf(path)).catch((error: unknown) => {
    throw unreadable(path, error);
  });
  if (!isUtf8(bytes))
    return 'the file is not in UTF-8. If a spreadsheet program has saved it, use the original file, or save it as "CSV UTF-8"';
  return readReport(bytes) ?? 'the file is not a report: it does not begin with the column names';
}

/** The range of the export that `--after` names. */
export async function previousPart(file: string, show: Report): Promise<Part> {
  if (file === '-') throw usageFailure('--after needs a file.');
  const verdict = await verifyFile(file, [], show);
  if (verdict?.sound && verdict.header !== undefined)
    return { file, ...verdict.header, covers: verdict.covers };
  if (verdict !== undefined)
    throw new Failure(
      EXIT.general,
      `--after: ${file} does not verify, so Arctic cannot tell where it ends. To list the faults, run 'arctic audit verify ${file}'.`,
    );
  const read = await reportRowsOf(file);
  if (typeof read === 'string') throw usageFailure(`--after: cannot use ${file}, because ${read}.`);
  const rows = [...read].flatMap(({ row }) => (row?.Type === SUMMARY_TYPE ? [row] : []));
  const summary = readSummary(rows)?.summary;
  if (summary !== undefined) return { file, ...summary };
  throw usageFailure(
    `--after: the report ${file} has no intact summary, so Arctic cannot tell where it ends. Give a full export of the same time range.`,
  );
}
