/** Reads the members' logs for a report. The result depends on nothing else, so `audit verify` gets it again. */

import type { LogReader } from '../../events/log/contract.ts';
import { RECORD_END } from '../../events/log/contract.ts';
import { lastLocal, localEvent } from '../../events/log/local-chain.ts';
import { sourceOfLogs } from '../../projections/history/log-source.ts';
import { usesAndPeriods } from '../../projections/history/periods.ts';
import { spliced, withRecovered } from '../../projections/history/restored.ts';
import {
  type Claim,
  claimOf,
  MIN_LACKING_MS,
  plaintextClaims,
  releasedTimes,
  serviceTimes,
} from '../../projections/history/service-times.ts';
import { silentUses } from '../../projections/history/silent-uses.ts';
import { joined, overlapOf, type Stretch, stretchOf, without } from '../../projections/history/stretches.ts';
import {
  type Collected,
  collect,
  type HostRecord,
  type Query,
  type Source,
} from '../../projections/verdict/collect.ts';
import { type Merged, type MergeResult, merge } from '../../projections/verdict/merge.ts';
import { distance, spanOver } from '../../projections/verdict/spans.ts';
import { BUNDLE_FORMAT, type BundleIndex, THIRD_FORMAT } from '../audit/bundle.ts';
import type { Redating } from '../audit/comparison.ts';
import { inSlices } from '../scheduling/slices.ts';
import { isoTime, MAX_SKEW_MS } from '../vocabulary/time/hlc.ts';
import { CAUSES, type Period } from '../vocabulary/time/period.ts';

/** The newest so many changes are put into words for the page. */
export const MAX_ENTRIES = 2_000;
/** Every host has recorded the start or the end of an outage within this time. */
const MERGE_MARGIN_MS = 600_000;
const REPLACED = 'the member has lost or rewritten its record; the copy has the earlier one';

export type ReportPeriod = Pick<BundleIndex, 'since' | 'until'>;

export interface Peer {
  readonly peer_id: string;
  readonly name: string;
  /** False for a former member. The log's own host always counts as a member. */
  readonly is_member: boolean;
  readonly is_full: boolean;
}

export interface OpenRecord {
  readonly log: LogReader;
  /** Set if the member has exported its log itself, ms since the epoch. */
  readonly exportedAt: number | undefined;
  /** Otherwise, the reason why a bundle lacks that export. */
  readonly absence: string | undefined;
  /** The full member that has kept a copy of it. */
  readonly holder: string | undefined;
  /** The copy's versions that have a stretch which a restore took from the log. */
  readonly recovered: readonly { readonly log: LogReader; readonly stretch: Stretch }[];
  /** Its other versions. `redating` is set if the record has other times for the same events. */
  readonly versions: readonly { readonly log: LogReader; readonly redating: Redating | undefined }[];
}

export interface Sources<Opened> {
  readonly collector: string;
  readonly peers: readonly Peer[];
  /** By member. A text is the reason why there is no record. */
  readonly opened: ReadonlyMap<string, Opened | string>;
  /** Gives that reason for a record that cannot be read, or throws. */
  readonly asUnreadable: (error: unknown) => string;
}

export interface MemberFindings<Opened = OpenRecord> extends Peer {
  /** The time at which a former member left. */
  readonly leftAt: string | null;
  /** A text is the reason why there is none. */
  readonly record: (Opened & { readonly end: number }) | string;
  /** Why the bundle lacks the member's own history; undefined if it has it. */
  readonly absence: string | undefined;
  /** With the plaintext that only an earlier version of the record has. */
  readonly periods: readonly Period[];
  /** The parts of the report's period, and of the membership, about which the record says nothing reliable. */
  readonly lacking: readonly (Stretch & { readonly reason: string })[];
}

export interface Findings<Opened = OpenRecord> {
  readonly own: LogReader;
  readonly range: Stretch;
  readonly collected: Collected;
  readonly merged: MergeResult;
  /** The collector comes first. */
  readonly members: readonly MemberFindings<Opened>[];
  /** The life of each service, without overlaps. */
  readonly times: readonly Claim[];
  /** The claims of counted and possible plaintext, which may overlap. An older bundle has no such figures. */
  readonly plaintext: readonly Claim[] | undefined;
}

