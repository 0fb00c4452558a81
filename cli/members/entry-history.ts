/** Completes a history with the answers of its entries and exits: each knows only its own periods, and when a route was in force there. */

import type { Static } from 'typebox';
import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { incidentsByPeriods } from '../../projections/verdict/merge.ts';
import { DETECTION_SPREAD_MS } from '../../projections/verdict/spans.ts';
import type { ClusterHistory } from '../../src/api/schemas/members.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { OUTAGE_EVENTS } from '../../src/vocabulary/problems.ts';
import { isPosition, utcText } from '../../src/vocabulary/time/moment.ts';
import { lapseText } from '../../src/vocabulary/time/period.ts';
import type { Answer, Immutable, ItemOf } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import type { Range } from '../parse/filters.ts';
import { incidentLines } from '../text/incidents.ts';
import { entry } from '../text/story.ts';
import { askHubs } from './hubs.ts';
import { askMembers, noteSilent, type Reply } from './members.ts';
import { rosterOver } from './problems.ts';

type History = Answer<'GET /v1/history'>;
export type JoinedHistory = Immutable<Static<typeof ClusterHistory>>;
type Query = Range & { readonly of: string; readonly limit: number | undefined };

/** The agent's default. */
const LIMIT = 200;

const newest = <T>(all: readonly T[], timeOf: (one: T) => string, limit = LIMIT): readonly T[] =>
  all.toSorted((a, b) => timeOf(a).localeCompare(timeOf(b))).slice(-limit);

/**
 * The log of a former member ends for good, and so do the periods that were open in it. Its traffic is unknown only until it left,
 * because a successor may carry it since.
 */
function whileMember(periods: History['periods'], left: string | null): History['periods'] {
  if (left === null) return periods;
  const end = periods.find(({ cause, from }) => cause === 'log_ended' && from < left)?.from ?? left;
  return periods.map((one) => {
    if (one.cause === 'log_ended') return one.from < left ? { ...one, until: left } : one;
    return one.until === null && one.from < end ? { ...one, until: end } : one;
  });
}

export async function withEntries(
  context: Context,
  client: Client,
  query: Query,
  own: History,
): Promise<JoinedHistory> {
  const hasPosition = [query.since, query.until].some((bound) => bound !== undefined && isPosition(bound));
  const pureExits = own.exits.filter(({ peer_id }) => !own.entries.some((one) => one.peer_id === peer_id));
  const all = await askMembers(client, [...own.entries, ...pureExits], async (far, { is_local }) => {
    if (is_local) return own;
    if (hasPosition)
      throw new Failure(EXIT.usage, 'a log position is specific to one host; give a time instead');
    return far.get('/v1/history', { query: { ...query } });
  });
  const [replies, exitReplies] = [all.slice(0, own.entries.length), all.slice(own.entries.length)];
  const known = new Set(own.events.map(({ id }) => id));
  // A member speaks only for itself.
  const news = (answer: History | null, name: string) =>
    (own.network === null ? (answer?.events ?? []) : []).filter(
      ({ id, origin_name }) => !known.has(id) && origin_name === name,
    );
  const far = replies.flatMap(({ is_local, name, answer }) =>
    is_local || answer === null ? [] : { name, answer },
  );
  const entries = replies.map(({ answer, ...member }) => ({
    ...member,
    late: answer?.late ?? null,
    events: news(answer, member.name),
  }));
  const exits = exitReplies.map(({ answer, ...member }) => ({
    ...member,
    events: news(answer, member.name).filter(
      ({ id }) => !entries.some(({ events }) => events.some((one) => one.id === id)),
    ),
  }));
  noteSilent(context, entries, 'the state of the traffic that entered at');

  const answers = [own, ...far.map(({ answer }) => answer)];
  const sides = [
    ...answers,
    ...exitReplies.flatMap(({ is_local, answer }) => (is_local ? [] : (answer ?? []))),
  ];
  const access = [
    ...own.access.filter(({ source_peer }) => !far.some(({ name }) => name === source_peer)),
    ...far.flatMap(({ name, answer }) => answer.access.filter(({ source_peer }) => source_peer === name)),
  ];
  const hubs = await hubsOf(client, query, own, replies, exitReplies);
  noteSilent(context, hubs.replies, 'the path through hubs of the traffic that entered at');
  noteSilent(
    context,
    [...new Map(hubs.unknown.map(({ entry: name, detail }) => [name, { name, error: detail }])).values()],
    'the state of the traffic at the hub',
  );
  const hasPeriods = hubs.periods.length > 0 || sides.some((one) => one.periods.length);
  const roster = hasPeriods ? await rosterOver(client, query) : undefined;
  const leftAt = (side: History) => {
    const member = all.find(({ answer }) => answer === side);
    return roster?.members.find(({ id }) => id === member?.peer_id)?.until ?? null;
  };
  const periods = newest(
    [...sides.flatMap((one) => whileMember(one.periods, leftAt(one))), ...hubs.periods],
    ({ from }) => from,
    query.limit,
  );
  const isNamed = own.network !== null || entries.length > 1;
  const labelled = periods.map((one) => ({
    ...one,
    label: isNamed ? `${one.service} at ${one.entry}: ` : '',
  }));
  // A period names the host that recorded it.
  const answering = all.filter(({ answer }) => answer !== null);
  const idOf = (name: string) => answering.findLast((one) => one.name === name)?.peer_id ?? name;
  const byHost = Map.groupBy(labelled, ({ entry: name }) => idOf(name));
  const ids = new Set([...answering.map(({ peer_id }) => peer_id), ...byHost.keys()]);
  const records = [...ids].map((id) => [id, { periods: byHost.get(id) ?? [] }] as const);
  const cutOff = Math.max(...answers.map((one) => one.access_count - one.access.length));
  return {
    ...own,
    access: far.length === 0 ? own.access : newest(access, ({ opened }) => opened.time, query.limit),
    access_count: access.length + cutOff,
    periods,
    period_count: sides.reduce((sum, { period_count }) => sum + period_count, hubs.periods.length),
    entries,
    exits,
    incidents: roster ? incidentsByPeriods(evidenceOf(roster, records)) : [],
  };
}

