/** `audit verify` for a bundle. */
import type { BundleMember } from '../../events/audit/bundle.ts';
import { judgeWitnesses, lossFaults, type WitnessDemand } from '../../events/audit/wholeness.ts';
import { EXIT } from '../../events/errors.ts';
import { lossText } from '../../events/text/describe.ts';
import { isoTime } from '../../events/time/hlc.ts';
import { utcText } from '../../events/time/moment.ts';
import type { Context } from '../context.ts';
import { inTemporaryDirectory } from '../files/temporary.ts';
import { withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';
import { counted } from '../text/audit-verdict.ts';
import { type Bundle, isSound, openBundle } from './bundle.ts';

type Demand = Omit<WitnessDemand, 'period'>;

async function checkMember(bundle: Bundle, member: BundleMember, demand: Demand | undefined) {
  const { peer_id, name, file, missing } = member;
  const { since = null, until = null, members = [] } = bundle.index ?? {};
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
  const history = await bundle.historyOf(member);
  if (history === undefined)
    return { row, faults: demand ? [`${name} is missing, so no witness has countersigned its history`] : [] };
  if (!isSound(history)) return { row, faults: history.faults.map((what) => `${file}: ${what}`) };
  const { header, witnessed, losses, events } = history.report;
  const nameOf = (id: string): string => members.find((one) => one.peer_id === id)?.name ?? id;
  const period = { since, until };
  // The collector vouches for the member's own key. Without a demand it vouches for those of the witnesses too.
  const rootKeys = demand
    ? [...demand.rootKeys, header.keys[header.exporter] ?? '']
    : Object.values(bundle.keys).map(String);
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

async function verdictOn(bundle: Bundle, demand: Demand | undefined, show: (text: string) => void) {
  const { index, seal, keys } = bundle;
  const checked = [];
  for (const member of bundle.faults.length === 0 ? (index?.members ?? []) : []) {
    show(printable(member.name));
    checked.push(await checkMember(bundle, member, demand));
  }
  const faults = [...bundle.faults, ...checked.flatMap((one) => one.faults)];
  const members = checked.map(({ row }) => row);
  return {
    sound: faults.length === 0,
    complete: faults.length === 0 && members.every(({ missing }) => missing === null),
    bundle_faults: faults,
    collector: index?.collector ?? null,
    collector_key: keys[index?.collector ?? ''] ?? null,
    sealed_at: seal?.sealed_at ?? null,
    requested_by: seal?.requested_by ?? null,
    since: index?.since ?? null,
    until: index?.until ?? null,
    members,
  };
}

type Verdict = Awaited<ReturnType<typeof verdictOn>>;

function memberText({
  missing,
  events,
  exported_at,
  countersigned_until,
  witnesses,
}: Verdict['members'][number]): string {
  if (missing !== null) return `MISSING: ${missing}`;
  if (exported_at === null) return 'does not verify';
  const signed =
    countersigned_until === null
      ? 'not countersigned'
      : `countersigned by ${counted(witnesses.length, 'member')}`;
  return `${counted(events, 'event')} up to ${utcText(exported_at)}, ${signed}`;
}

function describe(path: string, verdict: Verdict, pinned: boolean, { output: { style } }: Context): string {
  const { members, bundle_faults: faults, sealed_at, since, until } = verdict;
  const collector = members.find(({ peer_id }) => peer_id === verdict.collector)?.name;
  const missing = members.filter((one) => one.missing !== null).map(({ name }) => name);
  const width = Math.max(0, ...members.map(({ name }) => name.length));
  const facts =
    collector === undefined || sealed_at === null
      ? []
      : [
          `Sealed by ${collector} at ${utcText(sealed_at)}, at the request of ${verdict.requested_by}.`,
          `Key of ${collector}: ${verdict.collector_key}${pinned ? '' : ' (trusted on first use)'}`,
          `The report covers ${since === null ? 'the whole history' : `the time from ${utcText(since)}`}${until === null ? '' : ` up to ${utcText(until)}`}.`,
          ...members.map((one) => `  ${one.name.padEnd(width)}  ${memberText(one)}`),
          ...members.flatMap(({ name, losses }) =>
            losses.map((loss) => `Warning: ${name} ${lossText(loss)}.`),
          ),
          ...(pinned
            ? []
            : [
                `To confirm who made this bundle, compare its key with the output of 'arctic cluster identity' on ${collector}. You can also pass the expected key with --root-key.`,
              ]),
        ];
  const last =
    faults.length > 0
      ? style.red(printable(`${path} does not verify: ${counted(faults.length, 'fault')}.`))
      : missing.length > 0
        ? style.yellow(
            printable(
              `${path} verifies, but lacks ${missing.length} of ${members.length} members: ${missing.join(', ')}.`,
            ),
          )
        : style.green(printable(`${path} verifies, and has the history of every member.`));
  return [
    ...faults.map((what) => style.red(printable(`${path}: ${what}`))),
    ...facts.map(printable),
    last,
    '',
  ].join('\n');
}

export async function verifyBundle(
  context: Context,
  path: string,
  rootKeys: readonly string[],
  demand: Demand | undefined,
): Promise<number> {
  const verdict = await inTemporaryDirectory('arctic-audit-', (directory) =>
    withProgress(context, 'verifying', async (show) =>
      verdictOn(await openBundle(path, directory, rootKeys), demand, show),
    ),
  );
  await context.output.either(verdict, () => describe(path, verdict, rootKeys.length > 0, context));
  return verdict.sound ? EXIT.success : EXIT.general;
}
