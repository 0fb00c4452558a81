/** The lines of an incident: its first cause, and its consequences below it. */
import type { Consequence, Incident } from '../../projections/verdict/incidents.ts';
import { entry, periodSpan } from './story.ts';

export const CONSEQUENCE_INDENT = '    ';

const spanOf = ({ from, until }: Consequence, now: number): string =>
  from === null ? '' : periodSpan({ from, until }, now);

/** `12:00:07 for 36 s` on the day of the incident's start. */
const shortSpan = (part: Consequence, { from }: Incident, now: number): string =>
  spanOf(part, now).replace(new RegExp(`^${from?.slice(0, 10)} (\\S+) UTC`), '$1');

export const severityText = ({ severity }: Incident): string => (severity === 'info' ? 'note' : severity);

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
