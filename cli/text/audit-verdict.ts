/** The verdict of `audit verify` on one file, for programs and for people. */

import { lossText } from '../../events/text/describe.ts';
import { lateText, unheardText } from '../../src/audit/extent.ts';
import { type Extent, filterWords, type StatedLoss, type Statement } from '../../src/audit/format.ts';
import type { ReportVerdict } from '../../src/audit/report-check.ts';
import { type AuditReport, MOST_FAULTS, MOST_FOREIGN_FAULTS } from '../../src/audit/verify.ts';
import type { WitnessVerdict } from '../../src/audit/wholeness.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Context } from '../context.ts';
import { printable } from '../output/terminal.ts';

/** With `report`, the faults are those of the report, and all else is of the export that it was compared with. */
export interface Verdict extends AuditReport {
  readonly path: string;
  readonly report?: ReportVerdict & { readonly complete: boolean };
  /** No line of the file is wrong. Its faults, if it has any, are those of the history in it. */
  readonly isIntact?: true;
  /** The exporter has lost local events that may belong to the period. */
  readonly lacksEvents?: boolean;
  readonly witnesses?: WitnessVerdict;
}

/** Absent rows that the text names. */
const MOST_ABSENT = 10;

const extentOf = ({ report, extent }: Verdict) => (report === undefined ? extent : report.summary);

export const verdictData = (verdict: Verdict) => ({
  sound: verdict.sound,
  faults: verdict.faults,
  fault_count: verdict.faultCount,
  ...(verdict.report && {
    report_rows: verdict.report.rows,
    report_complete: verdict.report.complete,
    absent_rows: verdict.report.absent.slice(0, MOST_FAULTS),
    absent_count: verdict.report.absent.length,
  }),
  lines: verdict.lines,
  events: verdict.events,
  context: verdict.context,
  left_out: verdict.leftOut,
  signatures: verdict.signatures,
  exporter: verdict.header?.exporter ?? null,
  exported_at: verdict.header?.exported_at ?? null,
  filter: verdict.header?.filter ?? null,
  sealed: verdict.sealed,
  changes_recomputed: verdict.changesRecomputed,
  chains: verdict.chains,
  keys: verdict.keys.map(({ origin, publicKey, trust, contradictedBy }) => ({
    origin,
    public_key: publicKey,
    trust,
    contradicted_by: contradictedBy,
  })),
  ...(extentOf(verdict) && {
    late_count: extentOf(verdict)?.late_count,
    unheard: extentOf(verdict)?.unheard,
  }),
  ...(verdict.losses.length > 0 && { losses: verdict.losses }),
  ...(verdict.witnesses && {
    fixed_until: verdict.witnesses.fixedUntil === undefined ? null : isoTime(verdict.witnesses.fixedUntil),
    witnesses: verdict.witnesses.witnesses.map(({ id, since, fixedUntil }) => ({
      peer_id: id,
      since: isoTime(since),
      fixed_until: isoTime(fixedUntil),
    })),
  }),
});

export const counted = (n: number, what: string): string => `${n} ${what}${n === 1 ? '' : 's'}`;

const listed = (items: readonly string[], count: number): string[] => [
  ...items.map((item) => printable(`  ${item}`)),
  ...(count > items.length ? [`  ... and ${count - items.length} more.`] : []),
];

/** The lines about late changes and silent members, as both `audit export` and `audit verify` print them. */
export const extentLines = ({ late, late_count, unheard }: Extent): readonly string[] => [
  ...(late_count === 0
    ? []
    : [
        `Note: the file has ${counted(late_count, 'change')} from before its period that arrived late:`,
        ...listed(late.map(lateText), late_count),
      ]),
  ...unheard.map((member) =>
    printable(`Warning: ${unheardText(member)}. Any missing changes will be in the next export.`),
  ),
];

export const lossLines = (losses: readonly StatedLoss[], host: string): readonly string[] =>
  losses.map((loss) => printable(`Warning: ${host} ${lossText(loss)}.`));

function witnessLines({ witnesses: verdict, witnessed, names, keys }: Verdict): readonly string[] {
  if (verdict === undefined)
    return witnessed === undefined
      ? []
      : [
          'The file has countersignatures from other hosts, but they were not checked. To check them, add --witnesses N.',
        ];
  const name = (id: string): string => names.get(id) ?? id;
  const holderOf = (key: string): string =>
    name(keys.find(({ publicKey }) => publicKey === key)?.origin ?? key);
  const { witnesses, untrusted, absent, fixedUntil } = verdict;
  return [
    ...witnesses.map(
      (one) =>
        `  witness ${name(one.id)}: first signed ${utcText(one.since)}, covers the events up to ${utcText(one.fixedUntil)}`,
    ),
    ...untrusted.map(
      (id) => `  witness ${name(id)}: not counted, because its key is not given with --root-key`,
    ),
    ...(witnessed === undefined ? [] : absent).map(
      (key) => `Warning: the file has no countersignature from ${holderOf(key)}.`,
    ),
    ...(witnessed?.isSelectionChecked === false
      ? [
          'The countersignatures cannot confirm that the export includes every event that matches its filter. For that, you must trust the exporting host.',
        ]
      : []),
    ...(fixedUntil === undefined
      ? []
      : [`Other hosts have countersigned the history up to ${utcText(fixedUntil)}.`]),
  ].map(printable);
}

