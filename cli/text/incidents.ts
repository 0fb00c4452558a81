/** The lines of an incident: its first cause, and its consequences below it. */

import type { Consequence, Incident, Story } from '../../projections/verdict/story.ts';
import {
  fateLines,
  headlineOf,
  inOrder,
  listText,
  namedServices,
} from '../../projections/verdict/story-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import { entry, periodSpan } from './story.ts';

export const CONSEQUENCE_INDENT = '    ';

const spanOf = ({ from, ...rest }: Consequence | Incident, now: number): string =>
  from === null ? '' : periodSpan({ ...rest, from }, now);

/** `12:00:07 for 36 s` on the day of the incident's start. */
const shortSpan = (part: Consequence, { from }: Incident, now: number): string =>
  spanOf(part, now).replace(new RegExp(`^${from?.slice(0, 10)} (\\S+) UTC`), '$1');

/** `head` words the first line, given the time of the whole incident. */
export const incidentLines = (
  incident: Incident,
  head: (span: string) => string,
  now: number,
  columns: number | undefined,
): readonly string[] => [
  entry(head(spanOf(incident, now)), columns),
  ...incident.consequences.map((one) =>
    entry(`${shortSpan(one, incident, now)}  ${one.text}`, columns, CONSEQUENCE_INDENT),
  ),
];

/** `below` belongs to the entry before it. */
export type ListEntry = string | { readonly below: string };

/** Leaves the date out of the times of this day. */
export const withoutDay = (text: string, day: number): string =>
  text.replaceAll(utcText(day).slice(0, 11), '');

const MAX_NAMES = 5;

/** Each incident with the fate of its services, the worst first. `details` adds every service, and the report of each host.
 * The past also has notes, such as the restart of an idle host. */
export function storyEntries(
  { incidents, unrouted, missing }: Story,
  { day, details, isPast }: { readonly day: number; readonly details: boolean; readonly isPast: boolean },
): readonly ListEntry[] {
  const timeText = (time: string): string => withoutDay(utcText(time), day);
  const maxNames = details ? Number.POSITIVE_INFINITY : MAX_NAMES;
  const silent = Map.groupBy(
    missing.filter(({ explained }) => details || !explained),
    ({ error }) => error,
  );
  return [
    ...inOrder([...incidents, ...unrouted.map((one) => ({ ...one, severity: 'info' as const }))])
      .filter(({ severity }) => isPast || severity !== 'info')
      .map((one) => (details ? one : { ...one, services: namedServices(one.cause, one.services) }))
      .flatMap((one) => [
        `${one.severity === 'info' ? 'note' : one.severity}: ${headlineOf(one, timeText)}`,
        ...[
          ...fateLines(one, maxNames),
          ...(details ? one.consequences : []).map(
            ({ host, from, until, text }) =>
              `on ${host}${from === null ? '' : ` from ${timeText(from)}`}${until === null ? '' : ` to ${timeText(until)}`}: ${text}`,
          ),
        ].map((below) => ({ below })),
      ]),
    ...[...silent].map(
      ([error, all]) =>
        `no ${isPast ? 'record of' : 'report from'} ${listText(
          all.map(({ host }) => host),
          maxNames,
        )}: ${error}`,
    ),
  ];
}
