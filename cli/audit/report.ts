/** The two tables of a bundle, for people: the report of the whole cluster, and the use of its routes. */
import type { BundleIndex } from '../../events/audit/bundle.ts';
import { unheardText } from '../../events/audit/extent.ts';
import type { EventBody } from '../../events/audit/format.ts';
import { MARK, periodRow } from '../../events/audit/report.ts';
import {
  cellsOf,
  eventRow,
  NAMING_TYPES,
  REPORT_HEAD,
  ReportNames,
  type Row,
  spreadsheetRow,
  wordsOf,
} from '../../events/audit/report-rows.ts';
import { touches } from '../../events/audit/wholeness.ts';
import type { Position } from '../../events/brand.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { isExplanation, reasonOf } from '../../events/explanation.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { choiceSuffix } from '../../events/net/route-choice.ts';
import { isAgentEnd } from '../../events/problems.ts';
import { siteText } from '../../events/sites.ts';
import { lossText } from '../../events/text/describe.ts';
import { narrate, tellEvent } from '../../events/text/narration.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { isoTime } from '../../events/time/hlc.ts';
import { utcText } from '../../events/time/moment.ts';
import { annotatorOf } from '../../projections/history/annotator.ts';
import { createChanges } from '../../projections/history/change.ts';
import { directoryOf } from '../../projections/history/directory.ts';
import { periodsIn, sourceOfLogs } from '../../projections/history/log-source.ts';
import { foldAt } from '../../projections/history/past.ts';
import { collect } from '../../projections/verdict/collect.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { fateLines, headlineOf } from '../../projections/verdict/story-text.ts';
import type { Answer } from '../answers.ts';
import { systemReason } from '../failure.ts';
import type { ImportedHistory, SoundHistory } from './bundle.ts';

type MemberLog = ImportedHistory & Pick<SoundHistory, 'report'>;

/** A text in the place of `log` or `usage` is the reason why there is none. */
export interface MemberRecord {
  readonly peer_id: string;
  readonly name: string;
  readonly log: MemberLog | string;
  readonly usage: Answer<'GET /v1/usage/routes'>['routes'] | string;
}

/** The collector comes first, and has a log. */
type Records = readonly [MemberRecord, ...MemberRecord[]];
type Period = Pick<BundleIndex, 'since' | 'until'>;

/** The local events that concern an auditor. Incidents and periods stand for the outages, and the histories have the routine. */
const LOCAL_TYPES = [
  ...['agent.started', 'agent.stopped', 'agent.crashed', 'agent.paused', 'agent.configured', 'clock.stepped'],
  ...['guard.lifted', 'recovery.used', 'license.state_changed', 'drift.found', 'service.line_tested'],
  ...[
    'log.restored',
    'log.rewound',
    'log.resumed',
    'log.lost',
    'origin.quarantined',
    'checkpoint.inconsistent',
  ],
];

async function withLog<Result>(
  { database }: MemberLog,
  use: (log: LogReader) => Promise<Result>,
): Promise<Result> {
  const { openLogReader } = await import('../../events/log/log.ts');
  const log = openLogReader({ path: database });
  try {
    return await use(log);
  } finally {
    log.close();
  }
}

const rangeOf = ({ since, until }: Period) => ({
  first: since === null ? 0 : Date.parse(since),
  last: until === null ? Number.POSITIVE_INFINITY : Date.parse(until),
});

const isIn = (period: Period, ms: number): boolean =>
  ms >= rangeOf(period).first && ms <= rangeOf(period).last;

/** The changes that were made in the period. The reason of a change is a remark on its rows, and has no row of its own. */
function changeRows(log: LogReader, { withheld }: MemberLog, period: Period): readonly Partial<Row>[] {
  const [changes, names, annotator] = [createChanges(), new ReportNames(), annotatorOf(log)];
  const { nameOf } = names;
  const rows: Partial<Row>[] = [];
  changes.exclude(log.forks());
  for (const page of log.pages({ types: NAMING_TYPES })) for (const event of page) names.foresee(event);
  for (const page of log.rows({ stream: 'config' }))
    for (const [position, recordedAtMs, , text, hash] of page) {
      const body = JSON.parse(text) as EventBody;
      const event = { ...body, position } as AnyEvent;
      const change = changes.take(body);
      names.follow(body, change);
      if (isExplanation(event) || !isIn(period, happenedAt(log, event))) continue;
      const [sentence, ...values] = withheld.get(hash) ?? wordsOf(body, change, nameOf, narrate);
      const { reason } = reasonOf(log, event);
      const remarks = [
        ...annotator.conflictsOf(body, position as Position, nameOf),
        ...(reason ? [`reason: ${reason}`] : []),
      ];
      rows.push(
        eventRow({ body, recordedAtMs, hash }, [[sentence, ...remarks].join(MARK), ...values], nameOf),
      );
    }
  return rows;
}

/** The rows that only a member's own log has. */
async function memberPart(host: string, record: MemberLog, period: Period) {
  return withLog(record, async (log) => {
    const { nameOf } = directoryOf(log);
    const { header, losses } = record.report;
    const periods = await periodsIn(log, rangeOf(period), Date.parse(header.exported_at));
    const events = log.read({ types: LOCAL_TYPES, stream: 'local' }).flatMap((event): Partial<Row>[] => {
      const recordedAtMs = happenedAt(log, event);
      if (!isIn(period, recordedAtMs)) return [];
      const { reason } = reasonOf(log, event);
      const sentence = [tellEvent(event, nameOf), ...(reason ? [`reason: ${reason}`] : [])].join(MARK);
      return [eventRow({ body: event, recordedAtMs, hash: event.hash }, [sentence, '', ''], nameOf)];
    });
    const rows = [
      ...events,
      ...periods.map((one) => periodRow(one, nameOf)),
      ...losses
        .filter((loss) => touches(loss, period))
        .map((loss) => ({
          Time: utcText(loss.until),
          Event: `${host} ${lossText(loss)}`,
          Type: 'report.lost',
        })),
    ];
    // A member speaks only for itself.
    return rows.map((row) => ({ ...row, Host: host }));
  });
}

