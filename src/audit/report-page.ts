/**
 * `report.html` of a bundle, as a function of its `report.json`. The page has no script, and loads nothing.
 *
 * Later releases compare the pages of this bundle format with this function, byte for byte. So it imports no wording, and a change
 * of its output needs a new format.
 */
import { type Html, html, lengthOf, lengthText, note, short, table, timeText } from './html.ts';
import { opening } from './report-opening.ts';
import type { ReportSummary } from './summary.ts';

type Entry = ReportSummary['timeline'][number];
type Service = ReportSummary['services'][number];

const STYLE = html`
:root { color-scheme: light }
body { font: 14px/1.45 system-ui, sans-serif; color: #1b1f24; background: #fff; max-width: 66rem; margin: 2rem auto; padding: 0 1.5rem }
h1 { font-size: 1.7em; margin: 0 }
h2 { font-size: 1.2em; margin: 1.8em 0 .4em; break-after: avoid }
p { margin: .5em 0 }
table { width: 100%; border-collapse: collapse }
th, td { text-align: left; vertical-align: top; padding: .3em 1.1em .3em 0; border-bottom: 1px solid #d5d9de; overflow-wrap: anywhere }
thead th { border-bottom: 2px solid #1b1f24; white-space: nowrap }
th:last-child, td:last-child { padding-right: 0 }
tr { break-inside: avoid }
td > div + div { margin-top: .1em }
.name { min-width: 9em }
.short { white-space: nowrap; width: 1%; font-variant-numeric: tabular-nums }
.number { text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums }
.note { color: #555c66; font-size: .9em; font-weight: normal }
.alarm { color: #a4161a; font-weight: bold }
.caution { color: #7a4b00; font-weight: bold }
@page { margin: 16mm 14mm; @bottom-right { content: counter(page) " / " counter(pages); font: 8pt sans-serif } }
@media print { body { font-size: 9pt; max-width: none; margin: 0; padding: 0 } }
`;

function serviceRow(service: Service): Html {
  const { name, entries, is_deleted, encrypted, rejected, failed, plaintext, unknown, counted, possible } =
    service;
  function cell({ ms, partial_ms }: Service['unknown'], style = ''): Html {
    if (ms === 0) return html`<td class="number">0</td>`;
    const part = partial_ms === ms ? 'partial' : `${lengthText(partial_ms)} of it partial`;
    return html`<td class="number ${style}">${lengthText(ms)}${partial_ms > 0 && note(part)}</td>`;
  }
  const cells = [
    ...[
      cell(encrypted),
      cell(rejected),
      failed ? cell(failed) : null,
      cell(plaintext, 'alarm'),
      cell(unknown, 'caution'),
    ],
    counted && possible ? [cell(counted, 'alarm'), cell(possible, 'caution')] : null,
  ];
  return html`<th class="name">${name}${is_deleted && note('deleted')}</th><td>${entries.join(', ')}</td>${cells}`;
}

const numberHeads = (...all: readonly string[]) => all.map((one) => html`<th class="number">${one}</th>`);

function services({ services: all, opening: bySite }: ReportSummary): Html {
  const heads = numberHeads('Encrypted', 'Rejected', 'Failed', 'Bypassed', 'Unknown', 'Counted', 'Possible');
  return html`<h2>Services</h2>
${table(['Service', 'Entry', ...heads], all.map(serviceRow), 'No service existed in this period.')}
<p class="note">The first five times add up to the life of the service. Encrypted: Arctic carried the traffic of its routes. Rejected: Arctic blocked
traffic that it could not carry. Failed: the exit was silent, a gateway dropped packets, or connections did not open. Bypassed: traffic was not encrypted. Unknown: no record
proves what happened. ${bySite?.matrix ? 'Counted: the time with counted plaintext. Possible: traffic was bypassed, and no packet was counted. Both include networks without a route, so they' : 'Counted and Possible: the time with plaintext, as above. It includes networks that had lost their route, so it'} may overlap the
other five. Partial: only some networks, protocols or connections are known to be affected. The file periods.csv lists every period with its cause.</p>`;
}

/** The table of format 2. */
function releasedServices({ services: all, lacking }: ReportSummary): Html {
  const count = all.filter(({ plaintext }) => plaintext.ms > 0).length;
  const heads = numberHeads('Encrypted', 'Rejected', 'In plaintext', 'Unknown');
  const finding =
    count === 0
      ? html`No record shows traffic in plaintext.`
      : html`<span class="alarm">${String(count)} of ${String(all.length)} ${all.length === 1 ? 'service' : 'services'} had a period in plaintext.</span>`;
  return html`<h2>Services</h2>
<p>${finding}${lacking.length > 0 && ' Some records are incomplete; see Evidence below.'}</p>
${table(['Service', 'Entry', ...heads], all.map(serviceRow), 'No service existed in this period.')}
<p class="note">Encrypted: Arctic carried all of the service's traffic. Rejected: Arctic blocked traffic that it could not carry.
In plaintext: any traffic in this time bypassed Arctic. Unknown: no record proves what happened. Partial: only some networks, protocols or
connections were affected. A service counts while it exists and its entry is a member. The file periods.csv lists every period with its cause.</p>`;
}

