/** Draws the schedule of a seed, and plays it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import type { Cluster } from './cluster.ts';
import { SERVICES } from './plan.ts';
import { STEPS, type StepName } from './steps.ts';
import type { Effect, World } from './world.ts';

/** Times are seconds since the schedule began. */
export interface Planned {
  readonly number: number;
  readonly name: StepName;
  readonly target: string;
  readonly at: number;
  readonly seconds: number;
  /** For the step's own draws. */
  readonly seed: number;
}

export interface Span {
  readonly from: number;
  readonly until: number;
}

/** The course that a schedule took, in milliseconds of the clock. */
export interface Played {
  readonly began: number;
  readonly effects: readonly (Span & { readonly effect: Effect })[];
  /** By service: the times at which all its ends had `reject`. */
  readonly guarded: ReadonlyMap<string, readonly Span[]>;
  readonly complaints: readonly string[];
}

/** Shorter than an agent takes to notice, about as long, and long enough for every consequence. */
const LENGTHS_S = [3, 12, 25, 25, 40];
const MAX_GAP_S = 16;

/** `only` chooses steps by name. */
export function drawSchedule(seed: number, count: number, only = /./): readonly Planned[] {
  const random = seededRandom(seed);
  const pick = <T>(list: readonly T[]) => list[Math.floor(random.fraction() * list.length)] as T;
  const names = Object.entries(STEPS).flatMap(([name, { weight }]) =>
    Array<StepName>(only.test(name) ? weight : 0).fill(name as StepName),
  );
  const heldUntil = new Map<string, number>();
  const schedule: Planned[] = [];
  for (let at = 0; schedule.length < count; ) {
    const name = pick(names);
    const { targets, lasts, holds } = STEPS[name];
    const [target, seconds] = [pick(targets), lasts ? pick(LENGTHS_S) : 0];
    if ((heldUntil.get(holds(target)) ?? -1) >= at) {
      at += 1;
      continue;
    }
    heldUntil.set(holds(target), at + seconds);
    schedule.push({
      number: schedule.length + 1,
      name,
      target,
      at,
      seconds,
      seed: seed * 100 + schedule.length,
    });
    at += 1 + Math.floor(random.fraction() * MAX_GAP_S);
  }
  return schedule;
}

export const plannedText = ({ number, name, target, at, seconds }: Planned): string =>
  `${number}. at ${at} s: ${name}: ${target}${seconds > 0 ? `, for ${seconds} s` : ''}`;

export async function play(cluster: Cluster, schedule: readonly Planned[]): Promise<Played> {
  const began = Date.now();
  const effects: Played['effects'][number][] = [];
  const guarded = new Map(
    SERVICES.map(({ name, policy }) => [name, policy === 'reject' ? [{ from: 0, until: Infinity }] : []]),
  );
  const complaints: string[] = [];
  const queues = new Map<string, Promise<unknown>>();
  const world: Omit<World, 'lasts' | 'fraction' | 'since'> = {
    ...cluster,
    complain: (text) => complaints.push(text),
    cut: new Set(),
    inTurn(name, job) {
      const done = (queues.get(name) ?? Promise.resolve()).then(job);
      queues.set(name, done);
      return done;
    },
    async during(effect, job) {
      const from = Date.now();
      await job;
      effects.push({ effect, from, until: Date.now() });
    },
    guard(service, isGuarded) {
      const spans = guarded.get(service) ?? [];
      for (const span of spans) span.until = Math.min(span.until, Date.now());
      if (isGuarded) spans.push({ from: Date.now(), until: Infinity });
    },
  };
  async function perform({ name, target, seconds, seed }: Planned): Promise<void> {
    const random = seededRandom(seed);
    const begun = STEPS[name].effects(target).map((effect) => ({ effect, from: Date.now() }));
    const own: Pick<World, 'lasts' | 'fraction' | 'since'> = {
      lasts: () => sleep(seconds * 1_000),
      fraction: () => random.fraction(),
      since: (effect, from) => begun.push({ effect, from }),
    };
    await STEPS[name].run({ ...world, ...own }, target);
    effects.push(...begun.map((one) => ({ ...one, until: Date.now() })));
  }
  const running: Promise<void>[] = [];
  for (const [index, planned] of schedule.entries()) {
    const { holds, isAlone } = STEPS[planned.name];
    await sleep((planned.at - (schedule[index - 1]?.at ?? 0)) * 1_000);
    if (isAlone) await Promise.all(running);
    const done = world.inTurn(holds(planned.target), () => perform(planned));
    // The failure is thrown below.
    done.catch(() => undefined);
    running.push(done);
    if (isAlone) await done;
  }
  await Promise.all(running);
  return { began, effects, guarded, complaints };
}
