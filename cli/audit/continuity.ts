/** `audit verify NEW --against OLD`: checks that each record of a bundle continues that of an earlier bundle. */

import type { LogReader } from '../../events/log/contract.ts';
import type { Peer } from '../../src/report/findings.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { counted } from '../text/audit-verdict.ts';
import type { Bundle, OpenedBundle } from './bundle.ts';
import { withLog } from './history.ts';
import type { MemberRecord } from './records.ts';

export interface Continuity {
  readonly faults: readonly string[];
  readonly warnings: readonly string[];
  /** The names of the peers in the earlier bundle whose record this one continues, and of the others. */
  readonly continuing: readonly string[];
  readonly broken: readonly string[];
}

/** The first event of an earlier log that a later one does not have as it was. */
interface Break {
  readonly kind: 'ends' | 'replaced' | 'redated';
  /** That event's place and time in the earlier log, and the number of events from there on. */
  readonly position: number;
  readonly ms: number;
  readonly events: number;
}

interface Outcome {
  readonly fault?: string;
  readonly warning?: string;
  readonly continues?: true;
}

function* rowsOf(log: LogReader) {
  for (const page of log.rows({})) yield* page;
}

/**
 * `corrected`: the time of the first event that a step of the clock has moved since.
 * @param undated the hashes of the events whose time either bundle withholds
 */
function compareLogs(
  earlier: LogReader,
  later: LogReader,
  undated: ReadonlySet<string>,
): { broken?: Break; corrected?: number | undefined } {
  const rows = rowsOf(later);
  let corrected: number | undefined;
  for (const [at, reading, , , hash] of rowsOf(earlier)) {
    const [position, row] = [at as Position, rows.next().value];
    const broken = (kind: Break['kind']) => ({
      broken: {
        kind,
        position,
        ms: earlier.recordedAt(position) ?? reading,
        events: earlier.head - position + 1,
      },
    });
    if (row === undefined) return broken('ends');
    if (row[4] !== hash) return broken('replaced');
    if (row[1] !== reading && !undated.has(hash)) return broken('redated');
    if (earlier.clockCorrection(position) !== later.clockCorrection(position))
      corrected ??= earlier.recordedAt(position);
  }
  return { corrected };
}

function compareRecords(earlier: MemberRecord, later: MemberRecord) {
  const undated = new Set([...earlier.undated, ...later.undated]);
  return withLog(earlier.database, (one) =>
    withLog(later.database, (other) => compareLogs(one, other, undated)),
  );
}

/** A restore or a rewind leaves an event at or after the place at which the record was cut. */
const isDeclared = ({ database }: MemberRecord, { position }: Break): Promise<boolean> =>
  withLog(
    database,
    (log) =>
      log.read({ types: ['log.restored', 'log.rewound'], after: (position - 1) as Position, limit: 1 })
        .length > 0,
  );

function breakText(name: string, { kind, ms, events }: Break, path: string): string {
  const rest = `the last ${counted(events, 'event')} that ${path} has of it, from ${utcText(ms)} on`;
  if (kind === 'redated')
    return `${name} has changed the time of an event that ${path} has at ${utcText(ms)}`;
  return kind === 'ends' ? `the record of ${name} lacks ${rest}` : `${name} has lost or replaced ${rest}`;
}

async function checkRecord(
  { name }: Peer,
  earlier: MemberRecord,
  later: MemberRecord | string,
  path: string,
): Promise<Outcome> {
  if (typeof later === 'string')
    return { fault: `${path} has a record of ${name}, and this bundle has none: ${later}` };
  const { broken, corrected } = await compareRecords(earlier, later);
  if (broken === undefined)
    return corrected === undefined
      ? { continues: true }
      : {
          continues: true,
          warning: `${name} has corrected its clock since ${path}, which changes its times from ${utcText(corrected)} on`,
        };
  const text = breakText(name, broken, path);
  // A host may fail before a full member has copied its last events.
  if (broken.kind === 'ends' && later.history === undefined)
    return { warning: `${text}, because only a copy is left` };
  if (broken.kind === 'replaced' && (await isDeclared(later, broken)))
    return { warning: `${text}, in a restore or a rewind. Keep ${path}` };
  return { fault: text };
}

/** @param path of the earlier bundle */
export async function checkContinuity(
  later: OpenedBundle,
  { opened: earlier, faults }: Bundle,
  path: string,
): Promise<Continuity> {
  const refused = (...faults: readonly string[]): Continuity => ({
    faults,
    warnings: [],
    continuing: [],
    broken: [],
  });
  if (earlier === undefined) return refused(...faults.map((what) => `${path} does not verify: ${what}`));
  const { collector, keys, peers } = earlier.records;
  if (later.records.keys[collector] !== keys[collector]) return refused(`${path} is of another cluster`);
  if (earlier.seal.sealed_at > later.seal.sealed_at)
    return refused(`${path} was sealed later than this bundle. Give the earlier bundle to --against`);
  const checked: (Outcome & Pick<Peer, 'name'>)[] = [];
  for (const peer of peers) {
    const record = await earlier.records.recordOf(peer.peer_id);
    const history = await earlier.records.historyOf(peer.peer_id);
    if (history?.faults.length)
      checked.push({
        name: peer.name,
        fault: `the history of ${peer.name} in ${path} does not verify: ${history.faults.join('; ')}`,
      });
    else if (typeof record === 'object')
      checked.push({
        name: peer.name,
        ...(await checkRecord(peer, record, await later.records.recordOf(peer.peer_id), path)),
      });
  }
  const ends = [earlier.index.until, earlier.records.own.report.header.exported_at];
  const [end = ''] = ends.flatMap((time) => time ?? []).sort();
  const { since } = later.index;
  const hasGap = since !== null && Date.parse(since) - Date.parse(end) > 1;
  return {
    faults: checked.flatMap(({ fault }) => fault ?? []),
    warnings: [
      ...checked.flatMap(({ warning }) => warning ?? []),
      ...(hasGap ? [`neither report covers the time from ${utcText(end)} to ${utcText(since)}`] : []),
    ],
    continuing: checked.flatMap(({ name, continues }) => (continues ? name : [])),
    broken: checked.flatMap(({ name, continues }) => (continues ? [] : name)),
  };
}
