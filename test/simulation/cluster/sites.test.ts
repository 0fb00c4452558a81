/** Connected sites, whose networks change while branches are cut off or down. */
import t from 'tap';
import { storedSchedule } from '../../cluster/stored.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { SITES_PLAN } from './plans.ts';
import { checkLife, checkSeeds } from './seeds.ts';

/** No branch, one, or both have mapped the same subnet. */
const planOf = (seed: number) => ({ ...SITES_PLAN, mapped: ['rome', 'paris'].slice(0, seed % 3) });

if (hasOtherSeeds) for (const seed of seeds('1')) await checkSeeds(t, planOf(seed), [seed]);
else await t.test('every route follows its site', (t) => checkLife(t, planOf(1), 1, storedSchedule('sites')));
