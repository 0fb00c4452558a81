/** The faults that the simulated cluster has found. */
import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { storedNames, storedSchedule } from '../../cluster/stored.ts';
import { SITES_PLAN } from './plans.ts';
import { checkLife, SHORT_STEPS } from './seeds.ts';

for (const name of storedNames('failed')) {
  const schedule = storedSchedule(name);
  if (schedule.every((step) => step.name in SHORT_STEPS))
    await t.test(name, (t) => checkLife(t, WIZARD_PLAN, 1, schedule));
}
for (const name of storedNames('sites-failed'))
  await t.test(name, (t) => checkLife(t, SITES_PLAN, 1, storedSchedule(name)));
