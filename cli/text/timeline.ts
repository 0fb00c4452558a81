/** The cluster's timeline for a terminal: an entry wraps and is never cut. In a pipe it is one line. */
import { reasonSuffix } from '../../events/text/describe.ts';
import { briefFates, lengthOf } from '../../projections/verdict/story-text.ts';
import type { Entry, Timeline } from '../../projections/verdict/timeline.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Style } from '../output/style.ts';
import { entry as folded } from './story.ts';

const MAX_COLUMNS = 100;
const MIN_COLUMNS = 60;
/** `12:00:07 plaintext `. */
const KIND_COLUMNS = 10;
const INDENT = ' '.repeat(9 + KIND_COLUMNS);
/** The services that an incident names. The rest are counted. */
const MAX_SERVICES = 3;

const lastsText = (one: Entry): string => (lengthOf(one) === undefined ? '' : ` (${lengthOf(one)})`);

function brief(one: Entry): string {
  const { author, reason } = one;
  const text = one.text.replace(/ \(and (\d+) more\)$/, ' (+$1)');
  if (author === null) {
    const fates = briefFates(one, MAX_SERVICES);
    return `${text}${lastsText(one)}${fates && `; ${fates}`}`;
  }
  // The operator's words come last, so they cannot pass for a remark of the agent.
  return `${author.name}: ${text}${reason === null ? '' : ` -- ${reason}`}`;
}

function whole(one: Entry): string {
  const { author, text, reason } = one;
  const fates = briefFates(one, Number.POSITIVE_INFINITY);
  if (author === null) return `${text}${lastsText(one)}${fates && `; ${fates}`}`;
  const from = author.address === null ? '' : `, from ${author.address}`;
  return `${text} (by ${author.name} on ${author.host}${from})${reasonSuffix(reason ?? undefined)}`;
}

/** `details`: with each author's host, and the parts of each entry below it. */
export function timelineLines(
  { entries }: Pick<Timeline, 'entries'>,
  { columns, style }: { readonly columns: number | undefined; readonly style: Style },
  details: boolean,
): readonly string[] {
  const width = Math.max(MIN_COLUMNS, Math.min(columns ?? MAX_COLUMNS, MAX_COLUMNS));
  const wrapped = (text: string, indent: string) => folded(text, columns && width, indent);
  function linesOf(one: Entry): readonly string[] {
    const kind = (one.kind === 'repair' ? 'drift' : one.kind).padEnd(KIND_COLUMNS);
    const tinted =
      one.severity === 'critical' ? style.red(kind) : one.severity === 'warning' ? style.yellow(kind) : kind;
    const head = `${utcText(one.time).slice(11, 19)} ${tinted}`;
    if (!details) return [head + wrapped(brief(one), INDENT).trimStart()];
    return [
      head + wrapped(whole(one), INDENT).trimStart(),
      ...one.details.map((text) => wrapped(`- ${text}`, INDENT)),
    ];
  }
  return [...Map.groupBy(entries, ({ time }) => time.slice(0, 10))].flatMap(([day, all]) => [
    style.bold(day),
    ...all.flatMap(linesOf),
  ]);
}
