/** The figures of a bundle's report: `periods.csv`, and the summary from which its page is made. */

import { beginning, changesIn, foldAt } from '../../projections/history/past.ts';
import { matrixOf } from '../../projections/history/reach.ts';
import { evidenceOf, plaintextTimes, type Traffic } from '../../projections/history/service-times.ts';
import type { Stretch } from '../../projections/history/stretches.ts';
import { termsIn } from '../../projections/history/terms.ts';
import { indexRoster } from '../../projections/verdict/roster.ts';
import { compareTexts } from '../../projections/verdict/spans.ts';
import { fateLines } from '../../projections/verdict/story-text.ts';
import { type Entry, timelineOf } from '../../projections/verdict/timeline.ts';
import type { Opening, ReportSummary } from '../audit/summary.ts';
import { atOnce } from '../scheduling/slices.ts';
import { spreadsheetRow } from '../vocabulary/text/spreadsheet.ts';
import { endOfMs, isoTime } from '../vocabulary/time/hlc.ts';
import { type Findings, MAX_ENTRIES } from './findings.ts';
import { grantsOf } from './grants.ts';
import { readableOf } from './readable.ts';
import { indexSites, type SiteIndex, sitesOf } from './sites.ts';

/** Only the last one is wording. */
export const PERIOD_COLUMNS = [
  ...['Service', 'Site', 'Start', 'End', 'Seconds', 'Traffic', 'Extent', 'Cause'],
  ...['Service id', 'Site id', 'Description'],
];
/** Of one entry. An outage of a hub has a report of every branch. */
const MAX_DETAILS = 6;

/** A form that spreadsheets read as a time. */
const cellTime = (ms: number): string => isoTime(ms).replace('T', ' ').replace('Z', '');

/** The periods of the states come first. Those of counted and possible plaintext overlap them. */
const periodsIn = ({ times, range, plaintext = [] }: Findings) => [
  ...times,
  ...plaintextTimes(range, plaintext).map((one) => ({ ...one, traffic: evidenceOf(one) })),
];

/** @param sites absent for an older bundle, whose rows name the gateway */
export function periodLines(findings: Findings, sites?: SiteIndex): readonly string[] {
  const { nameOf } = indexRoster(findings.collected.roster);
  const rows = periodsIn(findings).map((one) => {
    const { service_id, peer_id, from, until, traffic, is_partial, cause, text } = one;
    const site = sites?.siteOf(peer_id, from) ?? peer_id;
    return [
      ...[nameOf(service_id), sites?.nameOf(site) ?? nameOf(site), cellTime(from), cellTime(until)],
      ...[
        String((until - from) / 1_000),
        traffic,
        is_partial ? 'part' : 'all',
        cause,
        service_id,
        site,
        text,
      ],
    ];
  });
  return [`\ufeff${spreadsheetRow(PERIOD_COLUMNS)}`, ...rows.map(spreadsheetRow)];
}

function totalsOf(findings: Findings): ReportSummary['services'] {
  const {
    collected: { roster },
    range,
    plaintext,
  } = findings;
  const { nameOf } = indexRoster(roster);
  const byService = Map.groupBy(periodsIn(findings), ({ service_id }) => service_id);
  const sum = (all: readonly Stretch[]): number => all.reduce((ms, { from, until }) => ms + until - from, 0);
  return roster.services
    .flatMap(({ id, name, plans, until }) => {
      const own = byService.get(id);
      function lengthOf(traffic: Traffic | ReturnType<typeof evidenceOf>) {
        const all = own?.filter((one) => one.traffic === traffic) ?? [];
        return { ms: sum(all), partial_ms: sum(all.filter(({ is_partial }) => is_partial)) };
      }
      if (own === undefined) return [];
      return {
        ...{ id, name, entries: [...new Set(plans.map(({ entry }) => nameOf(entry)))] },
        is_deleted: until != null && Date.parse(until) <= range.until,
        ...{ encrypted: lengthOf('encrypted'), rejected: lengthOf('rejected') },
        ...{ plaintext: lengthOf('plaintext'), unknown: lengthOf('unknown') },
        ...(plaintext && {
          failed: lengthOf('failed'),
          counted: lengthOf('counted'),
          possible: lengthOf('possible'),
        }),
      };
    })
    .sort((a, b) => compareTexts(a.name, b.name));
}

function entryOf({ kind, time, until, severity, text, services, details, author, reason }: Entry) {
  const affected = services.flatMap(({ traffic, ...one }) => (traffic === null ? [] : { ...one, traffic }));
  const more = details.length - MAX_DETAILS;
  return {
    ...{ kind, time, until, severity, text, author, reason },
    effects: [...fateLines({ services: affected }, 50)],
    details: [...details.slice(0, MAX_DETAILS), ...(more > 0 ? [`and ${more} more`] : [])],
  };
}

export const lackingIn = ({ members }: Findings): ReportSummary['lacking'] =>
  members.flatMap(({ peer_id, name, lacking }) =>
    lacking.map(({ from, until, reason }) => ({
      peer_id,
      name,
      from: isoTime(from),
      until: isoTime(until),
      reason,
    })),
  );

export async function openingOf(findings: Findings) {
  const { own, range } = findings;
  const terms = termsIn(own);
  const index = indexSites(findings, terms);
  const from = beginning(undefined, own.claims());
  const { fold } = await foldAt(changesIn(own), { hlc: endOfMs(range.until) }, { from });
  const opening: Opening = {
    sites: sitesOf(findings, terms, index),
    readable: readableOf(findings, terms, index),
    matrix: atOnce(matrixOf(fold)),
    ...grantsOf(findings, terms, index),
  };
  return { opening, index };
}

export function summaryOf(findings: Findings, exported_at: string, opening?: Opening): ReportSummary {
  const { collected, merged, members, range } = findings;
  const { nameOf } = indexRoster(collected.roster);
  const timeline = timelineOf(collected, MAX_ENTRIES, merged);
  // Many changes must not push the incidents off the page.
  const problems = timelineOf(
    { ...collected, changes: [], has_older_changes: false },
    undefined,
    merged,
  ).entries.filter(({ kind, severity }) => kind !== 'change' && (kind !== 'repair' || severity !== 'info'));
  return {
    ...{
      collector: members[0]?.name ?? '',
      exported_at,
      since: isoTime(range.from),
      until: isoTime(range.until),
    },
    ...(opening && { opening }),
    services: totalsOf(findings),
    records: members.map(({ peer_id, name, leftAt, record }) => ({
      ...{ peer_id, name, left_at: leftAt },
      holder:
        typeof record === 'string' || record.exportedAt !== undefined || !record.holder
          ? null
          : nameOf(record.holder),
      until: typeof record === 'string' ? null : isoTime(record.end),
    })),
    lacking: lackingIn(findings),
    timeline: timeline.entries.map(entryOf),
    incidents: problems.slice(-MAX_ENTRIES).map(entryOf),
    is_complete: timeline.is_complete,
  };
}
