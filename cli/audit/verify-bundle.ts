/** `audit verify` for a bundle. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { lossText } from '../../events/text/describe.ts';
import type { BundleMember } from '../../src/audit/bundle.ts';
import { judgeWitnesses, lossFaults, type WitnessDemand } from '../../src/audit/wholeness.ts';
import { readBuild } from '../../src/version.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Context } from '../context.ts';
import { inTemporaryDirectory } from '../files/temporary.ts';
import { withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { counted } from '../text/audit-verdict.ts';
import { type Bundle, type OpenedBundle, openBundle } from './bundle.ts';
import { checkReport } from './check-report.ts';
import { checkContinuity } from './continuity.ts';
import { withFindings } from './findings.ts';
import { isSound } from './history.ts';
import { lackText, redatedIn, redatedText, reportOf } from './report.ts';

type Demand = Omit<WitnessDemand, 'period'>;

async function checkMember(
  { index, records }: OpenedBundle,
  member: BundleMember,
  demand: Demand | undefined,
) {
  const { peer_id, name, file, missing } = member;
  const { since, until, members } = index;
  const row = {
    peer_id,
    name,
    file,
    missing,
    events: 0,
    exported_at: null,
    countersigned_until: null,
    witnesses: [],
    losses: [],
  };
  const history = await records.historyOf(peer_id);
  if (history === undefined)
    return { row, faults: demand ? [`${name} is missing, so no witness has countersigned its history`] : [] };
  if (!isSound(history)) return { row, faults: history.faults.map((what) => `${file}: ${what}`) };
  const { header, witnessed, losses, events } = history.report;
  const nameOf = (id: string): string => members.find((one) => one.peer_id === id)?.name ?? id;
  const period = { since, until };
  // The collector vouches for the member's own key. Without a demand it vouches for those of the witnesses too.
  const rootKeys = demand
    ? [...demand.rootKeys, header.keys[header.exporter] ?? '']
    : Object.values(records.keys).map(String);
  const judged = judgeWitnesses(
    { header, witnessed },
    { count: 1, until: undefined, ...demand, rootKeys, period },
    nameOf,
  );
  return {
    row: {
      ...row,
      events,
      exported_at: header.exported_at,
      countersigned_until: judged.fixedUntil === undefined ? null : isoTime(judged.fixedUntil),
      witnesses: judged.witnesses.map(({ id }) => nameOf(id)),
      losses,
    },
    faults: [...lossFaults(losses, period, name), ...(demand ? judged.faults : [])].map(
      (what) => `${file}: ${what}`,
    ),
  };
}

async function copyFaults({ index, records }: OpenedBundle): Promise<readonly string[]> {
  const faults = [];
  for (const { peer_id, file } of index.copies) {
    const copy = await records.copyOf(peer_id);
    if (typeof copy === 'string') faults.push(`${file}: ${copy}`);
  }
  return faults;
}

const recompute = (bundle: OpenedBundle, version: string) =>
  withFindings(
    bundle.records,
    bundle.index,
    async (findings) => {
      const report = await reportOf(findings, bundle.records, bundle.index, bundle.index.format);
      const check = await checkReport(bundle, findings, report, version);
      return { ...report.summary, redated: redatedIn(findings), check };
    },
    bundle.index.format,
  );

/**
 * @param version of the program that verifies
 * @param earlier the bundle that this one must continue
 */
