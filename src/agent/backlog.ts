import type { AnyNewEvent } from '../../events/envelope.ts';
import { LogError } from '../../events/log/errors.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { isoTime } from '../vocabulary/time/hlc.ts';

const RETRY_MS = 1_000;
/** Bounds the memory. Beyond it the oldest records are dropped, so the log still ends with the present state. */
const MOST_RECORDS = 1_000;

export interface BacklogDeps {
  readonly clock: Pick<Clock, 'after' | 'now'>;
  /** This host. */
  readonly entity: string;
  readonly append: (events: readonly AnyNewEvent[]) => void;
  readonly logger: { error(fields: object, text: string): void };
}

/** Records the events of the data plane and never throws. While the disk is full they wait in memory, in order. */
export function createBacklog({ clock, entity, append, logger }: BacklogDeps) {
  const waiting: (readonly AnyNewEvent[])[] = [];
  let cancelRetry: (() => void) | undefined;
  /** The first write that failed. */
  let since: string | undefined;

  function flush(): void {
    for (let events = waiting[0]; events !== undefined; events = waiting[0]) {
      try {
        append(since === undefined ? events : [{ type: 'log.stalled', entity, data: { since } }, ...events]);
        since = undefined;
      } catch (error) {
        if (error instanceof LogError) {
          if (cancelRetry === undefined)
            logger.error(
              { reason: error.message },
              'cannot record events; they wait until the log is writable',
            );
          since ??= isoTime(clock.now());
          cancelRetry = clock.after(RETRY_MS, flush);
          return;
        }
        logger.error(
          { err: error, types: events.map(({ type }) => type).join(' ') },
          'could not record events',
        );
      }
      waiting.shift();
    }
    cancelRetry = undefined;
  }

  return {
    record(events: readonly AnyNewEvent[]): void {
      if (events.length === 0) return;
      waiting.push(events);
      if (waiting.length > MOST_RECORDS) waiting.shift();
      if (waiting.length === 1) flush();
    },
    isEmpty: (): boolean => waiting.length === 0,
    stop: (): void => cancelRetry?.(),
  };
}
