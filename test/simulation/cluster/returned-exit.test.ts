/** No cheaper test shows that waiting flows make the entry look for its exit. found.long.test.ts has the other stored schedules. */
import t from 'tap';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { storedSchedule } from '../../cluster/stored.ts';
import { checkLife } from './seeds.ts';

await t.test('a returned exit is found in time', (t) =>
  checkLife(t, WIZARD_PLAN, 1, storedSchedule('failed-returned-exit')),
);
