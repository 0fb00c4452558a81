/** `arctic status --at`: the problems that the hosts recorded for a past moment. */
import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import type { StatusThen } from '../../src/api/schemas/members.ts';
import type { Immutable } from '../answers.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { askMembers, membersAmong } from '../members/members.ts';
import { problemsIn } from '../members/problems.ts';
import { readWholeMoment } from '../parse/moment.ts';
import { incidentLines, severityText } from '../text/incidents.ts';
import { entry } from '../text/story.ts';

function describe(
  { host, at, since = at, unrecorded, incidents }: Awaited<ReturnType<typeof problemsIn>>,
  { output, clock }: Context,
): string {
  const lines = [
    ...(unrecorded === null ? [] : [entry(`unknown: ${unrecorded}`, output.columns)]),
    ...incidents.flatMap((one) =>
      incidentLines(
        one,
        (span) => `${severityText(one)}: ${one.text}; from ${span}`,
        clock.now(),
        output.columns,
      ),
    ),
  ];
  const [first, last] = [utcText(since), utcText(at)];
  return [
    entry(`${host} ${first === last ? `at ${last}` : `from ${first} to ${last}`}`, output.columns, ''),
    `${output.style.bold('Problems:')}${lines.length === 0 ? ' none' : ''}`,
    ...lines,
    '',
  ].join('\n');
}

/** A day, minute or second is meant whole. */
export async function statusAt(context: Context, typed: string, all: boolean): Promise<number> {
  const [since, at] = readWholeMoment(context, typed, 'at');
  if (all && isPosition(at))
    throw usageFailure('a position belongs to the log of one host; with --all give a time.');
  const client = await context.hostClient();
  if (!all) {
    const answer = await problemsIn(client, client, since, at);
    await context.output.either(answer, () => describe(answer, context));
    return EXIT.success;
  }
  const { peers } = await client.get('/v1/cluster/status');
  const members = await askMembers(client, membersAmong(peers), (far) => problemsIn(client, far, since, at));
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
