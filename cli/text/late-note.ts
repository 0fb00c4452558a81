/** The flag --effective, and the note on changes whose two times lie on different sides of an asked time. */

import { type LateChanges, lateLines } from '../../src/vocabulary/text/late-text.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Context } from '../context.ts';
import { Failure, Refusal } from '../failure.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';

/** As the API takes it. An older agent refuses the parameter, so it is absent unless it is wanted. */
export const readEffective = (input: Input): true | undefined => input.flag('effective') || undefined;

/** Whether an agent refused a request because it does not know this query parameter. */
export const lacksParameter = (error: unknown, name: string): error is Refusal =>
  error instanceof Refusal &&
  error.status === 400 &&
  error.details.some(({ pointer }) => pointer.endsWith(`/${name}`));

export function explainOlderAgent(error: unknown): never {
  if (!lacksParameter(error, 'effective')) throw error;
  throw new Failure(
    error.exit,
    '--effective needs an agent of version 1.6 or later. Upgrade the agent, or give a log position instead of a time.',
  );
}

/** An older agent's answer has no field `late`. */
export function noteUndated(context: Context, answer: object, moment: string | undefined): void {
  if (moment !== undefined && !isPosition(moment) && !('late' in answer))
    context.terminal.note(
      'Note: agents older than 1.6 do not know when a change reached them. The result uses the time when each change was made.',
    );
}

export function noteLate(context: Context, late: LateChanges | undefined, effective: true | undefined): void {
  if (late === undefined) return;
  const head = effective
    ? `changes are selected by when they took effect on ${late.host}. Without --effective the result differs in:`
    : `changes are selected by when they were made. With --effective (when they took effect on ${late.host}), the result differs in:`;
  context.terminal.note([`Note: ${head}`, ...lateLines(late)].map(printable).join('\n  '));
}
