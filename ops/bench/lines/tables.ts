/** The results of the lines benchmark as Markdown. */
import { median, quantile } from '../statistics.ts';
import type { Figures } from './works.ts';

export interface Result {
  readonly line: string;
  readonly way: string;
  readonly work: string;
  /** One for each round. */
  readonly rounds: Figures[];
}

/** A figure that a column is compared with. It follows from the figures of these ways on the same line. */
export interface Reference {
  readonly name: string;
  readonly ways: readonly string[];
  readonly of: (...figures: number[]) => number;
}

const beside = (...ways: string[]): readonly Reference[] =>
  ways.map((way) => ({ name: way, ways: [way], of: Math.max }));
/** These columns also show each round. */
const REFERENCES: Readonly<Record<string, readonly Reference[]>> = {
  'down, Mbit/s': beside('bbr', 'bbr-tuned'),
  'CPU, s/GB': beside('bbr-tuned'),
  'both directions, kB': beside('bbr'),
  'share of the one': [],
  'added p50, ms': [],
  'up, Mbit/s': beside('bbr'),
  'time, s': beside('bbr'),
  'neighbour, Mbit/s': beside('cubic'),
};

export function show(value: number): string {
  if (!Number.isFinite(value)) return '-';
  return value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2);
}

export const markdown = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');

const valuesOf = (result: Result | undefined, column: string): number[] =>
  result?.rounds.map((figures) => figures[column] ?? Number.NaN) ?? [];

function cells(
  result: Result,
  column: string,
  all: readonly Result[],
  references: readonly Reference[] | undefined,
): string[] {
  const values = valuesOf(result, column);
  if (column === 'errors') return [String(values.reduce((sum, value) => sum + value, 0))];
  if (references === undefined) return [show(median(values))];
  const ratioTo = ({ ways, of }: Reference): string => {
    const theirs = ways.map((name) =>
      valuesOf(
        all.find(({ line, way }) => line === result.line && way === name),
        column,
      ),
    );
    const ratios = values.map((value, round) => value / of(...theirs.map((one) => one[round] ?? Number.NaN)));
    return ratios.some(Number.isNaN) || !theirs.flat().every(Number.isFinite) ? '-' : show(median(ratios));
  };
  // A median alone would hide a round that collapsed.
  const raw = values.length > 1 ? ` (${values.map(show).join(' ')})` : '';
  return [`${show(median(values))}${raw}`, ...references.map(ratioTo)];
}

/** `results`: those of one work. */
export function table(results: readonly Result[], references = REFERENCES): string {
  const names = Object.keys(results[0]?.rounds[0] ?? {});
  const columns = names.sort((a, b) => Number(a === 'errors') - Number(b === 'errors'));
  const referencesOf = (column: string): Reference[] =>
    (references[column] ?? []).filter(({ ways }) =>
      ways.every((name) => results.some(({ way }) => way === name)),
    );
  const head = columns.flatMap((name) => [name, ...referencesOf(name).map((one) => `to ${one.name}`)]);
  return markdown(
    ['line', 'way', ...head],
    results.map((one) => [
      one.line,
      one.way,
      ...columns.flatMap((name) => cells(one, name, results, references[name] && referencesOf(name))),
    ]),
  );
}

/** The median of the work's first figure. `~` marks an extrapolation. */
function mainFigure(result: Result | undefined): string {
  if (result === undefined) return '';
  const [main = ''] = Object.keys(result.rounds[0] ?? {});
  const middle = (column: string): number => median(valuesOf(result, column));
  const failures = valuesOf(result, 'errors').filter((errors) => errors > 0).length;
  return [
    middle('extrapolated') === 1 && Number.isFinite(middle(main)) ? '~' : '',
    show(middle(main)),
    middle('transfer, Mbit/s') >= 0 ? ` (${show(middle('transfer, Mbit/s'))} Mbit/s)` : '',
    failures > 0 ? `, ${failures} failed` : '',
  ].join('');
}

/** `results`: those of one line. Each work is a row, and each way a column. */
export function overview(
  line: string,
  results: readonly Result[],
  titles: ReadonlyMap<string, string>,
): string {
  const ways = [...new Set(results.map(({ way }) => way))];
  const rows = [...titles].map(([work, title]) => {
    const own = results.filter((one) => one.work === work);
    const [main] = Object.keys(own[0]?.rounds[0] ?? {});
    return [`${title}: ${main}`, ...ways.map((way) => mainFigure(own.find((one) => one.way === way)))];
  });
  const busy = results.flatMap((one) => valuesOf(one, 'machine busy, %'));
  const load = `Machine busy: median ${median(busy).toFixed(0)} %, p90 ${quantile(busy, 0.9).toFixed(0)} %`;
  return `${markdown([line, ...ways], rows)}\n\n${load}`;
}
