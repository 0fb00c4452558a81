/** The parts of `report.html` that only a bundle of 1.11 has. Its page is compared with them byte for byte. */
import { type Html, html, length, note, number, numberHead, table } from './html.ts';
import type { Opening, ReportSummary } from './summary.ts';

export const INFERRED_SITES = html`<p class="note">Down: none of the site's gateways was heard. An outage of a hub counts only for the hub. Two bounds are given if the start of an outage, or the site at fault, is not
known. Unknown: no record covers the time, so it does not count as available. The file availability.csv has the same figures.</p>`;

export function inferredReadable({ readable: pairs }: Opening, { services }: ReportSummary): Html {
  const end = (sites: Opening['readable'][number]['to']): Html =>
    html`<th class="name">${sites.map(({ name }) => name).join(', ')}</th>`;
  const rows = pairs.map(
    ({ from, to, ms, counted_ms, causes }) =>
      html`${end([from])}${end(to)}${number(length(counted_ms), counted_ms > 0 ? 'alarm' : '')}${number(length(ms - counted_ms), ms > counted_ms ? 'caution' : '')}<td>${causes.map(note)}</td>`,
  );
  const unknown = [
    ...new Set(services.flatMap(({ unknown, entries }) => (unknown.ms > 0 ? entries : []))),
  ].join(', ');
  const heads = ['From', 'To', numberHead('Counted'), numberHead('Possible'), 'Cause'];
  const finding = pairs.some(({ counted_ms }) => counted_ms > 0)
    ? html`<span class="alarm">Yes.</span> A gateway counted unencrypted packets.`
    : html`<span class="caution">Possibly.</span> Some traffic would not have been encrypted, but no gateway counted such packets.`;
  return html`<h2>Was traffic between two sites readable?</h2>
${rows.length > 0 && html`<p>${finding} No record shows readable traffic between any others.</p>\n`}${table(heads, rows, 'No. No record shows unencrypted traffic between any two sites.')}
${rows.length > 0 && html`<p class="note">Counted: a gateway saw unencrypted packets in this time. Possible: any affected traffic bypassed Arctic, but no count proves that there was some. Gateways do not count the packets for a network without a route. For traffic through a hub, a count appears only in the row of the hub and the branch.</p>\n`}${unknown !== '' && html`<p><span class="caution">For a part of the period, no record proves what happened to the traffic of ${unknown}.</span> See Unknown under Services.</p>`}`;
}