/** The notes about the report itself come first. All other rows are in the order of time. */
export async function reportLines(records: Records, period: Period): Promise<readonly string[]> {
  const [{ name: collector, log: own }] = records;
  if (typeof own === 'string') throw new TypeError('the collector has no log');
  const { openLogReader } = await import('../../events/log/log.ts');
  const logs = new Map<string, LogReader>();
  const missing: { host: string; error: string }[] = [];
  const ofMembers: (readonly Partial<Row>[])[] = [];
  for (const { peer_id, name: host, log } of records) {
    const part =
      typeof log === 'string'
        ? log
        : await memberPart(host, log, period).catch(
            (error: unknown) => `its history cannot be read: ${systemReason(error)}`,
          );
    if (typeof part === 'string') missing.push({ host, error: part });
    else if (typeof log !== 'string') {
      logs.set(peer_id, openLogReader({ path: log.database }));
      ofMembers.push(part);
    }
  }
  const { changes, collected } = await withLog(own, async (log) => ({
    changes: changeRows(log, own, period),
    collected: await collect(
      sourceOfLogs(log, async (id) => logs.get(id) ?? 'the bundle lacks its history'),
      { since: period.since ?? isoTime(0), until: period.until ?? undefined, limit: 0 },
    ),
  })).finally(() => {
    for (const log of logs.values()) log.close();
  });
  const { incidents } = storyOf(collected);
  const former = collected.roster.members.flatMap(({ name, until }) =>
    until !== null && until >= collected.since ? name : [],
  );
  const { exported_at } = own.report.header;
  const Time = utcText(exported_at);
  const span = `${period.since === null ? 'from the start' : `from ${utcText(period.since)}`} to ${utcText(period.until ?? exported_at)}`;
  const notes = [
    {
      Host: collector,
      Event: `report on ${ofMembers.length} of ${records.length} members, ${span}`,
      Type: 'report.period',
    },
    ...missing.map(({ host, error }) => ({
      Host: host,
      Event: `this report lacks the record of ${host}: ${error}`,
      Type: 'report.missing',
    })),
    ...former.map((Host) => ({
      Host,
      Event: `this report lacks the record of ${Host}, which is no longer a member`,
      Type: 'report.former',
    })),
    ...(own.report.extent?.unheard ?? []).map((one) => ({
      Host: one.name,
      Event: unheardText(one),
      Type: 'report.unheard',
    })),
  ].map((row) => ({ ...row, Time }));
  const ofIncidents = incidents
    .filter(({ severity, cause }) => severity !== 'info' || isAgentEnd(cause))
    .map((one) => ({
      Time: utcText(one.from ?? period.since ?? isoTime(0)),
      Host: one.sites.join(', '),
      Event: [headlineOf(one, utcText), ...fateLines(one, Number.POSITIVE_INFINITY)].join(MARK),
      Type: `incident.${one.severity}`,
    }));
  const dated = [...changes, ...ofIncidents, ...ofMembers.flat()].sort(
    ({ Time: a = '' }, { Time: b = '' }) => (a < b ? -1 : Number(a > b)),
  );
  return [REPORT_HEAD, ...[...notes, ...dated].map((row) => spreadsheetRow(cellsOf(row)))];
}

const ROUTE_COLUMNS = [
  'Service',
  'Route',
  'Entry',
  'Source',
  'Destination',
  'Bytes',
  'Measured seconds',
  'Last used',
  'Unused seconds',
  'Note',
];

/** Every present route, with the measurements of its entry. */
export async function routeLines(records: Records): Promise<readonly string[]> {
  const [{ log: own }] = records;
  if (typeof own === 'string') throw new TypeError('the collector has no log');
  const { fold } = await withLog(own, (log) => foldAt(log, undefined));
  const rows = fold.services.list().flatMap(({ id, name, source_peer_id }) => {
    const { usage = 'it is no longer a member' } =
      records.find(({ peer_id }) => peer_id === source_peer_id) ?? {};
    const entry = fold.peers.get(source_peer_id)?.name ?? source_peer_id;
    const measured = new Map(
      (typeof usage === 'string' ? [] : usage)
        .filter((one) => one.service_id === id)
        .map((one) => [one.id, one]),
    );
    return fold.routes.ofService(id).map((route) => {
      const use = measured.get(route.id);
      const figures = use
        ? [
            use.bytes,
            use.measured_seconds,
            use.last_used_at ? utcText(use.last_used_at) : '',
            use.unused_seconds,
            '',
          ]
        : ['', '', '', '', `not measured by ${entry}${typeof usage === 'string' ? `: ${usage}` : ''}`];
      return [
        name,
        route.id,
        entry,
        siteText(route.source_site_id, fold.sites().nameOf) ?? route.source_cidr ?? 'any',
        `${siteText(route.dest_site_id, fold.sites().nameOf) ?? route.dest_cidr ?? 'any'}${choiceSuffix(route)}`,
        ...figures,
      ].map(String);
    });
  });
  return ['\ufeff', ...[ROUTE_COLUMNS, ...rows].map(spreadsheetRow)];
}
