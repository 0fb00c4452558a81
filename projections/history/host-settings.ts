/** The settings with which this host's agent ran, from `agent.configured`. */

import type { ArcticEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import { type EventMark, markOf } from './event-mark.ts';

type Log = Pick<LogReader, 'pages' | 'positionAt' | 'recordedAt'>;

export interface SettingChange {
  readonly name: string;
  /** Null: the default. */
  readonly before: string | null;
  readonly after: string | null;
  /** The last start between the two moments that changed it. */
  readonly event: EventMark;
}

/** The record in force at a position, by default the last one. */
export function settingsAt(
  log: Pick<Log, 'pages'>,
  until?: Position,
): ArcticEvent<'agent.configured'> | undefined {
  const filter = { types: ['agent.configured'], limit: 1, ...(until !== undefined && { until }) };
  const [[last] = []] = log.pages(filter, { reverse: true });
  return last?.type === 'agent.configured' ? last : undefined;
}

/** A local event has only the time at which it was recorded. No moment means now. */
export const positionOf = (log: Log, moment: Moment | undefined): Position | undefined =>
  moment && ('position' in moment ? moment.position : log.positionAt(moment.last));

/** Either moment may be the later one. The settings before the first record are unknown, so they make no difference. */
export function settingsBetween(
  log: Log,
  from: Moment | undefined,
  to: Moment | undefined,
): readonly SettingChange[] {
  const [first, second] = [from, to].map((moment) => settingsAt(log, positionOf(log, moment)));
  const [after = 0, until = 0] = [first, second].map((one) => one?.position ?? 0).sort((a, b) => a - b);
  const writers = new Map<string, EventMark>();
  let oldest: Readonly<Record<string, string>> | undefined;
  for (const page of log.pages({
    types: ['agent.configured'],
    after: after as Position,
    until: until as Position,
  }))
    for (const event of page) {
      if (event.type !== 'agent.configured') continue;
      const { settings, previous } = event.data;
      oldest ??= settings;
      const mark = { ...markOf(event), time: isoTime(log.recordedAt(event.position) ?? 0) };
      for (const name of Object.keys({ ...previous, ...settings }))
        if (previous !== null && previous[name] !== settings[name]) writers.set(name, mark);
    }
  const [was, is] = [first, second].map((one) => one?.data.settings ?? oldest);
  return [...writers]
    .map(([name, event]) => ({ name, before: was?.[name] ?? null, after: is?.[name] ?? null, event }))
    .filter(({ before, after }) => before !== after)
    .sort((a, b) => a.name.localeCompare(b.name));
}
