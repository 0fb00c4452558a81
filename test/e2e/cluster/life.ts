/**
 * Plays schedules on real hosts. A life leaves its record in `.lab/cluster-NAME`, and a failed one the hosts' logs too.
 *
 *   CLUSTER_SCHEDULES=a,b   plays other schedules of fixtures/schedules
 *   CLUSTER_ONLY=cut|kill   draws only the steps with these words
 *   CLUSTER_STEPS=2,5       keeps only these steps of a schedule
 */
import { cpSync, lstatSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { courseOf } from '../../cluster/course.ts';
import { live } from '../../cluster/live.ts';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import type { Life } from '../../cluster/record.ts';
import { drawSchedule, plannedText, type Schedule } from '../../cluster/schedule.ts';
import { storedSchedule } from '../../cluster/stored.ts';
import { createRealCluster } from './cluster.ts';
import { REAL_STEPS } from './steps.ts';

const SHOWN = 8;
const DRAWN_STEPS = 10;

type Named = readonly [name: string, schedule: Schedule];

const { CLUSTER_SCHEDULES, CLUSTER_ONLY = '.', CLUSTER_STEPS } = process.env;

export const stored = (names: readonly string[]): Named[] =>
  (CLUSTER_SCHEDULES?.split(',') ?? names).map((name) => [name, storedSchedule(name)]);

export function drawn(seed: number, plan = WIZARD_PLAN, all = REAL_STEPS): Named {
  const steps = Object.fromEntries(Object.entries(all).filter(([name]) => name.match(CLUSTER_ONLY)));
  return [String(seed), drawSchedule(seed, DRAWN_STEPS, plan, steps)];
}

function narrowed(all: readonly Named[]): Named[] {
  return all.map(([name, schedule]) => {
    const kept = schedule.filter((_, index) => CLUSTER_STEPS?.split(',').includes(String(index + 1)) ?? true);
    return [name, kept.map((one) => ({ ...one, at: one.at - (kept[0]?.at ?? 0) }))];
  });
}

export function testSchedules(t: Test, all: readonly Named[], plan = WIZARD_PLAN, steps = REAL_STEPS): void {
  for (const [name, schedule] of narrowed(all))
    t.test(`schedule ${name}`, { timeout: 1_200_000 }, async (t) => {
      const kept = join(ROOT, '.lab', `cluster-${name}`);
      rmSync(kept, { recursive: true, force: true });
      mkdirSync(kept, { recursive: true });
      writeFileSync(join(kept, 'schedule.json'), JSON.stringify(schedule));
      const cluster = await createRealCluster(t, arcticCommand(), plan);
      const { copies, lab } = cluster;
      let course: readonly string[] = [];
      function onRecord(life: Life): void {
        writeFileSync(join(kept, 'life.json'), JSON.stringify(life));
        course = courseOf(life);
      }
      const pace = { askMs: 700, doctorMs: 15_000, moments: 4 };
      const breaches = await live(cluster, schedule, {
        ...pace,
        steps,
        directory: lab.directory,
        copies,
        onRecord,
      });
      for (const [rule, all] of Object.entries(breaches))
        t.ok(all.length === 0, rule, { stack: '', at: null, count: all.length, first: all.slice(0, SHOWN) });
      if (t.passing()) return;
      cpSync(lab.directory, kept, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
      t.fail(`the logs are in ${kept}`, { stack: '', at: null, schedule: schedule.map(plannedText), course });
    });
}
