/** Runs a line test for `services test` and the wizard, and puts its result into words. */

import { isDeepStrictEqual } from 'node:util';
import {
  BOUNDS,
  type Bounds,
  DIRECTIONS,
  type Direction,
  figureText,
  LEAST_GAIN,
  PATIENCE_MS,
  testLimitMs,
  WAYS,
} from '../../events/line-test.ts';
import type { LineTestProgress } from '../../src/line-test/contract.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { readServerSentEvents } from '../client/server-sent-events.ts';
import type { Context } from '../context.ts';
import { connectionFailure } from '../failure.ts';
import { fold } from '../output/output.ts';
import { type Report, withProgress } from '../output/progress.ts';
import { printable } from '../output/terminal.ts';

export type LineTest = Answer<'POST /v1/services/:id/test'>;

const DEFAULT_BOUNDS: Bounds = {
  seconds: BOUNDS.seconds.default,
  megabytes: BOUNDS.megabytes.default,
};
export const WAY_NAMES = { ordinary: 'ordinary TCP', arctic: 'Arctic' } as const;
/** Round trip and loss, and the setup of the connections. */
const USUAL_EXTRA_SECONDS = 5;

const boundsText = (bounds: Bounds): string =>
  `The test saturates the path with four transfers of ${bounds.seconds} s, with at most ${bounds.megabytes} MB in all. ` +
  `It takes about ${4 * bounds.seconds + USUAL_EXTRA_SECONDS} s, ${testLimitMs(bounds) / 1_000} s at most. Ctrl-C stops it.`;

async function follow(client: Client, serviceId: string, body: Bounds, report: Report): Promise<LineTest> {
  const stream = await client.open(`/v1/services/${encodeURIComponent(serviceId)}/test`, {
    body,
    headers: { accept: 'text/event-stream' },
  });
  report('round trip and loss');
  for await (const { type, data } of readServerSentEvents(stream)) {
    if (type === 'result') return JSON.parse(data);
    if (type === 'error') throw connectionFailure(printable(JSON.parse(data).error));
    if (type !== 'progress') continue;
    const { way, direction, mbps }: LineTestProgress = JSON.parse(data);
    const step = 2 * WAYS.indexOf(way) + DIRECTIONS.indexOf(direction) + 1;
    report(printable(`${step} of 4: ${direction}, ${WAY_NAMES[way]}, ${figureText(mbps)} Mbit/s`));
  }
  throw connectionFailure("the path test ended without a result. See the entry's journal.");
}

/** States the bounds, shows the progress on the status line, and gives the entry's result. Any member may be asked. */
export async function runLineTest(
  context: Context,
  client: Client,
  serviceId: string,
  bounds: Bounds = DEFAULT_BOUNDS,
): Promise<LineTest> {
  context.terminal.note(fold(boundsText(bounds), context.output.width));
  let cancel = (): void => {};
  // The line under test may be the one that the answer takes.
  const overdue = new Promise<never>((_, reject) => {
    cancel = context.clock.after(testLimitMs(bounds) + PATIENCE_MS, () =>
      reject(
        connectionFailure(
          "the entry's result did not arrive in time. The entry may still record the result, so check 'arctic history SERVICE'.",
        ),
      ),
    );
  });
  try {
    return await withProgress(context, 'connecting', (report) =>
      Promise.race([follow(client, serviceId, bounds, report), overdue]),
    );
  } finally {
    cancel();
  }
}

/** The distinct causes of the failed transfers, one sentence each. */
export const failuresOf = (result: LineTest): readonly string[] => [
  ...new Set(
    WAYS.flatMap((way) =>
      DIRECTIONS.flatMap((direction) => {
        const transfer = result[direction][way];
        if (!('error' in transfer)) return [];
        const both = isDeepStrictEqual(result.download[way], result.upload[way]);
        return printable(
          `${both ? 'Both transfers' : `The ${direction}`} with ${WAY_NAMES[way]} failed: ${transfer.error}.`,
        );
      }),
    ),
  ),
];

function comparison(result: LineTest, direction: Direction): readonly string[] {
  const { ordinary, arctic } = result[direction];
  const gain = result.gain[direction];
  if (gain === null || 'error' in ordinary || 'error' in arctic) return [];
  const rates = `${figureText(arctic.mbps)} Mbit/s against ${figureText(ordinary.mbps)}`;
  if (gain >= LEAST_GAIN) return [`${direction}s are ${figureText(gain)} times as fast (${rates})`];
  return [`${direction}s are ${gain * LEAST_GAIN <= 1 ? 'slower' : 'about as fast'} (${rates})`];
}

/** The verdict in one sentence. */
function verdictText(result: LineTest): string {
  const compared = DIRECTIONS.flatMap((direction) => comparison(result, direction)).join(', and ');
  if (compared === '') return 'The speedup could not be measured.';
  return `${result.verdict === 'no_gain' ? 'Arctic is not faster here:' : 'Through Arctic,'} ${compared}.`;
}

const LIMITS = {
  bandwidth_limit: "The service's bandwidth limit was the bottleneck.",
  cpu: 'At least one transfer was limited by the CPU of the entry or exit, not by the path.',
  bytes:
    "A transfer ended early because it reached the test's data limit. To raise the limit, use 'arctic services test --megabytes N'.",
} as const;

function limitsOf(result: LineTest): readonly string[] {
  const transfers = DIRECTIONS.flatMap((direction) => WAYS.map((way) => result[direction][way]));
  return Object.entries(LIMITS).flatMap(([limit, text]) =>
    transfers.some((one) => 'limited_by' in one && one.limited_by === limit) ? text : [],
  );
}

/** The sentences that qualify the verdict, the weightiest first. */
export const caveatsOf = (result: LineTest): readonly string[] => [
  ...failuresOf(result),
  ...limitsOf(result),
];

/** The verdict and its first caveat. */
export const lineTestSummary = (result: LineTest): string =>
  [verdictText(result), ...caveatsOf(result).slice(0, 1)].join(' ');
