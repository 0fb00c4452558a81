/** Collects readings into minutes, and saves them. While the file cannot take them, the minutes wait in memory. Nothing here throws. */
import { rmSync } from 'node:fs';
import type { LineLogger } from '../engines/contract.ts';
import type { Work } from '../scheduling/slices.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { addMinute, beginHour, expire, hasMinutes, rest, salvage } from './archive.ts';
import type { Period, StorageFault } from './contract.ts';
import {
  isDamage,
  type MeasurementFile,
  MOST_CLIENTS,
  openFile,
  removeFile,
  type Selection,
} from './file.ts';
import {
  addInterval,
  ceilTo,
  type Dated,
  emptyInterval,
  entryOf,
  floorTo,
  HOUR_MS,
  hasPayload,
  type Interval,
  keepLargestClients,
  MINUTE_MS,
} from './interval.ts';
import { clientsSince, doubtingClock, EARLIEST } from './retention.ts';

/** Left to the log, and more than the 64 MiB under which `host-disk-low` warns. */
const RESERVE_BYTES = 100 * 2 ** 20;
/** A failing disk damages each new file, and a copy writes the whole history. */
const REPLACE_AFTER_MS = HOUR_MS;
/** Minutes without payload are saved together when their hour ends, because the hour's expiry syncs the file anyway. */
const IDLE_MINUTES = 60;
/** The idle minutes of one transaction. It divides an hour, and keeps the event loop's pause short on a hub with many peers. */
const IDLE_BATCH_MS = 15 * MINUTE_MS;
/** Three hours. With 50 busy services they take about 10 MB. */
const MOST_UNSAVED = 180;
/** A client must outlast the readings of the unfinished minute to be among its largest. */
const MOST_CANDIDATES = 10 * MOST_CLIENTS.minutes;

export interface StoreOptions {
  readonly path: string;
  readonly peerId: string;
  /** 0 keeps no clients. */
  readonly clientDays: number;
}

export interface StoreDeps {
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly logger: Pick<LineLogger, 'warn'>;
  /** On the file system of the file; undefined if unknown. */
  readonly freeBytes: () => number | undefined;
  /** Writes more into the file, about once a minute. `all`: nothing may stay in memory. `isIdle`: the store has written nothing. */
  readonly onSave?: (file: MeasurementFile, all: boolean, isIdle: boolean) => Promise<void>;
}

export interface Scan extends Selection {
  /** Whether the minutes of an hour are wanted in place of its sum. */
  readonly splits?: (hour: number) => boolean;
}

export type Store = ReturnType<typeof createStore>;

