/** `arctic status --at`: the problems that the hosts recorded for a past moment. */
import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import { lapseText } from '../../events/time/period.ts';
import type { StatusThen } from '../../src/api/schemas/members.ts';
import type { Answer, Immutable } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { askMembers, membersAmong } from '../members/members.ts';
import { entry, periodSpan } from '../text/story.ts';

type Problems = Answer<'GET /v1/problems'>;

async function problemsOf(client: Client, at: string): Promise<Problems> {
  const { status, body } = await client.call('GET', '/v1/problems', { query: { at }, accept: [404] });
  if (status === 404)
    throw new Failure(
      EXIT.general,
      "this agent is older than 1.7 and records no problems. 'arctic history SERVICE' lists the outages.",
    );
  return body;
}

function describe(
  { host, at, unrecorded, conditions, periods }: Problems,
  { output, clock }: Context,
): string {
  const section = (title: string, lines: readonly string[]) => [
    `${output.style.bold(`${title}:`)}${lines.length === 0 ? ' none' : ''}`,
    ...lines.map((line) => entry(line, output.columns)),
  ];
  const problems = conditions
    .filter(({ severity }) => severity !== 'info')
    .map(
      ({ severity, text, since, until, times }) =>
        `${severity}: ${text} From ${periodSpan({ from: since, until }, clock.now())}${times > 1 ? `, ${times} times` : ''}.`,
    );
  return [
    entry(`${host} at ${utcText(at)}`, output.columns, ''),
    ...section('Problems', unrecorded === null ? problems : [`unknown: ${unrecorded}`]),
    ...section(
      'Traffic not carried',
      periods.map((one) => `${one.service}: ${lapseText(one)}; from ${periodSpan(one, clock.now())}`),
    ),
    '',
  ].join('\n');
}

export async function statusAt(context: Context, at: string, all: boolean): Promise<number> {
  if (all && isPosition(at))
    throw usageFailure('a position belongs to the log of one host; with --all give a time.');
  const client = await context.hostClient();
  if (!all) {
    const answer = await problemsOf(client, at);
    await context.output.either(answer, () => describe(answer, context));
    return EXIT.success;
  }
  const { peers } = await client.get('/v1/cluster/status');
  const members = await askMembers(client, membersAmong(peers), (far) => problemsOf(far, at));
  const complete = members.every(({ error }) => error === null);
  await context.output.either({ complete, members } satisfies Immutable<Static<typeof StatusThen>>, () =>
    members
      .map(({ name, answer, error }) =>
        answer === null
          ? `${entry(`${name}: unknown: ${error}`, context.output.columns, '')}\n`
          : describe(answer, context),
      )
      .join('\n'),
  );
  return complete ? EXIT.success : EXIT.connection;
}
