import { reasonSuffix } from '../../events/text/describe.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { choiceSuffix } from '../../src/vocabulary/net/route-choice.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Answer, ItemOf } from '../answers.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { usageFailure } from '../failure.ts';
import { speedThen } from '../members/entry-speed.ts';
import { noteSilent } from '../members/members.ts';
import { emptyHint, type Range, rangeText, readRange, unknownName } from '../parse/filters.ts';
import type { Input } from '../parse/input.ts';
import { checkPositions, readWholeMoment } from '../parse/moment.ts';
import { ruleLines } from '../text/access-lines.ts';
import {
  accessSources,
  allEvents,
  incidentSection,
  isInIncident,
  type JoinedHistory,
} from '../text/history.ts';
import { speedLines } from '../text/speed.ts';
import { authorText, entry, exitsText, lateSection, lifeLine } from '../text/story.ts';
import { FILTERS, timeline } from './timeline.ts';

type History = Answer<'GET /v1/history'>;

/** `--at` is both ends at once: the whole day, minute or second. */
function rangeOf(context: Context, input: Input): Range {
  const at = input.text('at');
  if (at === undefined) return readRange(context, input);
  if ((input.text('since') ?? input.text('until')) !== undefined)
    throw usageFailure('--at cannot be combined with --since or --until.');
  const [since, until] = readWholeMoment(context, at, 'at');
  return { since, until };
}

/** A period begins and ends when the change takes effect. */
const endText = (event: ItemOf<History['events']>): string =>
  `${utcText(event.effective_at ?? event.time)} by ${authorText(event)}${event.effective_at ? ` (made ${utcText(event.time)})` : ''}${reasonSuffix(event.reason)}`;

function lateLines(
  { late, network }: Pick<History, 'late' | 'network'>,
  columns: number | undefined,
): readonly string[] {
  if (!late) return [];
  const named = late.count + late.unexamined === 0 ? null : { ...late, joined_at: null };
  const title =
    network === null
      ? `This list selects changes by when they were made. Selecting by when they took effect on ${late.host} would differ in:`
      : `This is the access that was in effect on ${late.host}. If changes are dated by when they were made, the result differs in:`;
  const joined =
    late.joined_at &&
    `${late.host} joined the cluster ${utcText(late.joined_at)}. For older changes, the output shows when they were made instead of when they reached this host.`;
  return [...lateSection(named, title, columns), ...(joined ? [entry(joined, columns, '')] : [])];
}

const isByRule = ({ type }: ItemOf<History['events']>): boolean => type.startsWith('access.');

const moreDenies = ({ denied_by = [], denied_by_count = 0 }: ItemOf<History['access']>): readonly string[] =>
  denied_by_count > denied_by.length ? [`    ... and ${denied_by_count - denied_by.length} more rules`] : [];

function accessLines({ access }: JoinedHistory, columns: number | undefined): readonly string[] {
  if (access.length === 0)
    return ['  Nobody: no route gave access to this network, or the access rules denied it.'];
  return access.flatMap((one) => [
    entry(
      `${one.source_cidr ?? 'Any client'} at ${one.source_peer} could reach ${one.dest_cidr ?? 'any address'}${choiceSuffix(one)} through ${exitsText(one)} (route ${one.route_id} of ${one.service})`,
      columns,
    ),
    ...(one.allowed_by ? ruleLines('by', one.allowed_by, columns, '    ') : []),
    ...(one.denied_by ?? []).flatMap((rule) => ruleLines('except for', rule, columns, '    ')),
    ...moreDenies(one),
    // A rule that denies other traffic also begins and ends a period, so its author has allowed nothing.
    entry(`${isByRule(one.opened) ? 'since' : 'allowed'} ${endText(one.opened)}`, columns, '    '),
    ...(one.invited
      ? [entry(`${one.invited.peer} was invited ${endText(one.invited.event)}`, columns, '    ')]
      : []),
    entry(
      one.closed ? `${isByRule(one.closed) ? 'until' : 'ended'} ${endText(one.closed)}` : 'still allowed',
      columns,
      '    ',
    ),
  ]);
}

function describe(answer: JoinedHistory, events: History['events'], range: Range, context: Context): string {
  const { columns, style } = context.output;
  const { network, matches } = answer;
  const sources = accessSources(answer);
  const host = sources.map(({ name }) => name).join(', ');
  const heading = (text: string) => style.bold(entry(text, columns, ''));
  const things = [
    ...new Set(
      matches.map(
        ({ kind, name, former_name }) => `${kind} ${name}${former_name ? ` (formerly ${former_name})` : ''}`,
      ),
    ),
  ].join(' and ');
  return [
    ...(answer.speed ?? []).flatMap(({ around, ...one }) => {
      const changes = around && {
        ...around,
        events: around.events.filter((event) => !isInIncident(event, answer)),
      };
      return [...speedLines({ ...one, around: changes }, context), ''];
    }),
    ...(network === null
      ? [heading(`History of ${things}${rangeText(range)}`)]
      : [
          heading(`Access to ${network}${rangeText(range)}${host ? `, as in force on ${host}` : ''}`),
          ...accessLines(answer, columns),
          '',
          heading('Changes'),
        ]),
    ...(events.length === 0
      ? [answer.incidents?.length ? '  No other events.' : `  No events.${emptyHint(range)}`]
      : events.map((event) => entry(lifeLine(event), columns))),
    ...(network === null ? [answer] : sources).flatMap(({ late }) => lateLines({ late, network }, columns)),
    ...incidentSection(answer, context),
    '',
  ].join('\n');
}

export const history: Run = async (context, input) => {
  const range = rangeOf(context, input);
  await checkPositions(context, range.since, range.until);
  if (input.args().length === 0) return timeline(context, input, range);
  const misplaced =
    FILTERS.find((name) => input.text(name) !== undefined) ?? (input.flag('details') && 'details');
  if (misplaced)
    throw usageFailure(`--${misplaced} applies to the timeline of the cluster; leave out THING.`);
  const client = await context.hostClient();
  const query = { of: input.arg(0), ...range, limit: input.number('limit') };
  const joined = (await client.get('/v1/history', {
    query: { ...query, scope: 'cluster' },
  })) as JoinedHistory;
  noteSilent(context, joined.entries, 'the state of the traffic that entered at');
  // A copy of the log has no measurements.
  const speed =
    input.text('db') === undefined && (await speedThen(client, joined, range, context.clock.now()));
  const answer = { ...joined, ...(speed && { speed }) };
  const events = allEvents(answer, query.limit).filter((event) => !isInIncident(event, answer));
  const unknown = answer.network === null && answer.matches.length === 0;
  await context.output.either(answer, () => (unknown ? '' : describe(answer, events, range, context)));
  if (unknown) context.terminal.note(`Note: ${unknownName(input.arg(0), 'entity', answer)}`);
  for (const [shown, all, what] of [
    [answer.access.length, answer.access_count, 'periods of access'],
    [answer.events.length, answer.event_count, 'events'],
    [answer.periods.length, answer.period_count, 'periods not carried'],
  ] as const)
    if (shown < all)
      context.terminal.note(
        `Note: these are the newest ${shown} of ${all} ${what}. To see older ones, raise --limit or give --until.`,
      );
  return EXIT.success;
};
