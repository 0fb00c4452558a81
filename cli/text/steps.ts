/** Remedies for a terminal. */
import { leadText, type Step } from '../../src/vocabulary/remedy.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';

/** A command gets a line of its own and is never folded, so that it can be pasted. */
export function stepLines(steps: readonly Step[], width: number, indent = '', label = 'Fix: '): string {
  const hanging = indent + ' '.repeat(label.length);
  const oneLine = (text: string): string => printable(text).replaceAll('\n', ' ');
  const lines = steps.flatMap((one) => [
    fold(oneLine(leadText(one)), width, hanging),
    ...(one.command === null ? [] : [`${hanging}  ${oneLine(one.command)}`]),
  ]);
  return indent + label + lines.join('\n').slice(hanging.length);
}
