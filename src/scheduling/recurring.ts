/** A look at something from time to time. */
import type { Clock } from '../vocabulary/clock.ts';

export interface Recurring {
  /** The first look comes about one interval from now; a second call changes nothing. */
  start(): void;
  /** No look comes after this; may be started again. */
  stop(): void;
}

type Timers = Pick<Clock, 'monotonic' | 'after'>;

interface Beat {
  readonly runs: Set<() => void>;
  readonly cancel: () => void;
}

/** By clock and monotonic time. */
const beatsOf = new WeakMap<Timers, Map<number, Beat>>();

/** All runs of one time share a timer. So they share the host's wake-up, and the readings of `oncePerTick`. */
function onBeat(clock: Timers, time: number, run: () => void): () => void {
  const beats = beatsOf.get(clock) ?? new Map<number, Beat>();
  beatsOf.set(clock, beats);
  const beat: Beat = beats.get(time) ?? {
    runs: new Set(),
    cancel: clock.after(time - clock.monotonic(), () => {
      beats.delete(time);
      for (const one of beat.runs) one();
    }),
  };
  beats.set(time, beat);
  beat.runs.add(run);
  return () => {
    beat.runs.delete(run);
    if (beat.runs.size > 0 || beats.get(time) !== beat) return;
    beats.delete(time);
    beat.cancel();
  };
}

/**
 * Runs `look` at the multiples of `ms` milliseconds between `start()` and `stop()`. Looks are more than half of that time apart.
 * @param whenFree may put a look off, as during a write. Unlike a clock of its own, it keeps the other looks on the shared timer.
 */
export function recurring(
  clock: Timers,
  ms: number,
  look: () => void,
  whenFree = (run: () => void): void => run(),
): Recurring {
  let cancel: (() => void) | undefined;

  function wait(): void {
    const mine = onBeat(clock, (Math.round(clock.monotonic() / ms) + 1) * ms, () =>
      whenFree(() => {
        if (cancel === mine) look();
        // A look may have stopped them, or stopped and started them.
        if (cancel === mine) wait();
      }),
    );
    cancel = mine;
  }

  return {
    start() {
      if (cancel === undefined) wait();
    },
    stop() {
      cancel?.();
      cancel = undefined;
    },
  };
}
