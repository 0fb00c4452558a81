/** The facts of one run: the course of its schedule, and the notes of the witnesses. */
import type { Site, Workload } from './plan.ts';
import type { Played } from './schedule.ts';
import { type Note, type Plane, timelineOf, type Witness } from './witness.ts';
import type { Effect } from './world.ts';

export interface Story extends Played {
  readonly ended: number;
  notes(workload: Workload): readonly Note[];
  timeline(workload: Workload, plane: Plane): ReturnType<typeof timelineOf>;
  /** A moment as the schedule counts it. */
  when(ms: number): string;
}

export function storyOf(played: Played, witness: Witness): Story {
  const notes = witness.read();
  const timelines = new Map<string, ReturnType<typeof timelineOf>>();
  return {
    ...played,
    ended: Date.now(),
    notes,
    timeline(workload, plane) {
      const key = `${workload.name} ${plane}`;
      const timeline = timelines.get(key) ?? timelineOf(notes(workload), plane, played.began);
      timelines.set(key, timeline);
      return timeline;
    },
    when: (ms) => `${((ms - played.began) / 1_000).toFixed(1)} s`,
  };
}

/** Whether an effect lasted at a moment. It counts from `before` its beginning until `after` its end. */
export const lasted = (
  { effects }: Played,
  effect: Effect,
  ms: number,
  before: number,
  after = before,
): boolean =>
  effects.some((one) => one.effect === effect && ms >= one.from - before && ms <= one.until + after);

/** Whether one of these hosts has lost its record of a moment. A period that lasted until then may be gone too. */
export const isLost = (played: Played, sites: readonly Site[], ms: number): boolean =>
  sites.some((site) => lasted(played, `lost ${site}`, ms, 12_000, 3_000));
