/** The flag --effective, and the note on changes whose two times lie on different sides of an asked time. */

import { type LateChanges, lateLines } from '../../src/vocabulary/text/late-text.ts';
import type { Context } from '../context.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';

/** As the API takes it. */
export const readEffective = (input: Input): true | undefined => input.flag('effective') || undefined;

export function noteLate(context: Context, late: LateChanges | undefined, effective: true | undefined): void {
  if (late === undefined) return;
  const head = effective
    ? `changes are selected by when they took effect on ${late.host}. Without --effective the result differs in:`
    : `changes are selected by when they were made. With --effective (when they took effect on ${late.host}), the result differs in:`;
  context.terminal.note([`Note: ${head}`, ...lateLines(late)].map(printable).join('\n  '));
}
