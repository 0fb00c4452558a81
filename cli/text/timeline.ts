/** The cluster's timeline for a terminal: one line for each entry. */
import { groupBy } from '../../events/group-by.ts';
import { reasonSuffix } from '../../events/text/describe.ts';
import { utcText } from '../../events/time/moment.ts';
import { briefFates, lengthOf } from '../../projections/verdict/story-text.ts';
import type { Entry, Timeline } from '../../projections/verdict/timeline.ts';
import type { Style } from '../output/style.ts';
import { printable } from '../output/terminal.ts';
import { entry as folded } from './story.ts';

const MAX_COLUMNS = 100;
const MIN_COLUMNS = 60;
/** `12:00:07 plaintext `. */
const KIND_COLUMNS = 10;
const INDENT = ' '.repeat(9 + KIND_COLUMNS);
/** A long sentence leaves at least this much of a reason, and a long list of services this much of the sentence. */
const MIN_REASON = 18;
const MIN_SENTENCE = 46;
const MAX_AUTHOR = 24;

/** East Asian characters and emoji take two columns. */
const widthOf = (text: string): number =>
  [...text].length +
  (text.match(/[\p{sc=Han}\p{sc=Hang}\p{sc=Hira}\p{sc=Kana}\p{EPres}\u3000-\u303f\uff01-\uff60]/gu)?.length ??
    0);

function cutEnd(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  const kept = [...text].slice(0, width);
  while (kept.length > 0 && widthOf(kept.join('')) > width - 3) kept.pop();
  return `${kept.join('').replace(/(?<=.{12})[ ,;:(]+\S{0,12}$/, '')}...`;
}

/** A sentence that is too long loses its afterthought first. */
const shortened = (text: string, width: number): string =>
  widthOf(text) <= width ? text : cutEnd(text.replace(/(?:, after |; its |, priority ).*/, ''), width);

const lastsText = (one: Entry): string => (lengthOf(one) === undefined ? '' : ` (${lengthOf(one)})`);

function brief(one: Entry, width: number): string {
  const [, sentence = '', count] = /^(.*?)(?: \(and (\d+) more\))?$/s.exec(printable(one.text)) ?? [];
  const more = count === undefined ? '' : ` (+${count})`;
  if (one.author === null) {
    const fates = printable(briefFates(one, 3));
    const tail = cutEnd(
      fates ? `${lastsText(one)}; ${fates}` : more + lastsText(one),
      width - Math.min(widthOf(sentence), MIN_SENTENCE),
    );
    return shortened(sentence, width - widthOf(tail)) + tail;
  }
  const author = `${cutEnd(printable(one.author.name), MAX_AUTHOR)}: `;
  const room = width - widthOf(author + more);
  // The operator's words come last, so they cannot pass for a remark of the agent.
  const reason = one.reason === null ? '' : ` -- ${printable(one.reason)}`;
  // The new values matter more than the old ones.
  const fits = widthOf(sentence + reason) <= room || !sentence.includes(' changed: ');
  const text = fits
    ? sentence
    : sentence.replace(' changed: ', ': ').replaceAll(/ from [^,]+? to /g, ' now ');
  const why = cutEnd(reason, Math.max(MIN_REASON, room - widthOf(text)));
  return `${author}${shortened(text, room - widthOf(why))}${more}${why}`;
}

function whole(one: Entry): string {
  const { author, text, reason } = one;
  const fates = briefFates(one, Number.POSITIVE_INFINITY);
  if (author === null) return `${text}${lastsText(one)}${fates && `; ${fates}`}`;
  const from = author.address === null ? '' : `, from ${author.address}`;
  return `${text} (by ${author.name} on ${author.host}${from})${reasonSuffix(reason ?? undefined)}`;
}

/** `details`: whole sentences on several lines, with the parts of each entry below it. */
export function timelineLines(
  { entries }: Timeline,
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
    if (!details) return [head + brief(one, width - INDENT.length)];
    return [
      head + wrapped(whole(one), INDENT).trimStart(),
      ...one.details.map((text) => wrapped(`- ${text}`, INDENT)),
    ];
  }
  return [...groupBy(entries, ({ time }) => time.slice(0, 10))].flatMap(([day, all]) => [
    style.bold(day),
    ...all.flatMap(linesOf),
  ]);
}
