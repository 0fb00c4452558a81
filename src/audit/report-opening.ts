/** The first sections of `report.html`, which answer by site. A change of the output needs a new format (report-page.ts). */
import { INTERNET_ONLY } from '../vocabulary/access.ts';
import { type Content, type Html, html, lengthText, note, short, table, timeText } from './html.ts';
import type { Opening, ReportSummary } from './summary.ts';

type Site = Opening['sites'][number];

/** Rounded down, so that only a site without any outage has 100. */
export const percentText = (part: number, whole: number): string =>
  (Math.floor((part / whole) * 100_000 + 1e-9) / 1_000).toFixed(3);

const numberHead = (text: string): Html => html`<th class="number">${text}</th>`;
const number = (text: Content, style = ''): Html => html`<td class="number ${style}">${text}</td>`;
const length = (ms: number): string => (ms === 0 ? '0' : lengthText(ms));
const namesOf = (names: readonly string[]): string => [...new Set(names)].join(', ');

function partText({ from, until }: Pick<Site, 'from' | 'until'>): string {
  return [from && `from ${timeText(from)}`, until && `until ${timeText(until)}`].filter(Boolean).join(' ');
}

function siteRow(site: Site): Html {
  const {
    name,
    gateways,
    outages,
    available_ms: up,
    down_ms: down,
    possibly_down_ms: maybe,
    unknown_ms,
  } = site;
  const all = up + down + maybe + unknown_ms;
  const remarks = [
    partText(site),
    gateways.join() === name ? '' : `gateways: ${gateways.join(', ') || 'none'}`,
  ];
  const whole = site.networks.filter((one) => partText(one) === '').map(({ cidr }) => cidr);
  const networks = [
    site.networks.length === 0 ? 'none declared' : whole.join(', '),
    site.networks.map(
      (one) =>
        partText(one) !== '' && html`<div>${one.cidr} <span class="note">${partText(one)}</span></div>`,
    ),
  ];
  const bounds = (least: string, most: string): Content =>
    least === most ? least : [`at least ${least}`, note(`at most ${most}`)];
  const cells = [
    number(String(outages)),
    number(bounds(length(down), length(down + maybe))),
    number(length(unknown_ms), unknown_ms > 0 ? 'caution' : ''),
    number(bounds(`${percentText(up, all)} %`, `${percentText(up + maybe, all)} %`)),
  ];
  return html`<th class="name">${name}${remarks.map((one) => one !== '' && note(one))}</th><td>${networks}</td>${cells}`;
}

function sites({ sites: all }: Opening): Html {
  const heads = ['Outages', 'Down', 'Unknown', 'Available'].map(numberHead);
  return html`<h2>How available was each site?</h2>
${table(['Site', 'Networks', ...heads], all.map(siteRow), 'No site existed in this period.')}
<p class="note">Down: none of the site's gateways was heard. An outage of a hub counts only for the hub. Two bounds are given if the start of an outage, or the site at fault, is not
known. Unknown: no record covers the time, so it does not count as available. The file availability.csv has the same figures.</p>`;
}

function readable({ readable: pairs }: Opening, { services }: ReportSummary): Html {
  const end = (sites: Opening['readable'][number]['to']): Html =>
    html`<th class="name">${sites.map(({ name }) => name).join(', ')}</th>`;
  const rows = pairs.map(
    ({ from, to, ms, counted_ms, causes }) =>
      html`${end([from])}${end(to)}${number(length(counted_ms), counted_ms > 0 ? 'alarm' : '')}${number(length(ms - counted_ms), ms > counted_ms ? 'caution' : '')}<td>${causes.map(note)}</td>`,
  );
  const unknown = namesOf(services.filter((one) => one.unknown.ms > 0).flatMap(({ entries }) => entries));
  const heads = ['From', 'To', numberHead('Counted'), numberHead('Possible'), 'Cause'];
  const finding = pairs.some(({ counted_ms }) => counted_ms > 0)
    ? html`<span class="alarm">Yes.</span> A gateway counted unencrypted packets.`
    : html`<span class="caution">Possibly.</span> Some traffic would not have been encrypted, but no gateway counted such packets.`;
  return html`<h2>Was traffic between two sites readable?</h2>
${rows.length > 0 && html`<p>${finding} No record shows readable traffic between any others.</p>\n`}${table(heads, rows, 'No. No record shows unencrypted traffic between any two sites.')}
${rows.length > 0 && html`<p class="note">Counted: a gateway saw unencrypted packets in this time. Possible: any affected traffic bypassed Arctic, but no count proves that there was some. Gateways do not count the packets for a network without a route. For traffic through a hub, a count appears only in the row of the hub and the branch.</p>\n`}${unknown !== '' && html`<p><span class="caution">For a part of the period, no record proves what happened to the traffic of ${unknown}.</span> See Unknown under Services.</p>`}`;
}

function grantCells({ from, until, author, invited, reason }: Opening['rules' | 'routes'][number]): Html {
  const span = [timeText(from), note(until === null ? 'to the end of the period' : `to ${timeText(until)}`)];
  return html`${short(span)}<td class="name">${author}${invited !== null && note(`who invited ${invited}`)}</td><td class="name">${reason ?? note('none given')}</td>`;
}

const INTERNET_NOTE =
  "These sites reach the internet through the hub. The sites' networks and the routes below are exceptions.";

function access({ rules, routes, more_routes }: Opening): Html {
  const heads = ['In force', 'Author', 'Reason'];
  const ruleRows = rules.map(
    (rule) =>
      html`${short(rule.number === null ? '' : String(rule.number))}<td>${rule.text}${rule.number === null && note(rule.key === INTERNET_ONLY ? INTERNET_NOTE : 'Branches reach only the hub. A route below to a network of another branch is an exception.')}</td>${grantCells(rule)}`,
  );
  const routeRows = routes.map((route) => {
    const { entry, exit, flows, count } = route;
    const more = count > flows.length && ` and ${count - flows.length} more`;
    return html`<th class="name">${entry}</th><td>${flows.join('; ')}${more}${flows.join() !== `site ${exit}` && note(`through ${exit}`)}</td>${grantCells(route)}`;
  });
  return html`<h2>Who could reach what, and who approved it?</h2>
<p>A site reaches the destinations of its routes, unless a deny rule matches the connection and no allow rule does.</p>
${table(['Rule', 'Traffic', ...heads], ruleRows, 'No access rule was in force, so nothing restricted these routes.')}
<p></p>
${table(['Site', 'Had a route to', ...heads], routeRows, 'No site had a route.')}
${more_routes > 0 && html`<p class="caution">This table lacks ${String(more_routes)} older rows. The file routes.csv has every present route.</p>`}`;
}

function completeness({ lacking }: ReportSummary): Html {
  const gaps = [...Map.groupBy(lacking, ({ name }) => name)].map(([name, own]) => {
    const ms = own.reduce((sum, { from, until }) => sum + Date.parse(until) - Date.parse(from), 0);
    return `${lengthText(ms)} of ${name}`;
  });
  const finding =
    lacking.length === 0
      ? html`Yes. Signed records of every gateway cover the whole period.`
      : html`<span class="caution">No. The records lack ${gaps.join(', ')}.</span> See Gaps in the evidence.`;
  return html`<h2>Is this report complete?</h2>
<p>${finding}
To prove that it continues an earlier report, run <code>arctic audit verify THIS.tar.gz --against EARLIER.tar.gz</code>.</p>`;
}

export const opening = (figures: Opening, summary: ReportSummary): Html =>
  html`${[completeness(summary), sites(figures), readable(figures, summary), access(figures)].map((one) => html`${one}\n`)}`;
