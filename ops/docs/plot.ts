/** Draws throughput.json as bars: solid up to the lowest measurement, pale up to the highest. */
import { readFileSync } from 'node:fs';

interface Figures {
  readonly title: string;
  readonly subtitle: string;
  readonly line_mbit: number;
  /** Mbit/s by line and contender. */
  readonly groups: Readonly<Record<string, Readonly<Record<string, readonly number[]>>>>;
}

const WIDTH = 760;
const BARS_X = 270;
const BARS_WIDTH = 420;
const ROW = 19;

const text = (x: number, y: number, words: string, attributes = ''): string =>
  `<text x="${x}" y="${y}"${attributes && ` ${attributes}`}>${words}</text>`;

export function throughputPlot(): string {
  const figures: Figures = JSON.parse(readFileSync(new URL('throughput.json', import.meta.url), 'utf8'));
  const length = (mbit: number): number => Math.round((mbit / figures.line_mbit) * BARS_WIDTH);
  const parts = [
    text(16, 28, figures.title, 'font-size="16" font-weight="bold"'),
    text(16, 48, figures.subtitle, 'fill="#57606a"'),
  ];
  let y = 62;
  for (const [line, contenders] of Object.entries(figures.groups)) {
    parts.push(`<path d="M16 ${y}H${WIDTH - 16}" stroke="#d0d7de"/>`);
    y += 8;
    parts.push(text(16, y + 12, line, 'font-weight="bold"'));
    for (const [name, values] of Object.entries(contenders)) {
      const [low, high] = [Math.min(...values), Math.max(...values)];
      const bar = `x="${BARS_X}" y="${y}" height="15" fill="${name.startsWith('Arctic') ? '#0b62c4' : '#8c959f'}"`;
      parts.push(
        text(BARS_X - 8, y + 12, name, 'text-anchor="end"'),
        `<rect ${bar} width="${length(high)}" opacity="0.35"/><rect ${bar} width="${length(low)}"/>`,
        text(BARS_X + length(high) + 6, y + 12, low === high ? `${low}` : `${low}–${high}`),
      );
      y += ROW;
    }
    y += 4;
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${y + 8}" font-family="sans-serif" font-size="12" fill="#1f2328">`,
    `<title>${figures.title}</title>`,
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...parts,
    '</svg>\n',
  ].join('\n');
}