export async function verdictOn(
  bundle: Bundle,
  demand: Demand | undefined,
  version: string,
  show: (text: string) => void,
  earlier?: Bundle & { readonly path: string },
) {
  const { index, seal, opened } = bundle;
  const checked = [];
  for (const member of opened?.index.members ?? []) {
    show(printable(member.name));
    if (opened) checked.push(await checkMember(opened, member, demand));
  }
  const ofCopies = opened ? await copyFaults(opened) : [];
  show('computing the report');
  const { check, records = [], lacking = [], redated = [] } = opened ? await recompute(opened, version) : {};
  if (earlier) show(`comparing with ${printable(earlier.path)}`);
  const series = opened && earlier && (await checkContinuity(opened, earlier, earlier.path));
  const faults = [
    ...bundle.faults,
    ...checked.flatMap((one) => one.faults),
    ...ofCopies,
    ...(check?.faults ?? []),
    ...(series?.faults ?? []),
  ];
  const copyOf = (id: string) => {
    const { holder = null, until = null } = records.find(({ peer_id }) => peer_id === id) ?? {};
    return { copied_by: holder, copied_until: holder === null ? null : until };
  };
  const members = checked.map(({ row }) => ({ ...row, ...copyOf(row.peer_id) }));
  return {
    sound: faults.length === 0,
    complete: faults.length === 0 && members.every(({ missing }) => missing === null),
    bundle_faults: faults,
    collector: index?.collector ?? null,
    collector_key: opened?.records.keys[opened.index.collector] ?? null,
    sealed_at: seal?.sealed_at ?? null,
    requested_by: seal?.requested_by ?? null,
    since: index?.since ?? null,
    until: index?.until ?? null,
    members,
    former: records.flatMap(({ peer_id, name, left_at }) =>
      members.some((one) => one.peer_id === peer_id) ? [] : { peer_id, name, left_at, ...copyOf(peer_id) },
    ),
    lacking,
    redated,
    written_by: index?.written_by ?? null,
    report_check: check?.level ?? null,
    warnings: [...(check?.warnings ?? []), ...(series?.warnings ?? [])],
    continues:
      earlier?.seal && series?.faults.length === 0
        ? {
            file: earlier.path,
            sealed_at: earlier.seal.sealed_at,
            members: series.continuing,
            broken: series.broken,
          }
        : null,
  };
}

type Verdict = Awaited<ReturnType<typeof verdictOn>>;

const copyText = ({
  copied_by,
  copied_until,
}: Pick<Verdict['former'][number], 'copied_by' | 'copied_until'>): string =>
  copied_until === null ? 'no copy of its record' : `a copy by ${copied_by} up to ${utcText(copied_until)}`;

function memberText(member: Verdict['members'][number]): string {
  const { missing, events, exported_at, countersigned_until, witnesses } = member;
  if (missing !== null) return `MISSING, with ${copyText(member)}: ${missing}`;
  if (exported_at === null) return 'does not verify';
  const signed =
    countersigned_until === null
      ? 'not countersigned'
      : `countersigned by ${counted(witnesses.length, 'member')}`;
  return `${counted(events, 'event')} up to ${utcText(exported_at)}, ${signed}`;
}

function checkText({ report_check, written_by }: Verdict): string {
  if (report_check === 'exact') return 'The report was computed again from the histories, and is the same.';
  return report_check === 'figures'
    ? `The figures of the report follow from the histories. To compare its sentences too, verify it with Arctic ${written_by}, which wrote it.`
    : 'This bundle has the format of Arctic 1.9, so the sentences of its report were not compared with the histories.';
}

function continuityText({ file, sealed_at, members, broken }: NonNullable<Verdict['continues']>): string {
  const earlier = `${file}, which was sealed at ${utcText(sealed_at)}`;
  return broken.length === 0
    ? `Every history continues the one in ${earlier}.`
    : `${members.length} of ${members.length + broken.length} histories continue those in ${earlier}.`;
}

