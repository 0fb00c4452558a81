/** The results of the lines benchmark as Markdown. */
import { median } from '../statistics.ts';
import type { Figures } from './works.ts';

export interface Result {
  readonly line: string;
  readonly way: string;
  readonly work: string;
  /** One for each round. */
  readonly rounds: Figures[];
}

/** The way that a column is compared with. */
const REFERENCES: Readonly<Record<string, string>> = {
  'down, Mbit/s': 'bbr',
  'up, Mbit/s': 'bbr',
  'time, s': 'bbr',
  'neighbour, Mbit/s': 'cubic',
};

function show(value: number): string {
  if (!Number.isFinite(value)) return '-';
  return value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2);
}

const valuesOf = (result: Result | undefined, column: string): number[] =>
  result?.rounds.map((figures) => figures[column] ?? Number.NaN) ?? [];

function cells(result: Result, column: string, all: readonly Result[]): string[] {
  const values = valuesOf(result, column);
  if (column === 'errors') return [String(values.reduce((sum, value) => sum + value, 0))];
  const reference = REFERENCES[column];
  if (reference === undefined) return [show(median(values))];
  const theirs = valuesOf(
    all.find(({ line, way }) => line === result.line && way === reference),
    column,
  );
  const ratios = values.map((value, round) => value / (theirs[round] ?? Number.NaN));
  // A median alone would hide a round that collapsed.
  const raw = values.length > 1 ? ` (${values.map(show).join(' ')})` : '';
  return [`${show(median(values))}${raw}`, theirs.every(Number.isFinite) ? show(median(ratios)) : '-'];
}

/** `results`: those of one work. */
export function table(results: readonly Result[]): string {
  const names = Object.keys(results[0]?.rounds[0] ?? {});
  const columns = names.sort((a, b) => Number(a === 'errors') - Number(b === 'errors'));
  const head = columns.flatMap((name) => (name in REFERENCES ? [name, `to ${REFERENCES[name]}`] : [name]));
  return [
    ['line', 'way', ...head],
    ['---', '---', ...head.map(() => '---')],
    ...results.map((one) => [one.line, one.way, ...columns.flatMap((name) => cells(one, name, results))]),
  ]
    .map((row) => `| ${row.join(' | ')} |`)
    .join('\n');
}
