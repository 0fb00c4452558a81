/** `arctic status --at`: the incidents of a past time, from the problems that the hosts recorded. */
import type { Static } from 'typebox';
import { distance } from '../../projections/verdict/spans.ts';
import type { StatusThen } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import type { Immutable } from '../answers.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { ONE_HOST } from '../members/bundle.ts';
import { checkPositions, readWholeMoment } from '../parse/moment.ts';
import { CONSEQUENCE_INDENT, storyEntries } from '../text/incidents.ts';
import { entry } from '../text/story.ts';

/** A day, minute or second is meant whole. */
export async function statusAt(
  context: Context,
  typed: string,
  { all, details }: { readonly all: boolean; readonly details: boolean },
): Promise<number> {
  const [since, at] = readWholeMoment(context, typed, 'at');
  if (all && isPosition(at))
    throw usageFailure(
      'a log position is specific to one host, so you cannot use a position with --all. Give a time instead.',
    );
  const client = await context.hostClient();
  if (all && !client.reachesMembers) throw usageFailure(ONE_HOST);
  await checkPositions(context, at);
  const isOfHost = !all && (isPosition(at) || client.forwardedTo !== undefined);
  const query = {
    since,
    until: at,
    limit: 0,
    problems: all ? 'all' : 'host',
    scope: isOfHost ? 'host' : undefined,
  };
  const past = await client.get('/v1/history/cluster', { query });
  const { incidents, unrouted, missing, members = [] } = past;
  const story = { incidents, unrouted, missing };
  const own = members[0]?.answer;

  function describe(): string {
    const { columns, style } = context.output;
    const [first, last] = [utcText(own?.since ?? past.since), utcText(own?.at ?? past.until)];
    const lines = [
      ...storyEntries(story, { day: Date.parse(past.until), details, isPast: true }),
      ...members.flatMap(({ name, answer }) =>
        !answer?.unrecorded || answer.downtimes?.length ? [] : `${name}: unknown: ${answer.unrecorded}`,
      ),
    ].map((one) =>
      typeof one === 'string' ? entry(one, columns) : entry(one.below, columns, CONSEQUENCE_INDENT),
    );
    const count = past.roster.members.filter(
      (one) => distance(one, { from: past.since, until: past.until }) === 0,
    ).length;
    const subject = count > 1 && !past.is_of_one_host ? `${count} members` : own?.host;
    return [
      entry(`${subject} ${first === last ? `at ${last}` : `from ${first} to ${last}`}`, columns, ''),
      `${style.bold('Problems:')}${lines.length === 0 ? ' none' : ''}`,
      ...lines,
      '',
    ].join('\n');
  }
  const complete = members.every(({ error }) => error === null);
  await context.output.either(
    all ? ({ complete, members, story } satisfies Immutable<Static<typeof StatusThen>>) : { ...own, story },
    describe,
  );
  return all && !complete ? EXIT.connection : EXIT.success;
}
