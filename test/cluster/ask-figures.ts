/** Computes the report of a bundle for a life, and for adjacent parts of it. It judges nothing. */
import { mkdtempSync } from 'node:fs';
import { openBundle } from '../../cli/audit/bundle.ts';
import { withFindings } from '../../cli/audit/findings.ts';
import type { ReportSummary } from '../../src/audit/summary.ts';
import { openingOf, summaryOf } from '../../src/report/summary.ts';
import { iso } from './ask-past.ts';
import type { Span } from './contract.ts';
import type { Effect } from './effects.ts';
import type { Bundle, Figures } from './record.ts';

const OF_SITE = ['available_ms', 'down_ms', 'possibly_down_ms', 'unknown_ms'] as const;
const OF_SERVICE = [
  'encrypted',
  'rejected',
  'failed',
  'plaintext',
  'unknown',
  'counted',
  'possible',
] as const;

const figuresIn = ({ opening, services }: ReportSummary): Figures =>
  Object.fromEntries([
    ...(opening?.sites ?? []).flatMap((site) =>
      OF_SITE.map((name) => [`${name} of ${site.name} (${site.id})`, site[name]]),
    ),
    ...(opening?.readable ?? []).flatMap((row) =>
      row.to.flatMap((to) =>
        (['ms', 'counted_ms'] as const).map((name) => [
          `readable ${name} from ${row.from.name} to ${to.name} (${row.from.id}, ${to.id})`,
          row[name],
        ]),
      ),
    ),
    ...services.flatMap((service) =>
      OF_SERVICE.map((name) => [`${name} of ${service.name} (${service.id})`, service[name]?.ms ?? 0]),
    ),
  ]);

/** One cut lies in the middle of a fault, and the other just behind the end of one, where its aftermath lasts. */
function cutsIn(life: Span, effects: readonly Effect[]): readonly number[] {
  const ended = effects.filter(({ from, until }) => from >= life.from && until + 500 < life.until);
  const [one, other] = [1, 2].map((third) => ended[Math.floor((third * ended.length) / 3)]);
  const cuts =
    one && other ? [(one.from + one.until) / 2, other.until + 500] : [(life.from + life.until) / 2];
  return [life.from, ...cuts.map(Math.floor).sort((a, b) => a - b), life.until];
}

/** An export for each part would verify every history again, so this calls the code of `audit verify`. */
export async function askFigures(
  file: string,
  life: Span,
  effects: readonly Effect[],
): Promise<Bundle['figures']> {
  const { opened } = await openBundle(file, mkdtempSync(`${file}-`), []);
  if (opened === undefined) return undefined;
  const figuresOf = (from: number, until: number) =>
    withFindings(opened.records, { since: iso(from), until: iso(until) }, async (findings) =>
      figuresIn(summaryOf(findings, iso(until), (await openingOf(findings)).opening)),
    );
  const cuts = cutsIn(life, effects);
  const parts = [];
  for (const [at, until] of cuts.slice(1).entries()) parts.push(await figuresOf(cuts[at] ?? 0, until));
  return { whole: await figuresOf(life.from, life.until), parts };
}