const KINDS: Readonly<Record<string, string>> = {
  change: 'Change',
  incident: 'Incident',
  plaintext: 'Plaintext',
  drift: 'Drift',
  repair: 'Repair',
  unknown: 'Unknown',
};

function kindCell({ kind, severity }: Entry): Html {
  const style = severity === 'critical' ? 'alarm' : severity === 'warning' ? 'caution' : '';
  return html`<td class="short ${style}">${Object.hasOwn(KINDS, kind) ? String(KINDS[kind]) : kind}</td>`;
}

function timelineRow(entry: Entry): Html {
  const { kind, time, until, text, author, effects } = entry;
  const length = kind === 'change' ? '' : lengthOf(time, until);
  return html`${short(timeText(time))}${kindCell(entry)}${short(length)}<td>${text}${author && html` <span class="note">by ${author.name}</span>`}${effects.length > 0 && note(effects.join('; '))}</td>`;
}

function incidentRow({ time, until, severity, text, effects, details }: Entry): Html {
  const span = html`${timeText(time)}${until !== null && note(`to ${timeText(until)}`)}`;
  const story = [
    html`<div><b>${text}</b></div>`,
    effects.map((one) => html`<div>${one}</div>`),
    details.map(note),
  ];
  return html`${short(span)}${short(lengthOf(time, until))}${short(severity)}<td>${story}</td>`;
}

function changeRow({ time, text, details, author, reason }: Entry): Html {
  const place = author && [
    note(`on ${author.host}`),
    author.address !== null && note(`from ${author.address}`),
  ];
  return html`${short(timeText(time))}<td class="name">${author ? [author.name, place] : 'not recorded'}</td><td><div>${text}</div>${details.map(note)}</td><td class="name">${reason}</td>`;
}

function evidence({ records, lacking }: ReportSummary): Html {
  const rows = records.map(({ name, left_at, holder, until }) => {
    const source =
      until === null
        ? 'none'
        : holder === null
          ? 'its own signed history'
          : `a signed copy, kept by ${holder}`;
    const membership = left_at === null ? 'member' : `former member since ${timeText(left_at)}`;
    return html`<th class="name">${name}</th><td>${membership}</td><td>${source}</td>${short(until && timeText(until))}`;
  });
  const gaps = lacking.map(
    ({ name, from, until, reason }) =>
      html`<th class="name">${name}</th>${[timeText(from), timeText(until), lengthOf(from, until)].map(short)}<td>${reason}</td>`,
  );
  return html`<h2>Evidence</h2>
${table(['Host', 'Membership', 'Record', 'Up to'], rows, '')}
<h2>Gaps in the evidence</h2>
${table(['Host', 'From', 'To', 'Length', 'Reason'], gaps, 'The records cover the whole period.')}`;
}

const UNSIGNED = html`<p class="caution">An agent has computed this page from its own records and copies, so it proves nothing. The command
<code>arctic audit export --all</code> writes the same report into a signed bundle, with the files and the proofs that this page names.</p>
`;

/** @param kind `unsigned`: the page is in no bundle */
export function reportPage(summary: ReportSummary, kind: 'bundled' | 'unsigned' = 'bundled'): string {
  const { collector, exported_at, since, until, timeline, incidents, is_complete } = summary;
  const period = `${timeText(since)} to ${timeText(until)} UTC`;
  const changes = timeline.filter(({ kind }) => kind === 'change');
  const cut =
    !is_complete &&
    html`<p class="caution">This page has only the newest entries. The file report.csv has all of them. For a complete page, export a shorter period.</p>`;
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Arctic audit report, ${period}</title>
<style>${STYLE}</style>
</head>
<body>
<h1>Arctic audit report</h1>
<p><b>${period}</b> (${lengthOf(since, until)}). Collected by ${collector} at ${timeText(exported_at)}. All times are UTC.</p>
${kind === 'unsigned' && UNSIGNED}${summary.opening ? [opening(summary.opening, summary), services(summary)] : releasedServices(summary)}
<h2>Timeline</h2>
${cut}${table(['Time', 'Kind', 'Length', 'Event'], timeline.map(timelineRow), 'Nothing happened in this period.')}
<h2>Incidents</h2>
${table(['Time', 'Length', 'Severity', 'Incident'], incidents.map(incidentRow), 'No incident was recorded.')}
<h2>Changes</h2>
${table(['Time', 'Author', 'Change', 'Reason'], changes.map(changeRow), 'Nothing was changed.')}
${evidence(summary)}
${kind === 'bundled' && html`<p class="note">This page is part of an audit bundle. The command <code>arctic audit verify</code> computes it again from the signed records in that bundle.</p>`}
</body>
</html>
`.text;
}
