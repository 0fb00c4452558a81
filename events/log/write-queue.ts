import { calling, inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { Clock } from '../../src/vocabulary/clock.ts';
import type { WriteQueue } from './contract.ts';

/** `onError` takes the errors of callbacks that had to wait. */
export function createWriteQueue(onError: (error: unknown) => void) {
  const waiting: Record<'normal' | 'last', Work[]> = { normal: [], last: [] };
  /** All normal jobs that waited when the round began, and one of the last. So neither kind starves. */
  let round: Work[] = [];
  let current: Work | undefined;
  let jobs = 0;
  let isInJob = false;
  let isPumping = false;

  function step(): void {
    if (current === undefined && round.length === 0)
      round = [...waiting.normal.splice(0), ...waiting.last.splice(0, 1)];
    current ??= round.shift();
    isInJob = true;
    const isDone = current?.next().done;
    isInJob = false;
    if (!isDone) return;
    current = undefined;
    jobs -= 1;
  }

  function* pump(): Work {
    isPumping = true;
    for (step(); jobs > 0; step()) yield;
    isPumping = false;
  }

  const run: WriteQueue['run'] = (work, priority = 'normal') =>
    new Promise((resolve, reject) => {
      waiting[priority].push(settling(work, resolve, reject));
      jobs += 1;
      if (!isPumping) void inSlices(pump());
    });

  const writes: WriteQueue = {
    run,
    whenFree(callback) {
      if (jobs === 0) callback();
      else run(calling(callback)).catch(onError);
    },
    finishCurrent() {
      while (current !== undefined && !isInJob) step();
    },
    finishAll() {
      while (jobs > 0 && !isInJob) step();
    },
  };
  return { writes, isInJob: () => isInJob };
}

function* settling<T>(work: Work<T>, resolve: (result: T) => void, reject: (error: unknown) => void): Work {
  try {
    resolve(yield* work);
  } catch (error) {
    reject(error);
  }
}

/** A clock whose timers wait for the write under way. */
export const clockBetweenWrites = (clock: Clock, writes: Pick<WriteQueue, 'whenFree'>): Clock => ({
  now: () => clock.now(),
  monotonic: () => clock.monotonic(),
  after(ms, run) {
    let isWanted = true;
    const cancel = clock.after(ms, () => writes.whenFree(() => isWanted && run()));
    return () => {
      isWanted = false;
      cancel();
    };
  },
});
