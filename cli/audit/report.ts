/** The files of a bundle's report. All but `routes.csv` follow from its records. */

import type { AnyEvent } from '../../events/envelope.ts';
import { isExplanation, reasonOf } from '../../events/explanation.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { lossesIn } from '../../events/log/lost-events.ts';
import { lossText } from '../../events/text/describe.ts';
import { narrate, tellEvent } from '../../events/text/narration.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import { annotatorOf } from '../../projections/history/annotator.ts';
import { createChanges } from '../../projections/history/change.ts';
import { directoryOf } from '../../projections/history/directory.ts';
import { foldAt } from '../../projections/history/past.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { fateLines, headlineOf } from '../../projections/verdict/story-text.ts';
import { BUNDLE_FORMAT, FILES, jsonFile } from '../../src/audit/bundle.ts';
import { unheardText } from '../../src/audit/extent.ts';
import { type EventBody, statedLoss } from '../../src/audit/format.ts';
import { MARK, periodRow } from '../../src/audit/report.ts';
import { reportPage } from '../../src/audit/report-page.ts';
import {
  cellsOf,
  eventRow,
  NAMING_TYPES,
  REPORT_HEAD,
  ReportNames,
  type Row,
  wordsOf,
} from '../../src/audit/report-rows.ts';
import type { ReportSummary } from '../../src/audit/summary.ts';
import { touches } from '../../src/audit/wholeness.ts';
import type { ReportPeriod as Period } from '../../src/report/findings.ts';
import { availabilityLines } from '../../src/report/sites.ts';
import { lackingIn, openingOf, periodLines, summaryOf } from '../../src/report/summary.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { isAgentEnd } from '../../src/vocabulary/problems.ts';
import { siteText } from '../../src/vocabulary/sites.ts';
import { spreadsheetRow } from '../../src/vocabulary/text/spreadsheet.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Answer } from '../answers.ts';
import { counted } from '../text/audit-verdict.ts';
import type { Findings, MemberFindings } from './findings.ts';
import type { ImportedHistory } from './history.ts';
import { asUnreadable, type Records } from './records.ts';

/** The measured use of an entry's routes, or the reason why there is none. */
export type Usage = Answer<'GET /v1/usage/routes'>['routes'] | string;

export interface Report {
  /** The text of each file, in pieces. */
  readonly files: ReadonlyMap<string, readonly string[]>;
  readonly summary: ReportSummary;
  /** The rows of `report.csv` that every release must have: the changes, and the periods of plaintext. */
  readonly essential: readonly string[];
}

/** The local events that concern an auditor. Incidents and periods stand for the outages, and the histories have the routine. */
const LOCAL_TYPES = [
  ...['agent.started', 'agent.stopped', 'agent.crashed', 'agent.paused', 'agent.configured', 'clock.stepped'],
  ...['guard.lifted', 'recovery.used', 'license.state_changed', 'drift.found', 'service.line_tested'],
  ...['audit.exported', 'audit.sealed', 'routing.rules_changed'],
  ...[
    'log.restored',
    'log.rewound',
    'log.resumed',
    'log.lost',
    'origin.quarantined',
    'checkpoint.inconsistent',
  ],
];

const rangeOf = ({ since, until }: Period) => ({
  first: since === null ? 0 : Date.parse(since),
  last: until === null ? Number.POSITIVE_INFINITY : Date.parse(until),
});

const isIn = (period: Period, ms: number): boolean =>
  ms >= rangeOf(period).first && ms <= rangeOf(period).last;

