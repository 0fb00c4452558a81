/**
 * Records the start and the end of a run. Two small files hold the last moment alive, so that the next start can date a crash. One is in
 * memory. Only a power cut needs the one on the disk, where each write costs a flash card a commit of its journal.
 */

import { rmSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { isRunning, lastBoundary, lastSignOfLife, type RunLog } from '../../events/time/gaps.ts';
import { settingsAt } from '../../projections/history/host-settings.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';
import { type MarkPaths, readMark, writeMark } from './alive-mark.ts';

/** A crash is dated at most this much too early. */
const MARK_EVERY_MS = 10_000;
/** The same for a power cut: while the host carries traffic, and otherwise. */
const DISK_EVERY_MS = { busy: 60_000, idle: 900_000 };

export interface RunRecordDeps {
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'after'>;
  readonly log: RunLog & Pick<LogReader, 'origin' | 'pages'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** False while events wait in memory. A crash would lose them, so that time must count as unknown. */
  readonly isRecorded: () => boolean;
  /** A number that changes when the host carries traffic. */
  readonly traffic: () => number;
  readonly logger: { warn(fields: object, text: string): void };
}

export function createRunRecord(paths: MarkPaths, deps: RunRecordDeps) {
  const { clock, log, record, isRecorded, logger } = deps;
  const entity = log.origin;
  let cancel = (): void => {};
  const failing = new Set<string>();
  let onDisk = { at: Number.NEGATIVE_INFINITY, traffic: deps.traffic() };

  function lastAlive(): number {
    const marks = [paths.disk, paths.memory].flatMap((path) => (path && readMark(path)) || []);
    // A mark beyond the end of the log belongs to a newer copy of the database.
    const valid = marks.filter(({ ms, position }) => position <= log.head && ms <= clock.now());
    return Math.max(lastSignOfLife(log, log.head), ...valid.map(({ ms }) => ms));
  }

  function tryToWrite(path: string): boolean {
    try {
      writeMark(path, { ms: clock.now(), position: log.head });
      failing.delete(path);
    } catch (err) {
      if (!failing.has(path))
        logger.warn(
          { err },
          'could not write the liveness mark, so a crash would be recorded with too early a time',
        );
      failing.add(path);
    }
    return !failing.has(path);
  }

  function mark(): void {
    cancel = clock.after(MARK_EVERY_MS, mark);
    if (!isRecorded()) return;
    const isInMemory = paths.memory !== undefined && tryToWrite(paths.memory);
    const now = { at: clock.monotonic(), traffic: deps.traffic() };
    const period = now.traffic === onDisk.traffic ? DISK_EVERY_MS.idle : DISK_EVERY_MS.busy;
    const isDue = !isInMemory || now.at - onDisk.at > period - MARK_EVERY_MS / 2;
    if (isDue && tryToWrite(paths.disk)) onDisk = now;
  }

  return {
    /** @param settings the variables that are set. None of them holds a secret. */
    start(data: EventData['agent.started'], settings: Readonly<Record<string, string>> = {}): void {
      const crash: AnyNewEvent[] = isRunning(lastBoundary(log, log.head))
        ? [{ type: 'agent.crashed', entity, data: { last_alive_at: isoTime(lastAlive()) } }]
        : [];
      // The mark in memory outlives a crash of the agent.
      if (crash.length > 0 && paths.memory !== undefined && readMark(paths.disk) && !readMark(paths.memory))
        crash.push({ type: 'host.reset', entity, data: {} });
      const previous = settingsAt(log)?.data.settings ?? null;
      const configured: AnyNewEvent[] = isDeepStrictEqual(settings, previous ?? {})
        ? []
        : [{ type: 'agent.configured', entity, data: { settings, previous } }];
      // The start comes first: `positionAt` compares its time with that of the event before it.
      record([{ type: 'agent.started', entity, data }, ...crash, ...configured]);
      mark();
    },

    /** Never throws. */
    stop(reason: string): void {
      cancel();
      try {
        record([{ type: 'agent.stopped', entity, data: { reason: reason.slice(0, 2_000) } }]);
        if (paths.memory !== undefined) rmSync(paths.memory, { force: true });
      } catch (error) {
        logger.warn({ err: error }, 'could not record the stop');
      }
    },
  };
}
