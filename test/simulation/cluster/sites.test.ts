/** Connected sites, whose networks change while branches are cut off or down. */
import t from 'tap';
import { storedSchedule } from '../../cluster/stored.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { SITES_PLAN } from './plans.ts';
import { checkLife, checkSeeds } from './seeds.ts';

if (hasOtherSeeds) await checkSeeds(t, SITES_PLAN, seeds('1'));
else
  await t.test('every route follows its site', (t) => checkLife(t, SITES_PLAN, 1, storedSchedule('sites')));
