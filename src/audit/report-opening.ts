/** The first sections of `report.html`, which answer by site. A change of the output needs a new format (report-page.ts). */

import { INTERNET_ONLY } from '../vocabulary/access.ts';
import {
  type Content,
  type Html,
  html,
  length,
  lengthText,
  note,
  number,
  numberHead,
  short,
  table,
  timeText,
} from './html.ts';
import type { Opening, ReportSummary } from './summary.ts';
import { INFERRED_SITES, inferredReadable } from './third-format.ts';

type Site = Opening['sites'][number];

/** Rounded down, so that only a site without any outage has 100. */
export const percentText = (part: number, whole: number): string =>
  (Math.floor((part / whole) * 100_000 + 1e-9) / 1_000).toFixed(3);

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

const SITES_NOTE = html`<p class="note">Down: the site's agent did not run, no running member heard it, or it could not deliver to its LAN. A dead link with a working detour is no outage.
Two bounds are given if an outage began while the site was idle. Unknown: no record covers the time, so it does not count as available. The file availability.csv has the same figures.</p>`;

function sites({ sites: all, matrix }: Opening): Html {
  const heads = ['Outages', 'Down', 'Unknown', 'Available'].map(numberHead);
  return html`<h2>How available was each site?</h2>
${table(['Site', 'Networks', ...heads], all.map(siteRow), 'No site existed in this period.')}
${matrix ? SITES_NOTE : INFERRED_SITES}`;
}

function readable({ readable: pairs }: Opening): Html {
  const end = (sites: Opening['readable'][number]['to']): Html =>
    html`<th class="name">${namesText(sites.map(({ name }) => name))}</th>`;
  const rows = pairs.map(({ from, to, packets = 0, is_at_least, unwatched_ms = 0, causes }) => {
    const counted = number(`${is_at_least ? 'at least ' : ''}${packets}`, packets > 0 ? 'alarm' : '');
    return html`${end([from])}${end(to)}${counted}${number(length(unwatched_ms), unwatched_ms > 0 ? 'caution' : '')}<td>${causes.map(note)}</td>`;
  });
  const total = pairs.reduce((sum, { packets = 0 }) => sum + packets, 0);
  const finding =
    total > 0
      ? html`<span class="alarm">Yes.</span> The gateways counted ${String(total)} unencrypted ${total === 1 ? 'packet' : 'packets'}.`
      : html`The gateways counted no unencrypted packet, <span class="caution">but no counter watched the times below.</span>`;
  const heads = ['From', 'To', numberHead('Packets'), numberHead('Not watched'), 'Cause'];
  return html`<h2>Was traffic between two sites readable?</h2>
${rows.length > 0 && html`<p>${finding}</p>\n`}${table(heads, rows, 'No. The gateways counted no unencrypted packet, and at any other time their rules blocked the traffic.')}
${rows.length > 0 && html`<p class="note">Packets: those that left a gateway unencrypted for a network that Arctic carries. A count that began before the period, or ended after it, is given whole. Not watched: such packets could have left uncounted, or no record covers the time. Traffic through a hub appears in the row of the hub and the branch.</p>`}`;
}

const MAX_NAMES = 6;
const namesText = (names: readonly string[]): string =>
  names.length > MAX_NAMES
    ? `${names.slice(0, MAX_NAMES - 1).join(', ')} and ${names.length - MAX_NAMES + 1} more`
    : names.join(', ');

const REACH = { all: 'yes', part: 'partly', none: 'no' } as const;

function reach({ groups, has_internet, cells }: NonNullable<Opening['matrix']>): Html {
  const heads = [...groups.map(namesText), ...(has_internet ? ['internet through the hub'] : [])];
  const rows = groups.map(
    (names, at) =>
      html`<th class="name">${namesText(names)}</th>${(cells[at] ?? []).map((cell) => html`<td class="${cell === 'none' ? 'note' : cell === 'part' ? 'caution' : ''}">${cell && REACH[cell]}</td>`)}`,
  );
  return html`<div style="overflow-x: auto">${table(['From, to', ...heads.map((one) => html`<th style="white-space: normal">${one}</th>`)], rows, '')}</div>
<p class="note">The clients of each row could open connections to these sites at the end of the period. Partly: a rule or a route below admits only some clients, networks or ports.</p>
`;
}

function grantCells({
  from,
  until,
  author,
  invited,
  reason,
  withdrawn,
}: Opening['rules' | 'routes'][number]): Html {
  const end =
    withdrawn !== undefined &&
    html`<td class="name">${withdrawn && [withdrawn.author, withdrawn.reason !== null && note(withdrawn.reason)]}</td>`;
  const span = [timeText(from), note(until === null ? 'to the end of the period' : `to ${timeText(until)}`)];
  return html`${short(span)}<td class="name">${author}${invited !== null && note(`who invited ${invited}`)}</td><td class="name">${reason ?? note('none given')}</td>${end}`;
}

const INTERNET_NOTE =
  "These sites reach the internet through the hub. The sites' networks and the routes below are exceptions.";

function access({ rules, routes, more_routes, matrix }: Opening): Html {
  const heads = ['In force', 'Author', 'Reason', ...(matrix ? ['Withdrawn by'] : [])];
  const ruleRows = rules.map(
    (rule) =>
      html`${short(rule.number === null ? '' : String(rule.number))}<td>${rule.text}${rule.number === null && note(rule.key === INTERNET_ONLY ? INTERNET_NOTE : 'Branches reach only the hub. A route below to a network of another branch is an exception.')}</td>${grantCells(rule)}`,
  );
  const routeRows = routes.map((route) => {
    const { entry, exit, flows, count, may_be_direct } = route;
    const more = count > flows.length && ` and ${count - flows.length} more`;
    return html`<th class="name">${entry}</th><td>${flows.join('; ')}${more}${flows.join() !== `site ${exit}` && note(`through ${exit}${may_be_direct ? ', or on a direct path' : ''}`)}</td>${grantCells(route)}`;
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

export function opening(figures: Opening, summary: ReportSummary): Html {
  const { matrix } = figures;
  const measured = matrix && [readable(figures), html`<h2>Who reaches whom?</h2>\n${reach(matrix)}`];
  const all = [
    completeness(summary),
    sites(figures),
    ...(measured ?? [inferredReadable(figures, summary)]),
    access(figures),
  ];
  return html`${all.map((one) => html`${one}\n`)}`;
}