export function createStore(
  { path, peerId, clientDays }: StoreOptions,
  { clock, logger, freeBytes, onSave }: StoreDeps,
) {
  const unsaved = new Map<number, Interval>();
  const believedNow = doubtingClock(clock);
  let file: MeasurementFile | undefined;
  let fault: StorageFault | undefined;
  let isDamaged = false;
  let replacedAt = Number.NEGATIVE_INFINITY;
  let unfinished: number | undefined;
  /** The time by which a late timer ran into the next minute. It waits for a reading there, because alone it would read as idle. */
  let overrun: (Interval & { readonly start: number }) | undefined;
  /** The hour and the newest hour of the file at the last expiry. */
  let expiredAt = '';
  /** The exact start of the first reading, if this agent found no earlier ones. */
  let firstOfAll: number | undefined;
  let saving = Promise.resolve();

  function open(): MeasurementFile | undefined {
    let found = openFile(path, peerId);
    if (found === 'unusable') {
      logger.warn(
        { path },
        'replacing the file of measurements, which is damaged or belongs to another peer',
      );
      removeFile(path);
      found = openFile(path, peerId);
    }
    [expiredAt, isDamaged] = ['', false];
    if (typeof found === 'object') [file, fault] = [found, undefined];
    else fault = { path, cause: found === 'newer' ? 'newer_format' : 'failed' };
    return file;
  }

  const hasRoom = (bytes: number): boolean =>
    (freeBytes() ?? Number.POSITIVE_INFINITY) >= RESERVE_BYTES + bytes;

  /** The old file stays readable until it is closed, and no copy of its addresses is left behind. */
  async function replace(old: MeasurementFile, reason: 'damaged' | 'deleted'): Promise<void> {
    logger.warn({ path }, `replacing the file of measurements, which was ${reason}`);
    [file, replacedAt] = [undefined, clock.monotonic()];
    try {
      if (reason === 'damaged') removeFile(path);
      else rmSync(`${path}-wal`, { force: true });
      const fresh = open();
      if (fresh !== undefined && reason === 'damaged' && hasRoom(old.bytes())) await salvage(old, fresh);
    } finally {
      old.close();
    }
  }

  function fail(error: unknown): void {
    const detail = error instanceof Error ? error.message : String(error);
    if (fault === undefined) logger.warn({ path, err: error }, 'could not store the measurements');
    fault = { path, cause: 'failed', detail };
    isDamaged ||= isDamage(error);
  }

  /** False if the finished minutes can wait. */
  async function saveMinutes(into: MeasurementFile, all: boolean): Promise<boolean> {
    const finished = [...unsaved].filter(([start]) => all || start !== unfinished);
    const canWait = ([start, minute]: [number, Interval]): boolean =>
      !hasPayload(minute) && floorTo(HOUR_MS, start) === floorTo(HOUR_MS, unfinished ?? start);
    if (finished.length < IDLE_MINUTES && finished.every(canWait) && !all && fault === undefined)
      return false;
    // A transaction writes each of its pages once.
    const unit = finished.some(([, minute]) => hasPayload(minute)) ? MINUTE_MS : IDLE_BATCH_MS;
    for (const [first, batch] of Map.groupBy(finished, ([start]) => floorTo(unit, start))) {
      await beginHour(into, floorTo(HOUR_MS, first));
      // In one tick, so that a scan sees each minute exactly once.
      into.transaction(() => {
        for (const [start, minute] of batch) if (unsaved.has(start)) addMinute(into, start, minute);
      });
      for (const [start] of batch) unsaved.delete(start);
      await rest(into);
    }
    fault = undefined;
    return true;
  }

  async function save(all: boolean): Promise<void> {
    if (file?.isLost()) await replace(file, 'deleted');
    else if (file && isDamaged && clock.monotonic() - replacedAt > REPLACE_AFTER_MS)
      await replace(file, 'damaged');
    const into = file ?? open();
    if (into === undefined) return;
    if (hasRoom(0))
      await saveMinutes(into, all)
        .then((hasSaved) => onSave?.(into, all, !hasSaved))
        .catch(fail);
    else fault = { path, cause: 'disk_low' };
    const now = believedNow();
    const state = `${floorTo(HOUR_MS, now)} ${into.hours().at(-1)}`;
    if (all || state !== expiredAt) await expire(into, now, clientDays);
    expiredAt = state;
  }

  function saveInTurn(all: boolean): Promise<void> {
    saving = saving.then(() => save(all)).catch(fail);
    return saving;
  }

  /** A part of the file that cannot be read is a gap. */
  function reading<Result>(read: (file: MeasurementFile) => Result): Result | undefined {
    try {
      return file && read(file);
    } catch (error) {
      isDamaged ||= isDamage(error);
      return undefined;
    }
  }

  const unitAt = (time: number): number =>
    file === undefined || hasMinutes(file, floorTo(HOUR_MS, time)) ? MINUTE_MS : HOUR_MS;
  const hoursIn = ({ since, until }: Period): number[] =>
    [...new Set([...(file?.hours() ?? []), ...[...unsaved.keys()].map((start) => floorTo(HOUR_MS, start))])]
      .filter((hour) => hour + HOUR_MS > since && hour < until)
      .sort((a, b) => a - b);

  function* scanHour(hour: number, period: Period, scan: Scan, visit: (interval: Dated) => void): Work {
    const [since, until] = [Math.max(hour, period.since), Math.min(hour + HOUR_MS, period.until)];
    const selection = { ...scan, clients: scan.clients && hour >= clientsSince(clock.now(), clientDays) };
    const waiting = (start: number): Interval | undefined => {
      const minute = unsaved.get(start);
      if (minute === undefined) return undefined;
      const copy = addInterval(
        emptyInterval(),
        selection.clients ? minute : { ...minute, clients: undefined },
      );
      for (const cells of [copy.cells, copy.clients])
        for (const [key, { subject }] of cells ?? [])
          if (scan.wanted?.(subject) === false) cells?.delete(key);
      return copy;
    };
    const takesSum = until - since === HOUR_MS && !(scan.splits?.(hour) && unitAt(hour) === MINUTE_MS);
    const sum = takesSum ? reading((from) => from.read('hours', hour, selection)) : undefined;
    if (sum !== undefined) {
      for (const start of unsaved.keys())
        if (start >= since && start < until) addInterval(sum, waiting(start) ?? emptyInterval());
      visit({ ...sum, start: since, end: until });
      yield;
      return;
    }
    for (let start = floorTo(MINUTE_MS, since); start < until; start += MINUTE_MS) {
      const [stored, newer] = [reading((from) => from.read('minutes', start, selection)), waiting(start)];
      const minute = stored && newer ? addInterval(stored, newer) : (stored ?? newer);
      if (minute !== undefined) visit({ ...minute, start, end: start + MINUTE_MS });
      yield;
    }
  }

  return {
    /** Opens the file in this tick. */
    start(): void {
      saving = save(false).catch(fail);
    },

    /** Resolves when the writes that are due have ended. */
    settled: (): Promise<void> => saving,

    /** Takes a reading that ended at `until`. */
    add(until: number, reading: Interval): void {
      const since = until - reading.ms;
      const minuteAt = (time: number) => entryOf(unsaved, floorTo(MINUTE_MS, time), emptyInterval);
      if (since >= EARLIEST && (reading.ms > 0 || reading.cells.size > 0)) {
        if (firstOfAll === undefined ? unsaved.size === 0 && file?.hours().length === 0 : since < firstOfAll)
          firstOfAll = since;
        const middle = since + reading.ms / 2;
        const minute = addInterval(minuteAt(middle), reading);
        if (overrun?.start === floorTo(MINUTE_MS, middle)) addInterval(minute, overrun);
        overrun = undefined;
        const late = until % MINUTE_MS;
        if (late > 0 && late < 1_000 && middle < until - late) {
          overrun = { ...emptyInterval(), start: until - late };
          for (const field of ['ms', 'lineMs'] as const) {
            if (reading[field] === 0) continue;
            minute[field] -= late;
            overrun[field] = late;
          }
        }
        if ((minute.clients?.size ?? 0) > 2 * MOST_CANDIDATES) keepLargestClients(minute, MOST_CANDIDATES);
      }
      if (unfinished === floorTo(MINUTE_MS, until)) return;
      unfinished = floorTo(MINUTE_MS, until);
      for (const [start, minute] of unsaved) {
        keepLargestClients(minute, MOST_CLIENTS.minutes);
        if (unsaved.size > MOST_UNSAVED) unsaved.delete(start);
      }
      void saveInTurn(false);
    },

    async stop(): Promise<void> {
      await saveInTurn(true);
      file?.close();
      file = undefined;
    },

    fault: (): StorageFault | undefined => (clock.now() < EARLIEST ? { path, cause: 'clock' } : fault),

    reading,

    /** The end of the last reading that no minute holds yet. It is no gap. */
    overrunMs: (): number => overrun?.ms ?? 0,

    /** The length of the shortest intervals that are kept of that time. */
    unitAt,

    widen: ({ since, until }: Period): Period => ({
      since: floorTo(unitAt(since), since),
      until: ceilTo(unitAt(until - 1), until),
    }),

    /** The start of the first measurement; infinite without one. */
    oldest(): number {
      const [hour = Number.POSITIVE_INFINITY] = hoursIn({ since: 0, until: Number.POSITIVE_INFINITY });
      const [saved = hour] = reading((from) => from.starts('minutes', hour, hour + HOUR_MS, 1)) ?? [];
      return (
        firstOfAll ??
        Math.min(file?.hours().includes(hour) ? saved : Number.POSITIVE_INFINITY, ...unsaved.keys())
      );
    },

    /** Visits the intervals of a widened period in order. */
    *scan(period: Period, scan: Scan, visit: (interval: Dated) => void): Work {
      for (const hour of hoursIn(period)) yield* scanHour(hour, period, scan, visit);
    },
  };
}
