/**
 * Plays schedules on the simulated cluster, and shrinks those that break a rule.
 * CLUSTER_STEPS=2,5 keeps only these steps of a schedule.
 * A failed schedule leaves the agents' output and the record of its life in `.lab/simulated-SEED`.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { ADDRESS_STEPS } from '../../cluster/address-steps.ts';
import type { Plan } from '../../cluster/contract.ts';
import { JOIN_STEPS } from '../../cluster/join-steps.ts';
import { LAYOUT_STEPS } from '../../cluster/layout-steps.ts';
import { live } from '../../cluster/live.ts';
import { drawSchedule, plannedText, type Schedule } from '../../cluster/schedule.ts';
import { SITE_STEPS } from '../../cluster/site-steps.ts';
import { STEPS } from '../../cluster/steps.ts';
import { withSimulatedCluster } from './cluster.ts';

const SHOWN = 5;
const DRAWN_STEPS = 6;
const steps = { ...STEPS, ...JOIN_STEPS, ...SITE_STEPS, ...ADDRESS_STEPS, ...LAYOUT_STEPS };

/** A quiet day costs as much as a hundred other seeds. */
export const { 'leave the cluster alone': _, ...SHORT_STEPS } = steps;

export function simulate(plan: Plan, seed: number, schedule: Schedule) {
  return withSimulatedCluster(plan, seed, async (cluster, { output, directory }) => {
    let life: unknown;
    const onRecord = (given) => {
      life = given;
    };
    const all = await live(cluster, schedule, { steps, directory, onRecord, lastSeed: seed });
    const breaches = Object.fromEntries(Object.entries(all).filter(([, list]) => list.length > 0));
    return { rules: Object.keys(all), breaches, life, output };
  });
}

/** Leaves out steps, one at a time, for as long as the schedule still fails. */
export async function shrink(
  schedule: Schedule,
  fails: (one: Schedule) => Promise<boolean>,
): Promise<Schedule> {
  let least = schedule;
  for (const step of schedule.toReversed()) {
    const shorter = least.filter((one) => one !== step);
    if (await fails(shorter)) least = shorter;
  }
  return least;
}

export async function checkLife(t: Test, plan: Plan, seed: number, whole: Schedule): Promise<void> {
  const kept = process.env['CLUSTER_STEPS']?.split(',').map(Number);
  let schedule: Schedule = whole.filter((_, at) => kept?.includes(at + 1) ?? true);
  let result = await simulate(plan, seed, schedule);
  const [rule] = Object.keys(result.breaches);
  if (rule === undefined) return void t.ok(result.rules.length > 10, `seed ${seed} keeps all rules`);
  schedule = await shrink(schedule, async (shorter) => {
    const tried = await simulate(plan, seed, shorter);
    if (rule in tried.breaches) result = tried;
    return rule in tried.breaches;
  });
  const directory = join(import.meta.dirname, '../../../.lab', `simulated-${seed}`);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'agents.log'), result.output.join(''));
  writeFileSync(join(directory, 'life.json'), JSON.stringify({ schedule, life: result.life }));
  t.fail(`seed ${seed}: ${rule}`, {
    stack: '',
    at: null,
    repeat: `SEEDS=${seed} CLUSTER_STEPS=${schedule.map((one) => whole.indexOf(one) + 1)}`,
    schedule: schedule.map((one) => plannedText(one, whole.indexOf(one))),
    breaches: Object.fromEntries(
      Object.entries(result.breaches).map(([name, all]) => [name, all.slice(0, SHOWN)]),
    ),
  });
}

/** Ends at the first failure, because shrinking takes long. */
export async function checkSeeds(t: Test, plan: Plan, lives: readonly number[]): Promise<void> {
  for (const seed of lives)
    if (t.passing())
      await t.test(`seed ${seed}`, (t) =>
        checkLife(t, plan, seed, drawSchedule(seed, DRAWN_STEPS, plan, SHORT_STEPS)),
      );
}
