/** The faults that the simulated cluster has found. */
import t from 'tap';
import { shownAt } from '../../cluster/ask-present.ts';
import { WIZARD_PLAN } from '../../cluster/plan.ts';
import { storedNames, storedSchedule } from '../../cluster/stored.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';
import { checkLife, SHORT_STEPS } from './seeds.ts';

for (const name of storedNames('failed')) {
  const schedule = storedSchedule(name);
  if (schedule.every((step) => step.name in SHORT_STEPS))
    await t.test(name, (t) => checkLife(t, WIZARD_PLAN, 1, schedule));
}

await t.test('the only full member names a dead branch without the word of others', async (t) => {
  const shown = await withSimulatedCluster(star(3), 1, async (cluster) => {
    await cluster.sleep(5_000);
    await cluster.acts.stop('branch-1', 'kill');
    await cluster.sleep(45_000);
    return shownAt(cluster, 'hq');
  });
  t.strictSame(shown, ['peer-unreachable branch-1']);
});
