/** The lives that real hosts cannot afford. */
import t from 'tap';
import { seeds } from '../../seeds.ts';
import { star } from './plans.ts';
import { checkScreens } from './screens.ts';
import { checkLife, checkSeeds } from './seeds.ts';

/** Session keys are renewed every hour, and those that were not die after two. */
const QUIET_HOURS = process.env['ARCTIC_LONG'] === '1' ? 48 : 2.5;

await t.test(`a fault after ${QUIET_HOURS} quiet hours`, (t) =>
  checkLife(t, star(1), 1, [
    { name: 'leave the cluster alone', target: 'all', at: 0, seconds: QUIET_HOURS * 3_600, seed: 1 },
    { name: 'kill the agent', target: 'hq', at: 1, seconds: 60, seed: 2 },
  ]),
);
await t.test('30 sites', (t) => checkSeeds(t, star(29), seeds('1')));
await t.test('a dead branch and a dead head office among 30 sites', (t) =>
  checkScreens(t, star(29), 'branch-1'),
);
