/** `arctic status --at`: the incidents of a past time, from the problems that the hosts recorded. */
import type { Static } from 'typebox';
import { collect } from '../../projections/verdict/collect.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import type { StatusThen } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import type { Immutable } from '../answers.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import type { HubReplies } from '../members/hubs.ts';
import type { Reply } from '../members/members.ts';
import { ONE_HOST, pastSource } from '../members/past.ts';
import { type Problems, problemsIn, withIncidents } from '../members/problems.ts';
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
  const hubs: HubReplies = new Map();
  const own = await problemsIn(client, client, since, at, hubs);
  /** The replies about the asked range. The builder may ask again, from the onset of an incident. */
  let replies: readonly Reply<unknown>[] | undefined;
  const problemsOf = new Map<string, Problems>();
  const source = pastSource(client, {
    scope: all ? 'all' : isPosition(at) ? 'host' : undefined,
    // The story needs the same records as `history`, because only those join with the copy of a former member.
    async record(host, usual, range, id) {
      if (replies) return isPosition(at) ? problemsIn(client, host, range.since, at) : usual();
      const [problems, record] = await Promise.all([
        host === client ? own : problemsIn(client, host, since, at, hubs),
        isPosition(at) ? own : usual(),
      ]);
      problemsOf.set(id, problems);
      return record;
    },
    onReplies(given) {
      replies ??= given;
    },
  });
  const evidence = await collect(source, { since, until: at, limit: 0 });
  const story = storyOf(evidence);
  const { roster } = evidence;
  const members = (replies ?? []).map((one) => {
    const problems = problemsOf.get(one.peer_id);
    return { ...one, answer: problems ? withIncidents(one.peer_id, problems, roster) : null };
  });

  function describe(): string {
    const { columns, style } = context.output;
    const [first, last] = [utcText(own.since ?? own.at), utcText(own.at)];
    const lines = [
      ...storyEntries(story, { day: Date.parse(own.at), details, isPast: true }),
      ...members.flatMap(({ name, answer }) =>
        !answer?.unrecorded || answer.downtimes?.length ? [] : `${name}: unknown: ${answer.unrecorded}`,
      ),
    ].map((one) =>
      typeof one === 'string' ? entry(one, columns) : entry(one.below, columns, CONSEQUENCE_INDENT),
    );
    const subject = members.length > 1 ? `${members.length} members` : own.host;
    return [
      entry(`${subject} ${first === last ? `at ${last}` : `from ${first} to ${last}`}`, columns, ''),
      `${style.bold('Problems:')}${lines.length === 0 ? ' none' : ''}`,
      ...lines,
      '',
    ].join('\n');
  }
  const complete = members.every(({ error }) => error === null);
  await context.output.either(
    all
      ? ({ complete, members, story } satisfies Immutable<Static<typeof StatusThen>>)
      : { ...withIncidents(evidence.peer_id, own, roster), story },
    describe,
  );
  return all && !complete ? EXIT.connection : EXIT.success;
}