/** The filter of a file, so that no reader takes a part for the whole. */
function filterText({ filter, head }: Pick<Statement, 'filter' | 'head'>): string {
  const asked = filterWords(filter);
  return printable(
    `The log ended at position ${head}; ${asked.length === 0 ? 'nothing was filtered out' : `asked for: ${asked.join(', ')}`}.`,
  );
}

function reportLines(
  report: NonNullable<Verdict['report']>,
  { events, leftOut, sound }: Verdict,
  warn: (text: string) => string,
): string[] {
  const { rows, summary, sealed, absent, unconfirmed, complete } = report;
  const lines = [
    `The report has ${counted(rows, 'row')}. The export that it was checked against has ${counted(events + leftOut, 'event')}.`,
  ];
  if (summary !== undefined)
    lines.push(`${printable(`It was written ${summary.exported_at}.`)} ${filterText(summary)}`);
  if (unconfirmed > 0)
    lines.push(
      warn(
        `The export omits the license, so Arctic could not check the contents of ${counted(unconfirmed, 'row')} about the license.`,
      ),
    );
  if (absent.length > 0)
    lines.push(
      warn(
        `Warning: the report has no row for ${counted(absent.length, 'event')} of its period, ` +
          `${summary === undefined ? 'because of a filter, a late arrival or a removal' : 'which arrived after it was written'}:`,
      ),
      ...listed(absent.slice(0, MOST_ABSENT), absent.length),
    );
  if (!sound) return lines;
  if (summary !== undefined && !sealed)
    lines.push(
      warn(
        'The report is not sealed (signed), so its time range, its list of outages and its remarks cannot be verified.',
      ),
    );
  lines.push(
    complete
      ? 'The report includes every event in its time range.'
      : warn(
          'The report does not state its time range, so Arctic cannot check whether rows are missing. To run that check, give the time range with --since and --until.',
        ),
  );
  return lines;
}

/** `pinned`: root keys were given. */
export function verdictText(report: Verdict, pinned: boolean, context: Context): string {
  const path = report.path === '-' ? 'stdin' : report.path;
  const { style } = context.output;
  const { header } = report;
  if (header === undefined && report.lines > 0 && report.events + report.context + report.signatures === 0)
    return (
      style.red(`${path} is not an audit export, or it was modified.\n`) +
      (report.faultCount >= MOST_FOREIGN_FAULTS
        ? `The check stopped after ${MOST_FOREIGN_FAULTS} faults, because it had found no export header and no event.\n`
        : '') +
      'A file that was saved again by a spreadsheet or an editor cannot be verified. Give the original file, ' +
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
      filterText(header),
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
        style.yellow(printable(`    a different key was stated for it by ${contradictedBy.join(', ')}`)),
      );
  }
  if (report.report !== undefined) lines.push(...reportLines(report.report, report, style.yellow));
  const extent = extentOf(report);
  if (extent !== undefined) lines.push(...extentLines(extent));
  const host = report.names.get(header?.exporter ?? '') ?? 'the exporter';
  const unsaid = report.losses.filter(
    (loss) => !report.faults.some(({ what }) => what.endsWith(lossText(loss))),
  );
  lines.push(...lossLines(unsaid, host).map(style.yellow), ...witnessLines(report));
  if (!report.sound && report.isIntact) lines.push('No line of the file was altered.');
  if (!report.sound) {
    lines.push(
      style.red(`${path} does not verify: ${report.faultCount} fault${report.faultCount === 1 ? '' : 's'}.`),
    );
    return `${lines.join('\n')}\n`;
  }
  if (!report.sealed)
    lines.push(
      style.yellow(
        'Not sealed: the exporting host did not sign this file as a whole. Each event is authentic, but ' +
          'some events could be missing, and the log positions and arrival times could be wrong.',
      ),
    );
  if (!report.changesRecomputed)
    lines.push(
      report.sealed
        ? 'The old and new values shown for each change cannot be recomputed from this file. The exporting host signed those values, so they are only as trustworthy as that host.'
        : style.yellow(
            'The old and new values shown for each change could not be verified, because the exporting host did not sign the file.',
          ),
    );
  if (!pinned) {
    const doubted = report.keys.some(
      ({ origin, contradictedBy }) => origin === header?.exporter && contradictedBy.length > 0,
    );
    const compare =
      "ompare the exporter's key above with the output of 'arctic cluster identity' on the exporting host. You can also pass the expected key with --root-key.";
    lines.push(
      doubted
        ? style.yellow(
            `Members report a different key for the exporter: the whole file may be forged. First c${compare}`,
          )
        : `C${compare}`,
    );
  }
  const lacksRows = report.report?.complete === false && report.report.absent.length > 0;
  lines.push(
    lacksRows
      ? style.yellow(`${path} verifies, but it has no rows for the events listed above.`)
      : report.lacksEvents
        ? style.yellow(
            `${path} verifies, but it lacks the local events that were lost when the host was restored from a backup.`,
          )
        : style.green(`${path} verifies.`),
  );
  return `${lines.join('\n')}\n`;
}