/** The history of a network has the periods of a hub's services already, because their routes lead there too. */
async function hubsOf(
  client: Client,
  { since, until }: Query,
  { matches }: History,
  entries: readonly Reply<History>[],
  exits: readonly Reply<History>[],
) {
  const answering = (replies: readonly Reply<History>[]) => replies.filter(({ answer }) => answer !== null);
  const services = matches.filter(({ kind }) => kind === 'service');
  const asked = services.length === 0 ? [] : answering(entries);
  const replies = await askMembers(client, asked, (entry) =>
    Promise.all(
      services.map(({ id }) => askHubs(client, entry, { service_id: id, since, until }, answering(exits))),
    ),
  );
  const all = replies.flatMap(({ answer }) => answer ?? []);
  return {
    replies,
    periods: all.flatMap(({ periods }) => periods),
    unknown: all.flatMap(({ unknown }) => unknown),
  };
}

/** The hosts whose own state `access` shows. The asked host stands in for an entry that gave no answer. */
export function accessSources({ host, late, entries }: JoinedHistory) {
  const far = entries.filter(({ is_local, error }) => !is_local && error === null);
  return far.length > 0 && far.length === entries.length ? far : [{ name: host, late }, ...far];
}

/** The events of the asked host, the entries and the exits. */
export const allEvents = (
  { events, entries, exits }: JoinedHistory,
  limit: number | undefined,
): History['events'] => {
  const far = [...entries, ...exits].flatMap((one) => one.events);
  return far.length > 0 ? newest([...events, ...far], ({ time }) => time, limit) : events;
};

/** These record the start and the end of a period. */
const isOfPeriods = (type: string): boolean =>
  OUTAGE_EVENTS.flat().includes(type) || /^(condition\.|drift\.traffic_)/.test(type);

/** An incident tells these events already. */
export const isInIncident = (
  { type, time }: ItemOf<History['events']>,
  { incidents = [] }: JoinedHistory,
): boolean =>
  isOfPeriods(type) &&
  incidents.some(
    ({ from, until }) =>
      Date.parse(time) >= Date.parse(from ?? time) - DETECTION_SPREAD_MS &&
      Date.parse(time) <= Date.parse(until ?? time) + DETECTION_SPREAD_MS,
  );

/** The lines of the section on incidents; none for a thing without an entry. */
export function incidentSection(
  { incidents = [], entries, exits, periods }: JoinedHistory,
  { output, clock }: Context,
): readonly string[] {
  if (entries.length === 0) return [];
  const lines: string[] = [];
  const answered = entries.filter(({ error }) => error === null).map(({ name }) => name);
  if (incidents.length === 0 && answered.length > 0) lines.push(`None at ${answered.join(', ')}.`);
  for (const { name, error } of entries) if (error !== null) lines.push(`Unknown at ${name}: ${error}.`);
  for (const { name, error } of exits)
    if (error !== null) lines.push(`The state at the exit ${name} is unknown: ${error}.`);
  const gaps = periods.filter(({ cause }) => cause === 'no_route');
  // The fix of a typo takes the mistyped network out, which never had traffic.
  const unrouted = gaps.filter(
    ({ from, until }) => until === null && !gaps.some((one) => one.until === from),
  );
  return [
    ...(unrouted.length === 0 ? [] : ['', output.style.bold('Traffic that a change took out of encryption')]),
    ...unrouted.map((one) =>
      entry(`${utcText(one.from)}  ${one.service} at ${one.entry}: ${lapseText(one)}`, output.columns),
    ),
    '',
    output.style.bold('Incidents'),
    ...incidents.flatMap((one) =>
      incidentLines(one, (span) => `${span}  ${one.text}`, clock.now(), output.columns),
    ),
    ...lines.map((line) => entry(line, output.columns)),
  ];
}
