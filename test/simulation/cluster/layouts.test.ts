/** Connected sites with a standby hub and a direct link, which come and go among partial partitions and all other faults. */
import t from 'tap';
import { storedSchedule } from '../../cluster/stored.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { LAYOUT_PLAN } from './plans.ts';
import { checkLife, checkSeeds } from './seeds.ts';

if (hasOtherSeeds) await checkSeeds(t, LAYOUT_PLAN, seeds('1'));
else
  await t.test('traffic takes the ways that are left', (t) =>
    checkLife(t, LAYOUT_PLAN, 1, storedSchedule('layouts')),
  );
