/** The markup of `report.html`. A change of its output needs a new format of the bundle (report-page.ts). */

/** Markup. Every other value is escaped on its way into the page. */
export class Html {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}
export type Content = Html | string | false | null | readonly Content[];

function render(content: Content): string {
  if (content instanceof Html) return content.text;
  if (typeof content !== 'string') return content ? content.map(render).join('') : '';
  // Control characters and those that reverse the direction of text could make one name look like another.
  return content
    .replaceAll(/[\p{Cc}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, '\ufffd')
    .replaceAll(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}

export const html = (markup: TemplateStringsArray, ...values: readonly Content[]): Html =>
  new Html(markup.map((piece, at) => piece + render(values[at] ?? null)).join(''));

export const timeText = (time: string): string => time.replace('T', ' ').replace(/(\.\d+)?Z$/, '');

/** Exact to the second, also for a length of days. */
export function lengthText(ms: number): string {
  if (ms < 9_950) return `${Math.max(0.1, ms / 1_000).toFixed(1)} s`;
  const s = Math.round(ms / 1_000);
  const units = [
    [Math.floor(s / 86_400), 'd'],
    [Math.floor(s / 3_600) % 24, 'h'],
    [Math.floor(s / 60) % 60, 'min'],
    [s % 60, 's'],
  ] as const;
  return units.flatMap(([count, unit]) => (count > 0 ? `${count} ${unit}` : [])).join(' ');
}

export const lengthOf = (from: string, until: string | null): string =>
  until === null ? 'not ended' : lengthText(Date.parse(until) - Date.parse(from));

export const note = (text: Content): Html => html`<div class="note">${text}</div>`;
export const short = (text: Content): Html => html`<td class="short">${text}</td>`;
export const numberHead = (text: string): Html => html`<th class="number">${text}</th>`;
export const number = (text: Content, style = ''): Html => html`<td class="number ${style}">${text}</td>`;
export const length = (ms: number): string => (ms === 0 ? '0' : lengthText(ms));

export function table(columns: readonly (string | Html)[], rows: readonly Html[], empty: string): Html {
  if (rows.length === 0) return html`<p>${empty}</p>`;
  const heads = columns.map((one) => (one instanceof Html ? one : html`<th>${one}</th>`));
  return html`<table>\n<thead><tr>${heads}</tr></thead>\n<tbody>\n${rows.map((row) => html`<tr>${row}</tr>\n`)}</tbody>\n</table>`;
}
