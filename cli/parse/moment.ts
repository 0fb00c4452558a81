import {
  calendarSpan,
  isPosition,
  MOMENT_SHAPE,
  type Moment,
  momentOf,
  momentText,
  type Span,
  utcText,
} from '../../events/time/moment.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { show } from '../fields.ts';

/** @throws Failure (usage) */
export function parseMoment(text: string, flag: string, now: number): Moment {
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

function notedMoment(context: Context, text: string, flag: string, edge: keyof Span): Moment {
  const now = context.clock.now();
  const moment = parseMoment(text, flag, now);
  if ('first' in moment && calendarSpan(text) === undefined) {
    const future = moment.first > now ? ', which is in the future' : '';
    context.terminal.note(`Note: --${flag} ${text} is ${utcText(moment[edge])}${future}.`);
  }
  return moment;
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