/** `isOlder`: the bundle is of 1.10, and keeps the figures of that release. */
type Scope = Stretch & { readonly isOlder: boolean };

export const endOf = (log: LogReader): number =>
  Number(log.meta?.get(RECORD_END)) || (log.recordedAt(log.head) ?? 0);
const instant = (ms: number) => ({ first: ms, last: ms });

/** The periods of one log, and its claims about the services. `end` may lie a little past the end of the log. */
async function readLog(
  log: LogReader,
  range: Scope,
  end: number,
): Promise<{ periods: Period[]; claims: Claim[] }> {
  const [peer_id, recorded] = [log.origin, endOf(log)];
  if (recorded <= range.from || range.until < range.from) return { periods: [], claims: [] };
  const question = { since: instant(range.from), until: instant(Math.min(range.until, recorded - 1)) };
  const lasting = <Span extends { readonly until: string | null }>(span: Span): Span =>
    span.until === isoTime(recorded) ? { ...span, until: null } : span;
  const { uses, periodsWith } = await inSlices(usesAndPeriods(log, { ...question, isAudit: !range.isOlder }));
  const { periods } = await inSlices(periodsWith(range.isOlder ? 'problems' : 'possible'));
  const faults = periods.filter(({ traffic }) => !range.isOlder || traffic !== 'failed');
  const carried = uses.map(
    (use): Claim => ({
      ...overlapOf(stretchOf(lasting(use)), { from: 0, until: end }),
      ...{
        service_id: use.service_id,
        peer_id,
        traffic: 'encrypted',
        is_partial: false,
        basis: 'state',
        cause: '',
        text: '',
      },
    }),
  );
  const silent = range.isOlder ? [] : await inSlices(silentUses(log, question, uses));
  return {
    // These also have the traffic that has lost its route for good.
    periods: (await inSlices(periodsWith('all'))).periods
      .filter(({ cause }) => cause !== 'bypassed')
      .map(lasting),
    claims: [
      ...carried,
      ...faults.map((one) => claimOf(peer_id, lasting(one), end)),
      ...silent.map((one) => ({ ...one, until: Math.min(one.until, end) })),
    ],
  };
}

const plaintextIn = (log: LogReader, periods: readonly Period[]): readonly Period[] =>
  periods
    .filter(({ traffic }) => traffic === 'direct')
    .map((one) => ({ ...one, until: one.until ?? isoTime(endOf(log)) }));

/** The time in which another version of a record has events that the present one lacks, with the plaintext that it shows then. */
async function readReplaced(present: LogReader, other: LogReader, range: Scope) {
  const kept = lastLocal(other, ({ seq, hash }) => localEvent(present, seq)?.hash === hash);
  const [lost, instead] = [other, present].map((log) => {
    const event = localEvent(log, kept + 1);
    return event && log.recordedAt(event.position);
  });
  // A copy may also be newer than the history.
  if (lost === undefined || (instead === undefined && lost >= endOf(present))) return undefined;
  const stretch = overlapOf(range, { from: Math.min(lost, instead ?? lost), until: endOf(other) });
  if (stretch.from >= stretch.until) return undefined;
  const { periods, claims } = await readLog(other, { ...range, ...stretch }, stretch.until);
  const unknown = {
    traffic: 'unknown',
    is_partial: false,
    basis: 'state',
    cause: 'record_replaced',
    text: `unknown: ${REPLACED}`,
  } as const;
  return {
    stretch,
    periods: plaintextIn(other, periods),
    claims: claims.map((one) => ({
      ...one,
      ...overlapOf(one, stretch),
      ...(one.traffic !== 'plaintext' && unknown),
    })),
  };
}

