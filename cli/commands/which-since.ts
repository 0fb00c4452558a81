/** `which --since`: when one flow was allowed, denied or down. */
import { reasonSuffix } from '../../events/text/describe.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { lengthText } from '../../src/vocabulary/time/period.ts';
import type { Answer } from '../answers.ts';
import type { Run } from '../command.ts';
import { usageFailure } from '../failure.ts';
import { printable } from '../output/terminal.ts';
import { readRange } from '../parse/filters.ts';
import { entry } from '../text/story.ts';

type History = Answer<'GET /v1/history/flow'>;

function periodLines({ periods, until: end }: History, columns: number | undefined): readonly string[] {
  return periods.flatMap(({ from, until, outcome, text, change }) => {
    const length = lengthText(Date.parse(until ?? end) - Date.parse(from));
    const words = outcome === 'down' ? `down: ${text}` : text;
    const by =
      change &&
      `${change.text} (by ${change.author.name} on ${change.author.host})${reasonSuffix(change.reason ?? undefined)}`;
    return [
      entry(`${utcText(from)}  ${words} (${length})`, columns, ''),
      ...(by ? [entry(by, columns)] : []),
    ];
  });
}

export const flowHistory: Run = async (context, input) => {
  if (input.text('at') !== undefined)
    throw usageFailure(
      '--at asks about one moment, and --since and --until about a period. Give only one of them.',
    );
  const [address, from, port] = [input.arg(0), input.text('from'), input.number('port')];
  const protocol = (input.text('protocol') ?? (port && 'tcp')) || undefined;
  const query = { address, from, protocol, port, ...readRange(context, input) };
  const answer = await (await context.hostClient()).get('/v1/history/flow', { query });
  const { columns } = context.output;
  const choice = choiceSuffix({ protocol: protocol as 'tcp' | undefined, ports: port?.toString() });
  const heading = `${address}${choice}${from === undefined ? '' : ` from ${from}`}, until ${utcText(answer.until)}:`;
  await context.output.either(answer, () =>
    [entry(heading, columns, ''), ...periodLines(answer, columns), ''].join('\n'),
  );
  if (!answer.is_complete)
    context.terminal.note(
      'Note: the period has too many events, so older ones are left out. Use --until to see them.',
    );
  for (const { site, ms } of answer.unknown)
    context.terminal.note(
      printable(`Note: for ${lengthText(ms)}, this host has no record of whether ${site} was up.`),
    );
  return EXIT.success;
};
