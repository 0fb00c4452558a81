/** The measurements behind the plots. */
import type { Samples } from './answers.ts';
import { TICK_MS } from './session.ts';

/** A plot of long steps is reloaded once a minute. */
const MAX_TICKS = 12;

export type Metric = Exclude<keyof Samples, 'times' | 'step_ms'>;

/** The ticks between two loads of a plot. */
export const ticksOf = (stepMs = TICK_MS): number => Math.max(1, Math.min(MAX_TICKS, stepMs / TICK_MS));

/** Two hosts sample at different instants: the values of one, at the times of the other. */
export function aligned(samples: Samples | undefined, metric: Metric, times: readonly number[]) {
  let index = 0;
  return times.map((time) => {
    const distance = (at: number) => Math.abs((samples?.times[at] ?? Number.POSITIVE_INFINITY) - time);
    while (distance(index + 1) < distance(index)) index += 1;
    return distance(index) <= (samples?.step_ms ?? TICK_MS) ? (samples?.[metric]?.[index] ?? null) : null;
  });
}
