/** Records the start and the end of a run. A small file holds the last moment alive, so that the next start can date a crash. */

import { closeSync, constants, openSync, readFileSync, writeSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { EventData } from '../../events/catalogue.ts';
import type { Clock } from '../../events/clock.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { isRunning, lastBoundary, lastSignOfLife, type RunLog } from '../../events/time/gaps.ts';
import { isoTime } from '../../events/time/hlc.ts';
import { settingsAt } from '../../projections/history/host-settings.ts';

/** A crash is dated at most this much too early. The file is never synced, so the kernel batches its writes. */
const MARK_EVERY_MS = 10_000;
/** Both numbers have this width, so the file is overwritten in place and needs no new block on a full disk. */
const DIGITS = 16;

export interface RunRecordDeps {
  readonly clock: Pick<Clock, 'now' | 'after'>;
  readonly log: RunLog & Pick<LogReader, 'origin' | 'pages'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** False while events wait in memory. A crash would lose them, so that time must count as unknown. */
  readonly isRecorded: () => boolean;
  readonly logger: { warn(fields: object, text: string): void };
}

export function createRunRecord(path: string, { clock, log, record, isRecorded, logger }: RunRecordDeps) {
  const entity = log.origin;
  let cancel = (): void => {};
  let hasFailed = false;

  function lastAlive(): number {
    const recorded = lastSignOfLife(log, log.head);
    try {
      const [, ms, position] = /^(\d+) (\d+)\n$/.exec(readFileSync(path, 'utf8')) ?? [];
      // A mark beyond the end of the log belongs to a newer copy of the database.
      const isValid = Number(position) <= log.head && Number(ms) <= clock.now();
      return isValid ? Math.max(recorded, Number(ms)) : recorded;
    } catch {
      return recorded;
    }
  }

  function mark(): void {
    cancel = clock.after(MARK_EVERY_MS, mark);
    if (!isRecorded()) return;
    const numbers = [Math.floor(clock.now()), log.head].map((one) => String(one).padStart(DIGITS, '0'));
    try {
      const file = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW, 0o600);
      try {
        writeSync(file, `${numbers.join(' ')}\n`);
      } finally {
        closeSync(file);
      }
      hasFailed = false;
    } catch (error) {
      if (!hasFailed)
        logger.warn(
          { err: error },
          'could not write the liveness mark, so a crash would be recorded with too early a time',
        );
      hasFailed = true;
    }
  }

  return {
    /** @param settings the variables that are set. None of them holds a secret. */
    start(data: EventData['agent.started'], settings: Readonly<Record<string, string>> = {}): void {
      const crash: AnyNewEvent[] = isRunning(lastBoundary(log, log.head))
        ? [{ type: 'agent.crashed', entity, data: { last_alive_at: isoTime(lastAlive()) } }]
        : [];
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
      } catch (error) {
        logger.warn({ err: error }, 'could not record the stop');
      }
    },
  };
}
