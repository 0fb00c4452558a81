import type { Position } from '../brand.ts';
import { isoTime } from './hlc.ts';

/** A stretch of time in ms since the epoch; its first and last belong to it. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

/** A place in the history, as a person or a program names it: a position of one log, or a time. */
export type Moment = { readonly position: Position } | Span;

/** The accepted forms, for help texts and refusals. */
export const MOMENT_SHAPE =
  'a position in the log, or a time such as 10m, 2h, yesterday, 08:31, 2026-03-01 or 2026-03-01T12:00:00+01:00';

const DAY_MS = 86_400_000;
const UNITS: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, DAY_MS],
  [/^(w|weeks?)$/, 7 * DAY_MS],
];

/** Milliseconds of `500ms`, `10m`, `1h30m` or `2 days`; undefined for any other text. Units are lower case: `1M` is ambiguous. */
export function durationOf(text: string): number | undefined {
  let total = 0;
  let read = 0;
  for (const [part, amount, unit = ''] of text.matchAll(/(\d{1,15}(?:\.\d+)?) ?([a-z]+) ?/gy)) {
    total += Number(amount) * (UNITS.find(([name]) => name.test(unit))?.[1] ?? Number.NaN);
    read += part.length;
  }
  return read === 0 || read < text.length || Number.isNaN(total) ? undefined : Math.round(total);
}

const TIME =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?::(\d\d)(?:\.(\d+))?)?( ?(?:Z|UTC)|([+-])([01]\d|2[0-3]):([0-5]\d))?)?$/i;

/** A time zone: the milliseconds by which its clocks are ahead of UTC at a moment. */
export type Offset = (time: number) => number;
const UTC: Offset = () => 0;

/** When a zone's clocks show `wall`. A time that comes twice is the first; one that a change of the clocks skips is read as before it. */
function fromWall(wall: number, offset: Offset): number {
  const [before, after] = [wall - offset(wall - DAY_MS), wall - offset(wall + DAY_MS)];
  return before + offset(before) !== wall && after + offset(after) === wall ? after : before;
}

/** RFC 3339, which may end after the day or the minute. Undefined for any other text, and for a day that does not exist. */
export function calendarSpan(text: string, zone = UTC): Span | undefined {
  const parts = TIME.exec(text);
  if (parts === null) return undefined;
  const [, day, minute, second, fraction, ownZone, sign, hours, minutes] = parts;
  const millisecond = fraction?.slice(0, 3).padEnd(3, '0');
  const full = `${day}T${minute ?? '00:00'}:${second ?? '00'}.${millisecond ?? '000'}Z`;
  const time = Date.parse(full);
  // The 30th of February is parsed, as the 2nd of March.
  if (Number.isNaN(time) || isoTime(time) !== full) return undefined;
  const length = millisecond !== undefined ? 1 : second !== undefined ? 1_000 : minute ? 60_000 : 86_400_000;
  const eastOfUtc =
    sign === undefined ? 0 : Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  const first = ownZone === undefined ? fromWall(time, zone) : time - eastOfUtc;
  // A day may have 23 or 25 hours.
  const end = minute === undefined ? fromWall(time + length, zone) : first + length;
  return first < 0 ? undefined : { first, last: end - 1 };
}

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

/** The journal's `Dec 25 10:53:00` has no year, so it is the latest such day. A host's zone may be a day ahead of UTC. */
function withYear(text: string, now: number): string {
  const [, name = '', day = '', rest] = /^([a-z]{3}) +(\d\d?)( .*|)$/i.exec(text) ?? [];
  const month = MONTHS.indexOf(name.toLowerCase()) + 1;
  if (month === 0) return text;
  const latest = isoTime(now + DAY_MS);
  const date = `${String(month).padStart(2, '0')}-${day.padStart(2, '0')}`;
  return `${Number(latest.slice(0, 4)) - (date > latest.slice(5, 10) ? 1 : 0)}-${date}${rest}`;
}

/**
 * The time that a person typed. A day, minute or second is meant whole, so `--until yesterday` includes that day. A duration counts
 * back from `now`, and a time of day is today's. A time that names no zone is in `zone`. That is UTC unless the user has
 * chosen one: the answer must not depend on where it is typed.
 */
export function spanOf(typed: string, now: number, zone = UTC): Span | undefined {
  const text = typed.trim();
  const back = /^now$/i.test(text) ? 0 : durationOf(text.replace(/^-| ago$/, ''));
  if (back !== undefined) return { first: Math.max(0, now - back), last: Math.max(0, now - back) };
  if (/^@\d{1,11}$/.test(text)) return calendarSpan(utcText(Number(text.slice(1)) * 1_000));
  const dayOf = (ms: number): string => isoTime(ms).slice(0, 10);
  const today = now + zone(now);
  return calendarSpan(
    withYear(text.replace(/^(mon|tue|wed|thu|fri|sat|sun) /i, ''), now)
      .replace(/(:\d\d(?:\.\d+)?) ?([+-]\d\d):?(\d\d)$/, '$1$2:$3')
      .replace(/^(?=\d\d?:)/, 'today ')
      .replace(/^today/i, dayOf(today))
      .replace(/^yesterday/i, dayOf(today - DAY_MS))
      .replace(/ (?=\d:)/, ' 0'),
    zone,
  );
}

/** Bare digits are a position in the log, never a time. */
export const isPosition = (text: string): boolean => /^\d{1,15}$/.test(text);

/** Undefined when the text names no moment. */
export const momentOf = (text: string, now: number): Moment | undefined =>
  isPosition(text) ? { position: Number(text) as Position } : spanOf(text, now);

/** `2026-03-01 12:00:07 UTC`, from milliseconds or from a time of the API. `spanOf` reads it back. */
export const utcText = (time: number | string): string =>
  `${(typeof time === 'number' ? isoTime(time) : time).slice(0, 19).replace('T', ' ')} UTC`;

/** `2026-03-01 12:00 to 12:01`, on the clocks of a zone. */
export function spanText(since: string, until: string, zone = UTC): string {
  const [from = '', to = ''] = [since, until]
    .map(Date.parse)
    .map((ms) => utcText(ms + zone(ms)).slice(0, 16));
  return `${from} to ${from.slice(0, 10) === to.slice(0, 10) ? to.slice(11) : to}`;
}

/** A moment in the one form that needs no reading: a position, or the first or last millisecond in RFC 3339. */
export const momentText = (moment: Moment, edge: keyof Span): string =>
  'position' in moment ? String(moment.position) : isoTime(moment[edge]);
