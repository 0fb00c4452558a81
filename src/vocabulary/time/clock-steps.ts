/**
 * Finds the parts of a log that a wrong wall clock has dated, and the correction for each. Pure.
 *
 * The agent measures each step of its wall clock against the monotonic clock (src/agent/time-watch.ts). A step alone does not
 * tell which side of it was right. A later step that undoes it does, and so does a start that lies before the previous event.
 */
import { MIN_STEP_MS } from './wall-time.ts';

export interface ClockStep {
  /** The last position that the clock dated before the step. */
  readonly after: number;
  /** Negative if the clock went back. */
  readonly ms: number;
  /** The first event of the agent's run, and the time from the event before it to the start. Absent if nothing precedes the run. */
  readonly start: { readonly position: number; readonly downMs?: number };
  /** The time from that start to the step. */
  readonly runMs: number;
  /** The next start of the agent, and the time from the event before it to that start. */
  readonly restart?: { readonly position: number; readonly downMs: number } | undefined;
}

/** `ms` is added to the times of the events after one position, up to another. Corrections may overlap, and then add up. */
export interface Correction {
  readonly after: number;
  readonly until: number;
  readonly ms: number;
}

/** The agent notices a step or a pause with its next tick, so only the events of this time can lie between the two. */
export const MAX_NOTICE_MS = 5_000;
/** The key in `meta` of a log that was built from a copy: its corrections, as far as the holder's times allow them. */
export const CORRECTIONS = 'clock_corrections';

/** A person who sets a clock back by hand misses the right time by up to this share of the error. */
const MAX_RESIDUE = 0.05;
/** A return is searched among this many earlier steps. */
const MAX_OPEN = 8;

const cancels = (error: number, step: number): boolean =>
  Math.abs(error + step) < Math.max(MIN_STEP_MS, MAX_RESIDUE * Math.abs(error));

/** The steps at the end of `open` that `step` undoes; none if it is no return. */
function undoneBy(open: readonly ClockStep[], step: ClockStep): readonly ClockStep[] {
  let error = 0;
  for (let at = open.length - 1; at >= Math.max(0, open.length - MAX_OPEN); at -= 1) {
    error += open[at]?.ms ?? 0;
    if (cancels(error, step.ms)) return open.slice(at);
  }
  return [];
}

/** The clock was behind if the run began before the previous event. It was ahead if the whole run lies in the future of the new time. */
function wasWrongFromStart({ ms, runMs, start: { downMs } }: ClockStep): boolean {
  if (ms > 0) return downMs !== undefined && downMs < 0 && downMs + ms >= 0;
  return runMs < -ms && (downMs === undefined || downMs + ms >= 0);
}

export function correctionsOf(steps: readonly ClockStep[]): readonly Correction[] {
  const corrections: Correction[] = [];
  const open: ClockStep[] = [];
  for (const [at, step] of steps.entries()) {
    const undone = undoneBy(open, step);
    open.length -= undone.length;
    // The first step is replaced with the rest of the sum, so that the corrected time continues exactly at the return.
    for (const [index, { after }] of undone.entries()) {
      const ms =
        index > 0 ? -(undone[index]?.ms ?? 0) : undone.slice(1).reduce((sum, one) => sum + one.ms, step.ms);
      corrections.push({ after, until: step.after, ms });
    }
    if (undone.length > 0) continue;
    const { restart, ms, after } = step;
    const isLastOfRun =
      restart !== undefined && (steps[at + 1]?.after ?? restart.position) >= restart.position;
    // A reboot has read the right time from the hardware clock.
    if (isLastOfRun && restart.downMs < 0 && restart.downMs + ms >= 0)
      corrections.push({ after, until: restart.position - 1, ms: -ms });
    else open.push(step);
  }
  const unreturned = new Set(open);
  for (const [at, step] of steps.entries()) {
    const isFirstOfRun = (steps[at - 1]?.after ?? 0) < step.start.position;
    if (unreturned.has(step) && isFirstOfRun && wasWrongFromStart(step))
      corrections.push({ after: step.start.position - 1, until: step.after, ms: step.ms });
  }
  return corrections;
}

/** The same corrections without overlaps, in the order of the log. */
export function flattened(corrections: readonly Correction[]): readonly Correction[] {
  const edges = corrections
    .flatMap(({ after, until, ms }) => [
      { position: after, ms },
      { position: until, ms: -ms },
    ])
    .sort((a, b) => a.position - b.position);
  let sum = 0;
  return edges.flatMap(({ position: after, ms }, at) => {
    const until = edges[at + 1]?.position ?? after;
    sum += ms;
    return sum !== 0 && after < until ? [{ after, until, ms: sum }] : [];
  });
}

/** The number of flattened corrections that begin before a position. */
export function countBefore(corrections: readonly Correction[], position: number): number {
  let [low, high] = [0, corrections.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((corrections[middle] as Correction).after < position) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function correctionAt(corrections: readonly Correction[], position: number): Correction | undefined {
  const last = corrections[countBefore(corrections, position) - 1];
  return last !== undefined && position <= last.until ? last : undefined;
}
