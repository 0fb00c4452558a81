import { calendarSpan, MOMENT_SHAPE, momentOf, momentText, type Span, utcText } from '../events/moment.ts';
import type { Context } from './context.ts';
import { usageFailure } from './failure.ts';
import { show } from './fields.ts';

/**
 * The value of a time flag as a position or in full RFC 3339, which agents of every version accept. A note gives the date and zone
 * of a time that was typed without a date.
 * @param edge the end of a day, minute or second that counts: `first` for --since
 * @throws Failure (usage)
 */
export function readMoment(context: Context, text: string, flag: string, edge: keyof Span = 'last'): string {
  const now = context.clock.now();
  const moment = momentOf(text, now);
  if (moment === undefined) throw usageFailure(`--${flag} must be ${MOMENT_SHAPE}, not '${text}'.`);
  if ('first' in moment && calendarSpan(text) === undefined) {
    const future = moment.first > now ? ', which is in the future' : '';
    context.terminal.note(`Note: --${flag} ${text} is ${utcText(moment[edge])}${future}.`);
  }
  return momentText(moment, edge);
}

/** A position that is not there yet is answered with the head; who asked for it is told. */
export function notePastEnd(
  context: Context,
  asked: string | undefined,
  reached: { readonly position: number } | undefined,
): void {
  if (asked === undefined || !/^\d+$/.test(asked) || !reached) return;
  if (Number(asked) > reached.position)
    context.terminal.note(
      `Note: the log ends at position ${show(reached, 'position')}; there is no ${asked} yet.`,
    );
}