/** The plaintext that a copy shows in the time for which the member now states other times. */
async function readRedated(other: LogReader, { from, until }: Redating, range: Scope) {
  const stretch = overlapOf(range, { from, until: Math.min(until + 1, endOf(other)) });
  if (stretch.from >= stretch.until) return [];
  const { periods, claims } = await readLog(other, { ...range, ...stretch }, stretch.until);
  return {
    periods: plaintextIn(other, periods),
    claims: claims.flatMap((one) =>
      one.traffic === 'plaintext' ? { ...one, ...overlapOf(one, stretch) } : [],
    ),
  };
}

async function readMember(record: OpenRecord, range: Scope) {
  const { log, exportedAt, versions, recovered } = record;
  const recorded = endOf(log);
  // Each member exports by its own clock, and a little after the collector.
  const isCurrent = recorded === exportedAt && range.until - recorded <= MAX_SKEW_MS;
  const end = isCurrent ? Math.max(recorded, range.until) : recorded;
  const own = await readLog(log, range, end);
  for (const { log: earlier, stretch } of recovered) {
    const found = await readLog(earlier, { ...range, ...overlapOf(range, stretch) }, stretch.until);
    own.periods = spliced(own.periods, found.periods, stretch);
    own.claims = [
      ...own.claims.flatMap((one) => without([one], [stretch]).map((part) => ({ ...one, ...part }))),
      ...found.claims.map((one) => ({ ...one, ...overlapOf(one, stretch) })),
    ];
  }
  const replaced = [];
  const redated = [];
  for (const { log: other, redating } of versions) {
    replaced.push((await readReplaced(log, other, range)) ?? []);
    if (redating) redated.push(await readRedated(other, redating, range));
  }
  const all = [own, ...replaced.flat(), ...redated.flat()];
  return {
    end,
    periods: [
      ...new Map(
        all.flatMap((one) => one.periods.map((period) => [JSON.stringify(period), period] as const)),
      ).values(),
    ],
    claims: all.flatMap(({ claims }) => claims),
    replaced: replaced.flat().map(({ stretch }) => ({ ...stretch, reason: REPLACED })),
  };
}

/** One member whose record cannot be read leaves the others readable. */
const oneByOne = (source: Source, { opened, asUnreadable }: Sources<OpenRecord>): Source => ({
  outline: source.outline,
  async records(members, query, outline) {
    const all = new Map<string, HostRecord | string>();
    for (const member of members) {
      const ask = (logs: Source) =>
        logs.records([member], query, outline).then((one) => one.get(member.id), asUnreadable);
      const record = opened.get(member.id);
      let found = await ask(source);
      for (const { log, stretch } of typeof record === 'object' ? record.recovered : []) {
        const earlier = await ask(sourceOfLogs(log, async () => log));
        if (typeof found === 'object' && typeof earlier === 'object')
          found = withRecovered(found, earlier, stretch);
      }
      if (found !== undefined) all.set(member.id, found);
    }
    return all;
  },
});

/** The merge dates an outage by all reports near it, so it reads beyond both ends of the period. Adjacent reports then agree. */
async function mergeRecords(source: Source, query: Query) {
  const outline = await source.outline(query);
  const moved = (time: string, ms: number): string => isoTime(Math.max(0, Date.parse(time) + ms));
  const [since, until] = [moved(outline.since, -MERGE_MARGIN_MS), moved(outline.until, MERGE_MARGIN_MS)];
  const evidence = await collect(source, { since, until, limit: 0 });
  const { merged, missing } = merge(evidence);
  const isInPeriod = ({ incident }: Merged): boolean =>
    distance(spanOver([incident, ...incident.consequences]), {
      from: outline.since,
      until: outline.until,
    }) === 0;
  return { collected: { ...evidence, ...outline }, merged: { missing, merged: merged.filter(isInPeriod) } };
}

