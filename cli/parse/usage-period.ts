/** The period of `usage`: a month or a range, in the time zone of a provider's bill. */
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { calendarSpan, type Offset, type Span, spanOf } from '../../src/vocabulary/time/moment.ts';
import { zoneNamed } from '../../src/vocabulary/time/zone.ts';
import { usageFailure } from '../failure.ts';
import type { Range } from './filters.ts';
import type { Input } from './input.ts';

export interface Zone {
  readonly name: string;
  readonly offset: Offset;
}

/** @throws Failure (usage) */
export function readZone(name = 'UTC'): Zone {
  if (zoneNamed(name) === undefined)
    throw usageFailure(`--zone must be a time zone such as Europe/Berlin or UTC, not '${name}'.`);
  const format = new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
  return {
    name,
    offset(time) {
      const [, sign = '+', hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(time)) ?? [];
      return Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
    },
  };
}

function monthSpan(text: string, now: number, offset: Offset): Span | undefined {
  const today = new Date(now + offset(now));
  const back = ['this', 'last'].indexOf(text.toLowerCase());
  const month =
    back < 0 ? text : isoTime(Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - back)).slice(0, 7);
  const [first, last] = [['01'], ['31', '30', '29', '28']].map((days) =>
    days.map((day) => calendarSpan(`${month}-${day}`, offset)).find(Boolean),
  );
  return first && last && { first: first.first, last: last.last };
}

/** An open end is left to the agent. @throws Failure (usage) */
export function readPeriod(input: Input, now: number, { offset }: Zone): Range {
  const read = (flag: string, parse: typeof monthSpan, shape: string): Span | undefined => {
    const text = input.text(flag);
    const span = text === undefined ? undefined : parse(text, now, offset);
    if (text !== undefined && span === undefined)
      throw usageFailure(`--${flag} must be ${shape}, not '${text}'.`);
    return span;
  };
  const month = read('month', monthSpan, 'this, last or a month such as 2026-03');
  const [since, until] = ['since', 'until'].map((flag) =>
    read(flag, spanOf, 'a time such as 7d, yesterday, 08:31 or 2026-03-01'),
  );
  if (month && (since || until)) throw usageFailure('give either --month, or --since and --until.');
  const [first, last] = [(month ?? since)?.first, (month ?? until)?.last];
  if (first !== undefined && first > now) throw usageFailure('the period begins in the future.');
  if (first !== undefined && last !== undefined && first > last)
    throw usageFailure('--since is later than --until.');
  return {
    since: first === undefined ? undefined : isoTime(first),
    until: last === undefined || last >= now ? undefined : isoTime(last),
  };
}
