/** `arctic status --at`: the incidents of a past time, from the problems that the hosts recorded. */
import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import { plansOf } from '../../projections/verdict/accounts.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { storyFromOnset } from '../../projections/verdict/onset.ts';
import type { ServicePlan } from '../../projections/verdict/story.ts';
import type { StatusThen } from '../../src/api/schemas/members.ts';
import type { Immutable } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { orRefusal, Refusal, usageFailure } from '../failure.ts';
import type { HubReplies } from '../members/hubs.ts';
import { askCluster, askMembers, membersAmong, missingIn, speaksForCluster } from '../members/members.ts';
import { problemsIn } from '../members/problems.ts';
import { readWholeMoment } from '../parse/moment.ts';
import { CONSEQUENCE_INDENT, storyEntries } from '../text/incidents.ts';
import { entry } from '../text/story.ts';

type Problems = Awaited<ReturnType<typeof problemsIn>>;

/** The services at both ends of the range. A database, and a service that lived only within the range, have just their peers. */
async function plansThen(client: Client, own: Problems, all: readonly Problems[]): Promise<ServicePlan[]> {
  const states = await Promise.all(
    [...new Set([own.since ?? own.at, own.at])].map((at) =>
      orRefusal(client.get('/v1/timeline/state', { query: { at } })),
    ),
  );
  const plans = [
    ...all
      .flatMap(({ services = [] }) => services)
      .map(({ name, peers: [entry = '', ...exits] }) => ({ name, entry, exits })),
    ...states.flatMap((one) => (one instanceof Refusal ? [] : plansOf(one.services, one.sites))),
  ];
  return [...new Map(plans.map((one) => [one.name, one])).values()];
}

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
  const status = client.get('/v1/cluster/status');
  const cluster = await (all ? status : orRefusal(status));
  const peers = cluster instanceof Refusal ? [] : cluster.peers;
  const hubs: HubReplies = new Map();
  const own = await problemsIn(client, client, since, at, hubs);
  const ask = (far: Client, { is_local }: { readonly is_local: boolean }) =>
    is_local ? Promise.resolve(own) : problemsIn(client, far, since, at, hubs);
  const members = all
    ? await askMembers(client, membersAmong(peers), ask)
    : speaksForCluster(client, peers) && !isPosition(at)
      ? await askCluster(client, peers, ask)
      : [];
  const accounts = [
    own,
    ...members.flatMap(({ name, is_local, answer }) =>
      answer && !is_local ? { ...answer, host: name } : [],
    ),
  ];
  const evidence = {
    members: membersAmong(peers).map(({ name }) => name),
    services: await plansThen(client, own, accounts),
    accounts,
    missing: missingIn(members),
  };
  async function accountsSince(onset: string) {
    const known: HubReplies = new Map();
    const others = members.filter(({ is_local, answer }) => answer && !is_local);
    const replies = await askMembers(client, others, (far) => problemsIn(client, far, onset, at, known));
    return [
      await problemsIn(client, client, onset, at, known),
      ...replies.flatMap(({ name, answer }) => (answer ? { ...answer, host: name } : [])),
    ];
  }
  const story = isPosition(at)
    ? storyOf(evidence)
    : await storyFromOnset(evidence, own.since ?? own.at, accountsSince);

  function describe(): string {
    const { columns, style } = context.output;
    const [first, last] = [utcText(own.since ?? own.at), utcText(own.at)];
    const lines = [
      ...storyEntries(story, { day: Date.parse(own.at), details, withNotes: true }),
      ...accounts.flatMap(({ host, unrecorded, downtimes }) =>
        unrecorded === null || downtimes?.length ? [] : `${host}: unknown: ${unrecorded}`,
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
  const complete = story.missing.length === 0;
  await context.output.either(
    all ? ({ complete, members, story } satisfies Immutable<Static<typeof StatusThen>>) : { ...own, story },
    describe,
  );
  return all && !complete ? EXIT.connection : EXIT.success;
}
