import { callLossText } from '../../events/call-loss.ts';
import { BOUNDS, DIRECTIONS, figureText, type Transfer, WAYS } from '../../events/line-test.ts';
import { missingWayBack } from '../../src/health/conditions/kept-sources.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { remedyText } from '../../src/vocabulary/remedy.ts';
import type { Client } from '../client/client.ts';
import { serviceId } from '../client/resolve.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { askWaysBack, keepingExitsOf } from '../doctor/way-back.ts';
import { usageFailure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import {
  caveatsOf,
  failuresOf,
  type LineTest,
  lineTestSummary,
  runLineTest,
  WAY_NAMES,
} from '../text/line-test.ts';

function bound(input: Input, name: keyof typeof BOUNDS): number {
  const { minimum, maximum, default: usual } = BOUNDS[name];
  const value = input.number(name) ?? usual;
  if (value < minimum || value > maximum) throw usageFailure(`--${name} takes ${minimum} to ${maximum}.`);
  return value;
}

const milliseconds = (ms: number | null): string => (ms === null ? '-' : `${figureText(ms)} ms`);

const lossText = ({ loss }: LineTest): string =>
  loss === null
    ? '-'
    : `${figureText(loss.download_percent)} % down, ${figureText(loss.upload_percent)} % up (of ${loss.packets} packets)`;

function describe(result: LineTest, { output }: Context): string {
  const rows = DIRECTIONS.flatMap((direction) =>
    WAYS.map((way) => ({ direction, way, transfer: result[direction][way] })),
  );
  const cell =
    (show: (transfer: Extract<Transfer, { mbps: number }>) => string, failed = '-') =>
    ({ transfer }: (typeof rows)[number]) =>
      'error' in transfer ? failed : show(transfer);
  const paragraphs = [
    "Ordinary TCP is a single connection with default buffers, like a client's connection without Arctic. 'Download' is the direction from the exit to the entry.",
    ...(result.event_id === null
      ? [
          'The entry could not save this result in its event log. For the reason, see the systemd journal on the entry.',
        ]
      : []),
    ...caveatsOf(result).slice(1),
  ];
  const folded = (text: string): string => (output.columns === undefined ? text : fold(text, output.width));
  return [
    output.renderFields([
      ['Path', `${result.entry} -> ${result.exit} (service ${result.service})`],
      ['Round Trip', milliseconds(result.round_trip_ms)],
      ['Loss', lossText(result)],
      ['VoIP Loss', (result.call_loss && callLossText(result.call_loss)) ?? '-'],
    ]),
    output.renderTable(rows, [
      { title: 'DIRECTION', value: ({ direction }) => direction },
      {
        title: 'BY',
        value: ({ way, transfer }) =>
          `${WAY_NAMES[way]}${'error' in transfer ? '' : ` (${transfer.transport})`}`,
      },
      { title: 'MBIT/S', align: 'right', value: cell(({ mbps }) => figureText(mbps), 'failed') },
      { title: 'DELAY UNDER LOAD', align: 'right', value: cell(({ delay_ms }) => milliseconds(delay_ms)) },
      { title: 'LIMIT', value: cell(({ limited_by }) => limited_by.replace('_', ' ')) },
    ]),
    ...paragraphs.map(folded),
    '',
    `${output.style.bold(folded(lineTestSummary(result)))}\n`,
  ].join('\n');
}

/** False if a server has no way back to the service's target. */
async function tellWayBack({ terminal, output }: Context, client: Client, id: string): Promise<boolean> {
  // A credential that may test need not be one that may read.
  const service = await client.get(`/v1/services/${id}`, { query: { routes: false } }).catch(() => undefined);
  if (!service?.keep_source) return true;
  const gaps: string[] = [];
  const answers = await askWaysBack(client, service, keepingExitsOf(service), gaps);
  const texts = answers.flatMap((answer) => {
    const missing = missingWayBack(answer);
    const servers = [...new Set(answer.checks.map(({ server }) => server))].join(', ');
    if (missing !== undefined) return [`Warning: ${missing.text}`, `Fix: ${remedyText(missing.steps)}`];
    return servers === ''
      ? []
      : `The return route works at ${answer.exit}: replies from ${servers} reach that exit.`;
  });
  for (const text of [...texts, ...gaps.map((gap) => `Not checked: ${gap}.`)])
    terminal.note(fold(printable(text), output.width));
  return answers.every(({ isFallback, checks }) => isFallback || checks.every(({ returns }) => returns));
}

export const test: Run = async (context, input) => {
  const bounds = { seconds: bound(input, 'seconds'), megabytes: bound(input, 'megabytes') };
  const client = await context.client();
  const id = await serviceId(input.arg(0), client);
  const result = await runLineTest(context, client, id, bounds);
  await context.output.either(result, () => describe(result, context));
  const hasWayBack = await tellWayBack(context, client, id);
  return failuresOf(result).length === 0 && hasWayBack ? EXIT.success : EXIT.partial;
};
