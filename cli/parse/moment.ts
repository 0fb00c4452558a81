import {
  calendarSpan,
  isPosition,
  MOMENT_SHAPE,
  type Moment,
  momentOf,
  momentText,
  type Span,
  utcText,
} from '../../src/vocabulary/time/moment.ts';
import type { Context } from '../context.ts';
import { orRefusal, Refusal, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';

/** @throws Failure (usage) */
function parseMoment(text: string, flag: string, now: number): Moment {
  const moment = momentOf(text, now);
  if (moment === undefined) throw usageFailure(`--${flag} must be ${MOMENT_SHAPE}, not '${text}'.`);
  return moment;
}

/** A result of `readMoment`, for people. */
export const momentLabel = (moment: string): string =>
  isPosition(moment) ? `position ${moment}` : utcText(moment);

/**
 * The value of a time flag as a position or in full RFC 3339, which agents of every version accept. A note gives the date and zone
 * of a time that was typed without a date.
 * @param edge the end of a day, minute or second that counts: `first` for --since
 * @throws Failure (usage)
 */
export const readMoment = (context: Context, text: string, flag: string, edge: keyof Span = 'last'): string =>
  momentText(notedMoment(context, text, flag, edge), edge);

/** The first and the last millisecond of the same. */
export function readWholeMoment(context: Context, text: string, flag: string): readonly [string, string] {
  const moment = notedMoment(context, text, flag, 'last');
  return [momentText(moment, 'first'), momentText(moment, 'last')];
}

/** The time that bare digits may have meant, in a form that names it. */
function timeLike(digits: string, now: number): string | undefined {
  const year = new Date(now).getUTCFullYear();
  if ([year - 1, year].map(String).includes(digits)) return `${digits}-01-01`;
  if (/^1\d{9}(\d{3})?$/.test(digits)) return `@${digits.slice(0, 10)}`;
  const time = digits
    .replace(/^(0\d)(\d\d)$/, '$1:$2')
    .replace(/^(20\d\d)(\d\d)(\d\d)$/, '$1-$2-$3')
    .replace(/^(20\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)?$/, '$1-$2-$3T$4:$5');
  return time !== digits && momentOf(time, now) ? time : undefined;
}

function notedMoment(context: Context, text: string, flag: string, edge: keyof Span): Moment {
  const now = context.clock.now();
  const moment = parseMoment(text, flag, now);
  if ('first' in moment && calendarSpan(text) === undefined) {
    const future = moment.first > now ? ', which is in the future' : '';
    context.terminal.note(`Note: --${flag} ${text} is ${utcText(moment[edge])}${future}.`);
  }
  const meant = 'position' in moment && timeLike(text, now);
  if (meant)
    context.terminal.note(
      `Note: --${flag} ${text} is a position in the log. For a time, write --${flag} ${meant}.`,
    );
  return moment;
}

/** The note of `notePastEnd`, for a command whose answer does not say where the log ends. */
export async function checkPositions(context: Context, ...moments: readonly (string | undefined)[]) {
  const positions = new Set(moments.filter((one) => one !== undefined && isPosition(one)));
  if (positions.size === 0) return;
  const client = await context.hostClient();
  // Only an administrator may list events, and a file answers no replay.
  const newest = await orRefusal(client.get('/v1/events', { query: { order: 'desc', limit: 1 } }));
  const end =
    newest instanceof Refusal
      ? await orRefusal(client.get('/v1/replay', { query: { projection: 'cluster' } }))
      : newest.events[0];
  if (end !== undefined && 'position' in end) for (const one of positions) notePastEnd(context, one, end);
}

/** The agent answers a position past the end with its newest event; a note says so. */
export function notePastEnd(
  context: Context,
  asked: string | undefined,
  reached: { readonly position: number } | undefined,
): void {
  if (asked === undefined || !isPosition(asked) || !reached) return;
  if (Number(asked) > reached.position)
    context.terminal.note(
      `Note: the log ends at position ${show(reached, 'position')}; position ${asked} does not exist yet.`,
    );
}