export async function findingsIn<Opened extends OpenRecord>(
  records: Sources<Opened>,
  period: ReportPeriod,
  format: string = BUNDLE_FORMAT,
): Promise<Findings<Opened>> {
  const { opened, asUnreadable } = records;
  const isOlder = format !== BUNDLE_FORMAT && format !== THIRD_FORMAT;
  const logOf = (id: string): LogReader | string => {
    const record = opened.get(id) ?? 'it was never a member';
    return typeof record === 'string' ? record : record.log;
  };
  const own = logOf(records.collector);
  if (typeof own === 'string') throw new TypeError('the collector has no log');
  const query = { since: period.since ?? isoTime(0), until: period.until ?? undefined, limit: MAX_ENTRIES };
  const logs = oneByOne(
    sourceOfLogs(own, async (id) => logOf(id)),
    records,
  );
  const { collected, merged } = await mergeRecords(logs, query);
  const { roster, accounts } = collected;
  const until = Math.min(Date.parse(collected.until), endOf(own));
  const founded = Math.min(until, ...roster.members.map((one) => stretchOf(one).from));
  const range = { from: period.since === null ? founded : Math.min(until, Date.parse(period.since)), until };
  // A gap that is too short to count may be the edge of a longer one, so the records are read a little beyond the range.
  const margin = isOlder ? 0 : MIN_LACKING_MS;
  const frame = { from: Math.max(0, range.from - margin), until: Math.min(endOf(own), until + margin) };
  const clipped = <One extends Stretch>(all: readonly One[]): readonly One[] =>
    all.map((one) => ({ ...one, ...overlapOf(one, range) })).filter(({ from, until }) => from < until);

  const members: MemberFindings<Opened>[] = [];
  const claims: (readonly Claim[])[] = [];
  const isOwn = ({ peer_id }: Peer): number => Number(peer_id === records.collector);
  for (const peer of records.peers.toSorted((a, b) => isOwn(b) - isOwn(a))) {
    const { peer_id, is_member } = peer;
    const life = roster.members.find(({ id }) => id === peer_id) ?? { from: null, until: null };
    const source = opened.get(peer_id) ?? '';
    const read =
      typeof source === 'string'
        ? source
        : await readMember(source, { ...frame, isOlder }).then(
            (one) => ({ ...one, record: { ...source, end: one.end } }),
            asUnreadable,
          );
    const {
      record,
      end = 0,
      periods = [],
      replaced = [],
      claims: found = [],
    } = typeof read === 'string' ? { record: read } : read;
    const absence = typeof record === 'string' ? record : record.absence;
    const lost = (accounts.find((one) => one.peer_id === peer_id)?.downtimes ?? []).flatMap((one) =>
      one.cause === 'log_restored' || one.cause === 'log_stalled'
        ? { ...stretchOf(one), reason: CAUSES[one.cause] }
        : [],
    );
    const rest = { from: end, until: frame.until, reason: absence ?? 'its history ends there' };
    const lacking = [...joined([...lost, ...replaced]), rest]
      .map((one) => ({ ...one, ...overlapOf(one, frame, stretchOf(life)) }))
      .filter(({ from, until }) => until - from >= MIN_LACKING_MS);
    members.push({
      ...peer,
      leftAt: is_member ? null : (life.until ?? null),
      record,
      absence,
      periods: periods.filter((one) => stretchOf(one).from <= until && stretchOf(one).until >= range.from),
      lacking: clipped(lacking),
    });
    claims.push(found);
  }
  const plaintext = isOlder ? undefined : plaintextClaims(roster, range, claims.flat());
  // The networks of a service that was deleted before the period may still have no route.
  const deleted = new Set(plaintext?.map(({ service_id }) => service_id));
  for (const { id } of roster.services) deleted.delete(id);
  const ever = deleted.size > 0 ? await logs.outline({ ...query, since: isoTime(0), limit: 0 }) : undefined;
  const services = [...roster.services, ...(ever?.roster.services.filter(({ id }) => deleted.has(id)) ?? [])];
  return {
    own,
    range,
    collected: { ...collected, roster: { ...roster, services } },
    merged,
    members,
    times: clipped((isOlder ? releasedTimes : serviceTimes)(roster, frame, claims.flat())),
    plaintext,
  };
}