function lastLine(path: string, verdict: Verdict, { output: { style } }: Context): string {
  const { members, former, lacking, bundle_faults: faults } = verdict;
  const missing = members.filter((one) => one.missing !== null).map(({ name }) => name);
  const others = [...new Set(lacking.map(({ name }) => name))].filter((name) => !missing.includes(name));
  const lacks = [
    ...(missing.length > 0 ? [`${missing.length} of ${members.length} members: ${missing.join(', ')}`] : []),
    ...(others.length > 0 ? [`all or part of the record of ${others.join(', ')}`] : []),
  ];
  if (faults.length > 0)
    return style.red(printable(`${path} does not verify: ${counted(faults.length, 'fault')}.`));
  if (lacks.length > 0)
    return style.yellow(printable(`${path} verifies, but lacks ${lacks.join('; and ')}.`));
  const redated = verdict.redated.map(({ name }) => name).join(', ');
  if (redated !== '')
    return style.yellow(printable(`${path} verifies, but times were changed in the record of ${redated}.`));
  if (verdict.continues?.broken.length)
    return style.yellow(
      printable(
        `${path} verifies, but lacks events of ${verdict.continues.broken.join(', ')} that ${verdict.continues.file} has.`,
      ),
    );
  const copies = former.filter(({ copied_until }) => copied_until !== null).length;
  const also = copies > 0 ? `, and the record of ${counted(copies, 'former member')}` : '';
  const color = verdict.report_check === 'exact' ? style.green : style.yellow;
  return color(printable(`${path} verifies, and has the history of every member${also}.`));
}

function describe(path: string, verdict: Verdict, pinned: boolean, context: Context): string {
  const { style } = context.output;
  const { members, former, bundle_faults: faults, sealed_at, since, until } = verdict;
  const collector = members.find(({ peer_id }) => peer_id === verdict.collector)?.name;
  const width = Math.max(0, ...[...members, ...former].map(({ name }) => name.length));
  const facts =
    collector === undefined || sealed_at === null
      ? []
      : [
          `Sealed by ${collector} at ${utcText(sealed_at)}, at the request of ${verdict.requested_by}.`,
          `Key of ${collector}: ${verdict.collector_key}${pinned ? '' : ' (trusted on first use)'}`,
          `The report covers ${since === null ? 'the whole history' : `the time from ${utcText(since)}`}${until === null ? '' : ` up to ${utcText(until)}`}.`,
          ...members.map((one) => `  ${one.name.padEnd(width)}  ${memberText(one)}`),
          ...former.map(
            (one) =>
              `  ${one.name.padEnd(width)}  former member${one.left_at === null ? '' : ` since ${utcText(one.left_at)}`}, with ${copyText(one)}`,
          ),
          ...(faults.length === 0 ? [checkText(verdict)] : []),
          ...(verdict.continues ? [continuityText(verdict.continues)] : []),
          ...verdict.warnings.map((text) => `Warning: ${text}.`),
          ...verdict.redated.map((one) => `Warning: ${redatedText(one)}.`),
          ...verdict.lacking.map((one) => `Warning: the bundle ${lackText(one)}.`),
          ...members.flatMap(({ name, losses }) =>
            losses.map((loss) => `Warning: ${name} ${lossText(loss)}.`),
          ),
          ...(pinned
            ? []
            : [
                `To confirm who made this bundle, compare its key with the output of 'arctic cluster identity' on ${collector}. You can also pass the expected key with --root-key.`,
              ]),
        ];
  return [
    ...faults.map((what) => style.red(printable(`${path}: ${what}`))),
    ...facts.map(printable),
    lastLine(path, verdict, context),
    '',
  ].join('\n');
}

export async function verifyBundle(
  context: Context,
  path: string,
  rootKeys: readonly string[],
  demand: Demand | undefined,
  against: string | undefined,
): Promise<number> {
  const verdict = await inTemporaryDirectory('arctic-audit-', (directory) =>
    withProgress(context, 'verifying', async (show) => {
      const open = (file: string) => openBundle(file, mkdtempSync(join(directory, 'bundle-')), rootKeys);
      const earlier = against === undefined ? undefined : { ...(await open(against)), path: against };
      return verdictOn(await open(path), demand, readBuild().version, show, earlier);
    }),
  );
  await context.output.either(verdict, () => describe(path, verdict, rootKeys.length > 0, context));
  return verdict.sound ? EXIT.success : EXIT.general;
}
