/**
 * Minutes and hours in the file. The newest hour has only its minutes, which are summed when another hour begins: to rewrite
 * the hour each minute would double the writes. A clock that was set back adds to the rows of the repeated time.
 */
import { inSlices, pauseIfDue, type Work } from '../scheduling/slices.ts';
import { isDamage, type MeasurementFile, MOST_CLIENTS, ROW_TABLES, type Table } from './file.ts';
import {
  addInterval,
  emptyInterval,
  floorTo,
  HOUR_MS,
  type Interval,
  keepLargestClients,
  MINUTE_MS,
} from './interval.ts';
import { clientsSince, HOURS_WITH_MINUTES, MOST_HOURS } from './retention.ts';

/** A checkpoint copies so much in a few milliseconds. */
const MOST_WAL_BYTES = 512 * 1_024;
const END_OF_TIME = Number.MAX_SAFE_INTEGER;

export function hasMinutes(file: MeasurementFile, hour: number): boolean {
  const index = file.hours().lastIndexOf(hour);
  return index === -1 || index >= file.hours().length - HOURS_WITH_MINUTES;
}

/** Between two writes. */
export const rest = (file: MeasurementFile): Promise<void> | undefined =>
  file.walBytes() > MOST_WAL_BYTES ? file.checkpoint() : pauseIfDue();

function* summing(file: MeasurementFile, hour: number): Work<Interval> {
  const sum = emptyInterval();
  for (const start of file.starts('minutes', hour, hour + HOUR_MS)) {
    addInterval(sum, file.read('minutes', start, { clients: true }) ?? emptyInterval());
    if ((sum.clients?.size ?? 0) > 8 * MOST_CLIENTS.hours) keepLargestClients(sum, 4 * MOST_CLIENTS.hours);
    yield;
  }
  return sum;
}

/** Makes the file ready for the minutes of an hour. */
export async function beginHour(file: MeasurementFile, hour: number): Promise<void> {
  if (file.hours().includes(hour)) return;
  const last = file.hours().at(-1);
  const sum = last === undefined ? undefined : await inSlices(summing(file, last));
  file.transaction(() => {
    if (last !== undefined && sum?.ms) file.add('hours', last, sum);
    for (const old of file.hours().slice(0, 1 - MOST_HOURS)) file.remove('hours', old, old + HOUR_MS);
    file.begin(hour, MOST_HOURS);
  });
}

/** Its hour must have been begun. */
export function addMinute(file: MeasurementFile, start: number, minute: Interval): void {
  const hour = floorTo(HOUR_MS, start);
  file.transaction(() => {
    if (hasMinutes(file, hour)) file.add('minutes', start, minute);
    if (hour !== file.hours().at(-1)) file.add('hours', hour, minute);
  });
}

async function sweep(file: MeasurementFile, table: Table, kept: readonly number[]): Promise<void> {
  // Only the times between the kept hours are searched.
  let since = 0;
  for (const until of [...kept.toSorted((a, b) => a - b), END_OF_TIME]) {
    while (since < until) {
      const [start] = file.starts(table, since, until, 1);
      if (start === undefined) break;
      since = Math.min(until, Math.max(since, start) + HOUR_MS);
      file.remove(table, start, since);
      await rest(file);
    }
    since = until + HOUR_MS;
  }
}

/** Deletes expired minutes and clients. The checkpoint removes their last copies from the file and the WAL. */
export async function expire(file: MeasurementFile, now: number, clientDays: number): Promise<void> {
  const withMinutes = file.hours().slice(-HOURS_WITH_MINUTES);
  const first = clientsSince(now, clientDays);
  const withClients = (hours: readonly number[]) =>
    clientDays === 0 ? [] : hours.slice(-(clientDays * 24 + 1)).filter((hour) => hour >= first);
  await sweep(file, 'client_minutes', withClients(withMinutes));
  await sweep(file, 'client_hours', withClients(file.hours()));
  await sweep(file, 'minutes', withMinutes);
  if (file.walBytes() > 0) await file.checkpoint();
}

/** Copies the readable rows of a damaged file into an empty one. */
export async function salvage(damaged: MeasurementFile, file: MeasurementFile): Promise<void> {
  file.transaction(() => damaged.keys().forEach(file.addKey));
  for (const hour of damaged.hours()) {
    file.transaction(() => {
      file.begin(hour, MOST_HOURS);
      for (const table of ROW_TABLES) {
        const step = table.endsWith('minutes') && hasMinutes(damaged, hour) ? MINUTE_MS : HOUR_MS;
        for (let start = hour; start < hour + HOUR_MS; start += step) {
          try {
            const row = damaged.rowOf(table, start);
            if (row !== undefined) file.putRow(table, start, row);
          } catch (error) {
            if (!isDamage(error)) throw error;
          }
        }
      }
    });
    await rest(file);
  }
}
