/** The parts of a history that come from its entries and exits. */

import type { Static } from 'typebox';
import { DETECTION_SPREAD_MS } from '../../projections/verdict/spans.ts';
import type { ClusterHistory } from '../../src/api/schemas/members.ts';
import { OUTAGE_EVENTS } from '../../src/vocabulary/problems.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { lapseText } from '../../src/vocabulary/time/period.ts';
import type { Answer, Immutable, ItemOf } from '../answers.ts';
import type { Context } from '../context.ts';
import { incidentLines } from './incidents.ts';
import { entry } from './story.ts';

type History = Answer<'GET /v1/history'>;
export type JoinedHistory = Immutable<Static<typeof ClusterHistory>>;

/** The agent's default. */
const LIMIT = 200;

const newest = <T>(all: readonly T[], timeOf: (one: T) => string, limit = LIMIT): readonly T[] =>
  all.toSorted((a, b) => timeOf(a).localeCompare(timeOf(b))).slice(-limit);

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
