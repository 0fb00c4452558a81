/**
 * Records the pauses of the agent and the steps of its wall clock. Between these events and the ends of a run, the log is evidence of
 * a live agent with a steady clock. A healthy agent records nothing.
 */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { Position } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { MIN_STEP_MS } from '../vocabulary/time/wall-time.ts';

/** The failover polls at the same times, so this watch adds no wake-up. */
const TICK_MS = 1_000;
/** As long as the shortest outage of an exit. Clients outlast a shorter pause with a retransmission. */
export const MIN_PAUSE_MS = 5_000;

export interface TimeWatchDeps {
  readonly clock: Clock;
  readonly log: Pick<LogReader, 'origin' | 'head' | 'recordedAt' | 'clockCorrection'>;
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** The agent was paused, or its clock has jumped ahead. A resumed memory snapshot shows as either. */
  readonly onResumed?: () => void;
  readonly logger: { warn(fields: object, text: string): void };
}

export function createTimeWatch({ clock, log, record, onResumed, logger }: TimeWatchDeps) {
  const entity = log.origin;
  const read = () => ({ wall: clock.now(), monotonic: clock.monotonic(), head: log.head });
  let last = read();

  /** Other parts of the agent may have appended events since the last tick, on either side of the step. */
  function lastBeforeStep(now: typeof last): number {
    const middle = (last.wall + now.wall) / 2;
    const isAfterStep = (position: Position): boolean =>
      Math.sign((log.recordedAt(position) ?? 0) - log.clockCorrection(position) - middle) ===
      Math.sign(now.wall - last.wall - (now.monotonic - last.monotonic));
    let position: number = now.head;
    while (position > last.head && isAfterStep(position as Position)) position -= 1;
    return position;
  }

  function tick(write: typeof record): void {
    const now = read();
    const elapsed = Math.round(now.monotonic - last.monotonic);
    const step_ms = Math.round(now.wall - last.wall - elapsed);
    const events: AnyNewEvent[] = [];
    if (elapsed >= MIN_PAUSE_MS) events.push({ type: 'agent.paused', entity, data: { pause_ms: elapsed } });
    if (Math.abs(step_ms) >= MIN_STEP_MS)
      events.push({ type: 'clock.stepped', entity, data: { step_ms, after: lastBeforeStep(now) } });
    last = now;
    if (elapsed >= MIN_PAUSE_MS || step_ms >= MIN_STEP_MS) onResumed?.();
    if (events.length > 0) write(events);
  }

  const ticks = recurring(clock, TICK_MS, () => tick(record));
  return {
    start(): void {
      last = read();
      ticks.start();
    },
    /** A frozen agent may get its stop signal before its next tick. `write` appends in the same tick. Never throws. */
    stop(write: typeof record): void {
      ticks.stop();
      try {
        tick(write);
      } catch (error) {
        logger.warn({ err: error }, 'could not record a pause or a step of the clock');
      }
    },
  };
}