/** The changes that were made in the period. The reason of a change is a remark on its rows, and has no row of its own. */
function changeRows(log: LogReader, { withheld }: ImportedHistory, period: Period): readonly Partial<Row>[] {
  const changes = createChanges();
  const [names, annotator] = [new ReportNames(changes.derivedName), annotatorOf(log)];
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

/** The rows that only a member's own record has. */
function memberRows(
  { name: Host, record, periods }: MemberFindings,
  period: Period,
): readonly Partial<Row>[] {
  if (typeof record === 'string') return [];
  const { log } = record;
  const { nameOf } = directoryOf(log);
  const events = log.read({ types: LOCAL_TYPES, stream: 'local' }).flatMap((event): Partial<Row>[] => {
    const recordedAtMs = happenedAt(log, event);
    if (!isIn(period, recordedAtMs)) return [];
    const { reason } = reasonOf(log, event);
    const sentence = [tellEvent(event, nameOf), ...(reason ? [`reason: ${reason}`] : [])].join(MARK);
    return [eventRow({ body: event, recordedAtMs, hash: event.hash }, [sentence, '', ''], nameOf)];
  });
  const losses = lossesIn(log)
    .map(({ position, data }) => statedLoss(position, data))
    .filter((loss) => touches(loss, period))
    .map((loss) => ({ Time: utcText(loss.until), Event: `${Host} ${lossText(loss)}`, Type: 'report.lost' }));
  // A copy ends, and with it the periods that lasted then.
  const ended = periods.map((one) =>
    record.history ? one : { ...one, until: one.until ?? isoTime(record.end) },
  );
  // A member speaks only for itself.
  return [...events, ...ended.map((one) => periodRow(one, nameOf)), ...losses].map((row) => ({
    ...row,
    Host,
  }));
}

function absenceRow({ name, is_member, record, absence }: MemberFindings): Partial<Row> {
  const Event =
    typeof record === 'string'
      ? `this report lacks the record of ${name}: ${absence}`
      : `this report has a copy of the record of ${name} up to ${utcText(record.end)}: ${absence}`;
  return { Host: name, Event, Type: is_member ? 'report.missing' : 'report.former' };
}

function noteRows(findings: Findings, { own }: Records, period: Period): readonly Partial<Row>[] {
  const { members, range } = findings;
  const { header, extent } = own.report;
  const concerned = members.filter(({ leftAt }) => leftAt === null || Date.parse(leftAt) >= range.from);
  const count = concerned.filter(({ record }) => typeof record !== 'string').length;
  const span = `${period.since === null ? 'from the start' : `from ${utcText(period.since)}`} to ${utcText(period.until ?? header.exported_at)}`;
  return [
    {
      Host: members[0]?.name ?? '',
      Event: `report on ${count} of ${concerned.length} members, ${span}`,
      Type: 'report.period',
    },
    ...concerned.filter(({ absence }) => absence !== undefined).map(absenceRow),
    ...lackingIn(findings).map((one) => ({
      Host: one.name,
      Event: `this report ${lackText(one)}`,
      Type: 'report.gap',
    })),
    ...redatedIn(findings).map((one) => ({
      Host: one.name,
      Event: redatedText(one),
      Type: 'report.redated',
    })),
    ...(extent?.unheard ?? []).map((one) => ({
      Host: one.name,
      Event: unheardText(one),
      Type: 'report.unheard',
    })),
  ].map((row) => ({ ...row, Time: utcText(header.exported_at) }));
}

export const lackText = ({ name, from, until, reason }: ReportSummary['lacking'][number]): string =>
  `lacks the record of ${name} from ${utcText(from)} to ${utcText(until)}: ${reason}`;

/** The members that have changed the times of events, if those lie in the report's period. */
export const redatedIn = ({ members, range }: Findings) =>
  members.flatMap(({ peer_id, name, record }) => {
    const found = typeof record === 'string' ? undefined : record.redating;
    if (found === undefined || found.until < range.from || found.from > range.until) return [];
    return { peer_id, name, events: found.events, from: isoTime(found.from), until: isoTime(found.until) };
  });

export const redatedText = ({ name, events, from, until }: ReturnType<typeof redatedIn>[number]): string =>
  `${name} has changed the times of ${counted(events, 'event')} between ${utcText(from)} and ${utcText(until)}. The report also counts the plaintext at the original times`;

/** @param format that of the bundle */
export async function reportOf(
  findings: Findings,
  records: Records,
  period: Period,
  format = BUNDLE_FORMAT,
): Promise<Report> {
  const changes = changeRows(findings.own, records.own, period);
  const incidents = storyOf(findings.collected, findings.merged)
    .incidents.filter(({ severity, cause }) => severity !== 'info' || isAgentEnd(cause))
    .map((one) => ({
      Time: utcText(one.from ?? findings.range.from),
      Host: one.sites.join(', '),
      Event: [headlineOf(one, utcText), ...fateLines(one, Number.POSITIVE_INFINITY)].join(MARK),
      Type: `incident.${one.severity}`,
    }));
  const ofMembers = findings.members.flatMap((member) => {
    try {
      return memberRows(member, period);
    } catch (error) {
      const Event = `this report lacks the rows of ${member.name}: ${asUnreadable(error)}`;
      return { Time: utcText(findings.range.from), Host: member.name, Event, Type: 'report.missing' };
    }
  });
  const dated = [...changes, ...incidents, ...ofMembers].sort(({ Time: a = '' }, { Time: b = '' }) =>
    a < b ? -1 : Number(a > b),
  );
  const lineOf = (row: Partial<Row>): string => spreadsheetRow(cellsOf(row));
  const { opening, index } = format === BUNDLE_FORMAT ? await openingOf(findings) : {};
  const summary = summaryOf(findings, records.own.report.header.exported_at, opening);
  return {
    summary,
    essential: [...changes, ...ofMembers.filter(({ Type }) => Type === 'traffic.direct')].map(lineOf),
    files: new Map<string, readonly string[]>([
      [FILES.page, [reportPage(summary)]],
      [FILES.summary, [jsonFile(summary)]],
      [FILES.periods, periodLines(findings, index)],
      ...(opening ? [[FILES.availability, availabilityLines(opening.sites)] as const] : []),
      // The notes about the report itself come first.
      [FILES.report, [REPORT_HEAD, ...[...noteRows(findings, records, period), ...dated].map(lineOf)]],
    ]),
  };
}

/** So many columns of `routes.csv` follow from the changes. The others are measurements. */
export const ROUTE_IDENTITY = 5;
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
export async function routeLines(
  own: LogReader,
  usageOf: (entry: string) => Usage,
): Promise<readonly string[]> {
  const { fold } = await foldAt(own, undefined);
  const rows = fold.services.list().flatMap(({ id, name, source_peer_id }) => {
    const usage = usageOf(source_peer_id);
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
  return [`\ufeff${spreadsheetRow(ROUTE_COLUMNS)}`, ...rows.map(spreadsheetRow)];
}
