/** Each kind of interruption of a join, at the moment that the seed draws. */
import t from 'tap';
import { JOIN_STEPS } from '../../cluster/join-steps.ts';
import { drawSchedule } from '../../cluster/schedule.ts';
import { seeds } from '../../seeds.ts';
import { star } from './plans.ts';
import { checkLife } from './seeds.ts';

const plan = star(1);

for (const seed of seeds('2'))
  await t.test(`seed ${seed}`, (t) =>
    checkLife(
      t,
      plan,
      seed,
      Object.entries(JOIN_STEPS).flatMap(([name, step], at) =>
        drawSchedule(10 * seed + at, 1, plan, { [name]: step }),
      ),
    ),
  );
