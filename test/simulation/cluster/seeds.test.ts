import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { storedSchedule } from '../../cluster/stored.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { checkLife, checkSeeds } from './seeds.ts';

if (!hasOtherSeeds)
  await t.test('the schedule of the real cluster', (t) => checkLife(t, WIZARD_PLAN, 1, storedSchedule('ci')));
if (!hasOtherSeeds)
  await t.test('local networks within the routes', (t) =>
    checkLife(t, WIZARD_PLAN, 1, storedSchedule('every-step-5')),
  );
await checkSeeds(t, WIZARD_PLAN, seeds('1'));
