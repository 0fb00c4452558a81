/** Draws the schedule of a seed, and plays a schedule. */
import { seededRandom } from '../simulation/virtual-clock.ts';
import type { Acts, Cluster, Copy, Plan, Site } from './contract.ts';
import type { Effect, EffectName } from './effects.ts';
import { FOREVER } from './spans.ts';
import type { Step, Steps } from './steps.ts';
import type { Stage, World } from './world.ts';

/** Plain data, so that a schedule can be stored, cut and played again. Times are seconds since the schedule began. */
export interface Planned {
  readonly name: string;
  readonly target: string;
  readonly at: number;
  readonly seconds: number;
  /** For the step's own draws. */
  readonly seed: number;
}

export type Schedule = readonly Planned[];

const MAX_GAP_S = 24;

function drawing(seed: number): Pick<Stage, 'fraction' | 'pick'> {
  const { fraction } = seededRandom(seed);
  return { fraction, pick: (list) => list[Math.floor(fraction() * list.length)] as (typeof list)[number] };
}

export function drawSchedule<C extends Cluster>(
  seed: number,
  count: number,
  plan: Plan,
  steps: Steps<C>,
): Schedule {
  const { fraction, pick } = drawing(seed);
  const rows = Object.entries(steps).flatMap((row) =>
    Array<typeof row>(row[1].targets(plan).length > 0 ? row[1].weight : 0).fill(row),
  );
  const heldUntil = new Map<string, number>();
  const schedule: Planned[] = [];
  for (let at = 0; schedule.length < count; at += 1) {
    const [name, { targets, lengths = [0], holds, isAlone }] = pick(rows);
    const [target, seconds] = [pick(targets(plan)), pick(lengths)];
    if ((heldUntil.get(holds(target)) ?? -1) >= at) continue;
    if (!isAlone) heldUntil.set(holds(target), at + seconds);
    schedule.push({ name, target, at, seconds, seed: seed * 100 + schedule.length });
    at += Math.floor(fraction() * MAX_GAP_S);
  }
  return schedule;
}

export const plannedText = ({ name, target, at, seconds }: Planned, index: number): string =>
  `${index + 1}. at ${at} s: ${name}: ${target}${seconds > 0 ? `, for ${seconds} s` : ''}`;

/** Grows while the schedule plays. */
export interface Journal {
  readonly effects: Effect[];
  readonly complaints: string[];
  /** Called whenever an effect has begun or ended. */
  onEdge(): void;
}

function recording({ now }: Cluster, { effects, onEdge }: Journal) {
  const open = (name: EffectName) => effects.findLast((one) => one.name === name && one.ending === FOREVER);
  const add = (names: readonly EffectName[], from: number, ending: number) => {
    const added = names.map((name) => ({ name, from, began: FOREVER, ending, until: FOREVER }));
    effects.push(...added);
    return added;
  };
  function stamp(own: readonly Effect[], edge: 'began' | 'ending' | 'until'): void {
    for (const effect of own) effect[edge] = now();
    onEdge();
  }
  return {
    holds: (name) => open(name) !== undefined,
    async begin(names, act, since = now()) {
      const own = add(names, since, FOREVER);
      const result = await act();
      stamp(own, 'began');
      return result;
    },
    async end(names, act) {
      const own = names.flatMap((name) => open(name) ?? []);
      stamp(own, 'ending');
      await act();
      stamp(own, 'until');
    },
    async during(names, act) {
      const own = add(names, now(), now());
      await act();
      stamp(own, 'until');
    },
  } satisfies Partial<Stage>;
}

/** The copies from which the schedule's first restore of each site can draw. */
export async function firstCopies<C extends Cluster>(cluster: C, steps: Steps<C>, schedule: Schedule) {
  const copies: Record<Site, Copy[]> = {};
  for (const { name, target } of schedule)
    if (steps[name]?.needs?.includes('copy')) copies[target] ??= [await (cluster.acts as Acts).copy(target)];
  return copies;
}

export async function play<C extends Cluster>(
  cluster: C,
  steps: Steps<C>,
  schedule: Schedule,
  copies: Stage['copies'],
  journal: Journal,
): Promise<void> {
  const queues = new Map<string, Promise<unknown>>();
  const inTurn: Stage['inTurn'] = (name, job) => {
    const done = (queues.get(name) ?? Promise.resolve()).then(job);
    queues.set(name, done);
    return done;
  };
  const complain = (text: string) => void journal.complaints.push(text);
  const shared = { ...cluster, ...recording(cluster, journal), copies, inTurn, complain };
  const running: Promise<unknown>[] = [];
  for (const [index, { name, target, at, seconds, seed }] of schedule.entries()) {
    const step = steps[name] as Step<C>;
    const world = { ...shared, ...drawing(seed), lasts: () => cluster.sleep(seconds * 1_000) };
    await cluster.sleep((at - (schedule[index - 1]?.at ?? 0)) * 1_000);
    if (step.isAlone) await Promise.all(running);
    const done = inTurn(step.holds(target), () => step.run(world as unknown as World<C>, target));
    // The failure is thrown below.
    done.catch(() => undefined);
    running.push(done);
    if (step.isAlone) await done;
  }
  await Promise.all(running);
}
