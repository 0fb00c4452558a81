import { existsSync } from 'node:fs';
import { createChanges } from '../../projections/history/change.ts';
import { type AuditFilter, isWhole } from '../../src/audit/format.ts';
import { checkReport } from '../../src/audit/report-check.ts';
import { boundMs } from '../../src/audit/selection.ts';
import { checkSeries, type Part } from '../../src/audit/series.ts';
import { MOST_FAULTS } from '../../src/audit/verify.ts';
import { judgeWitnesses, lossFaults, touches, type WitnessDemand } from '../../src/audit/wholeness.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isBundle } from '../audit/archive.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, systemReason, usageFailure } from '../failure.ts';
import { linesOf, reportRowsOf, verifyFile } from '../files/audit-files.ts';
import { readBounded } from '../files/bounded-read.ts';
import { withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { readRange } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { counted, type Verdict, verdictData, verdictText } from '../text/audit-verdict.ts';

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

async function verifiedExport(context: Context, path: string, rootKeys: readonly string[]): Promise<Verdict> {
  const verdict = await withProgress(context, 'verifying', (show) => verifyFile(path, rootKeys, show));
  if (verdict !== undefined) return { ...verdict, path };
  throw usageFailure(
    `${path} is a report, which contains no signatures and cannot be verified by itself. Check it against a full export: arctic audit verify ${path} --against EXPORT`,
  );
}

/** The verdict on a report, given the verdict on a sound export. */
async function verifiedReport(
  path: string,
  full: Verdict,
  period: Pick<AuditFilter, 'since' | 'until'>,
  pinned: boolean,
): Promise<Verdict> {
  const { header } = full;
  if (header === undefined || !(header.complete || (isWhole(header.filter) && header.filter.until === null)))
    throw usageFailure(
      `--against needs a full export, but ${full.path} is filtered. Export again without filters.`,
    );
  const rows = await reportRowsOf(path);
  if (typeof rows === 'string')
    return { ...full, path, sound: false, faults: [{ line: 1, what: rows }], faultCount: 1 };
  const report = await checkReport(
    rows,
    { header, pinned, read: () => linesOf(full.path) },
    period,
    createChanges(),
  );
  const { faults, summary } = report;
  const sound = faults.length === 0;
  const complete = sound && (summary !== undefined || (period.since ?? period.until) !== null);
  return {
    ...full,
    path,
    sound,
    faults: faults.slice(0, MOST_FAULTS),
    faultCount: faults.length,
    report: { ...report, complete },
  };
}

type Demand = Omit<WitnessDemand, 'period'>;

function readDemand(input: Input, rootKeys: readonly string[], until: string | null): Demand | undefined {
  const count = input.number('witnesses');
  if (count === undefined) return undefined;
  if (count < 1) throw usageFailure('--witnesses must be 1 or more.');
  if (new Set(rootKeys).size <= count)
    throw usageFailure(
      `--witnesses ${count} needs ${count + 1} keys in --root-key: one for the exporting host, and one ` +
        "for each host that countersigned. To get a host's key, run 'arctic cluster identity --json' on " +
        'that host. The keys inside the export cannot be used, because a forger could have made them up.',
    );
  if (until !== null && boundMs(until) === undefined && input.text('against') === undefined)
    throw usageFailure('with --witnesses, --until must be a time instead of a log position.');
  return { count, rootKeys, until: boundMs(until) };
}

/** Adds the faults of the history to a file that has none itself. */
function withWholeness(verdict: Verdict, demand: Demand | undefined): Verdict {
  const { header, witnessed, losses, names, report } = verdict;
  if (!verdict.sound || header === undefined) return verdict;
  const period = (report?.summary ?? header).filter;
  const nameOf = (id: string): string => names.get(id) ?? id;
  const witnesses = demand && judgeWitnesses({ header, witnessed }, { ...demand, period }, nameOf);
  const faults = [...lossFaults(losses, period, nameOf(header.exporter)), ...(witnesses?.faults ?? [])];
  return {
    ...verdict,
    sound: faults.length === 0,
    isIntact: true,
    lacksEvents: losses.some((loss) => touches(loss, period)),
    faults: faults.slice(0, MOST_FAULTS).map((what) => ({ line: 1, what })),
    faultCount: faults.length,
    ...(witnesses && { witnesses }),
  };
}

function partOf({ path: file, report, header, covers }: Verdict): Part {
  const stated = report === undefined ? header && { ...header, covers } : report.summary;
  if (stated !== undefined) return { file, ...stated };
  throw new Failure(
    EXIT.general,
    `cannot check for gaps between the files, because ${file} does not state its time range. The ` +
      'file itself verifies. To record the time range, export the report again.',
  );
}

async function tellSeries(context: Context, verdicts: readonly Verdict[], pinned: boolean): Promise<boolean> {
  const { style } = context.output;
  const names = new Map(verdicts.flatMap((one) => [...one.names]));
  const unsound = verdicts.filter(({ sound }) => !sound).map(({ path }) => `${path} does not verify`);
  const {
    order,
    notes,
    hosts = 1,
    ...series
  } = verdicts.every(({ isIntact }) => isIntact)
    ? checkSeries(verdicts.map(partOf), (id) => names.get(id) ?? id)
    : { order: verdicts.map(({ path }) => path), faults: [], notes: [], hosts: 1 };
  const faults = [...unsound, ...series.faults];
  const sound = faults.length === 0;
  const sorted = verdicts.toSorted((a, b) => order.indexOf(a.path) - order.indexOf(b.path));
  const files = sorted.map((one) => ({ file: one.path, ...verdictData(one) }));
  await context.output.either({ sound, series_faults: faults, series_notes: notes, files }, () =>
    [
      ...sorted.map((one) => verdictText(one, pinned, context)),
      ...notes.map((note) => style.yellow(printable(`Note: ${note}.`))),
      ...faults.map((fault) => style.red(printable(fault))),
      sound
        ? style.green(
            hosts > 1
              ? `These ${files.length} files form one continuous history for each of ${hosts} hosts, with no gap and no overlap.\n`
              : `These ${files.length} files form one continuous history, with no gap and no overlap.\n`,
          )
        : style.red(
            `These files do not verify as one continuous history: ${counted(faults.length, 'fault')}.\n`,
          ),
    ].join('\n'),
  );
  return sound;
}

export const verifyExport: Run = async (context, input) => {
  const rootKeys = readRootKeys(input.list('root-key') ?? []);
  const pinned = rootKeys.length > 0;
  const paths = input.args();
  const against = input.text('against');
  const { since = null, until = null } = readRange(context, input);
  if (against === '-')
    throw usageFailure('--against needs a file instead of stdin, because the export is read several times.');
  const demand = readDemand(input, rootKeys, until);
  if ((since ?? (demand ? null : until)) !== null && (against === undefined || paths.length > 1))
    throw usageFailure(
      'the flags --since and --until set the time range for verifying one report. To use them, give a single report file and add --against.',
    );
  const bundle = [...paths, against].find((path) => path !== undefined && isBundle(path));
  if (bundle !== undefined) {
    const missing = [...paths, against ?? bundle].find((path) => path !== '-' && !existsSync(path));
    if (missing !== undefined)
      throw usageFailure(`cannot read ${missing}: there is no such file. Check its name.`);
    if (paths.length > 1 || ![...paths, against ?? bundle].every(isBundle))
      throw usageFailure(
        `${bundle} is a bundle and cannot be verified together with other files. Run 'arctic audit verify ${bundle}'. To check that it continues an earlier bundle, add --against EARLIER.`,
      );
    if ((since ?? (demand ? null : until)) !== null)
      throw usageFailure(
        'a bundle states the period of its report, so it cannot be verified with --since or --until.',
      );
    return (await import('../audit/verify-bundle.ts')).verifyBundle(
      context,
      bundle,
      rootKeys,
      demand,
      against,
    );
  }
  const period = paths.length > 1 ? { since: null, until: null } : { since, until };
  const full = against === undefined ? undefined : await verifiedExport(context, against, rootKeys);
  const files: Verdict[] = [];
  if (full?.sound === false) files.push(full);
  else
    for (const path of paths)
      files.push(
        full === undefined
          ? await verifiedExport(context, path, rootKeys)
          : await withProgress(context, 'comparing the report', () =>
              verifiedReport(path, full, period, pinned),
            ),
      );
  const verdicts = files.map((file) => withWholeness(file, demand));
  const [only] = verdicts;
  if (only === undefined || verdicts.length > 1)
    return (await tellSeries(context, verdicts, pinned)) ? EXIT.success : EXIT.general;
  await context.output.either(verdictData(only), () => verdictText(only, pinned, context));
  return only.sound ? EXIT.success : EXIT.general;
};
