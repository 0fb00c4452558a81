/** A branch loses its active line under services with `--no-standby`. The model judges the life, and `status` must tell one story. */
import t from 'tap';
import type { Plan } from '../../cluster/contract.ts';
import { live } from '../../cluster/live.ts';
import * as manual from '../../cluster/manual.ts';
import { HUB, service, WIZARD_PLAN, workload } from '../../cluster/plan.ts';
import { withSimulatedCluster } from './cluster.ts';
import { arctic } from './operator.ts';

const PLAN: Plan = {
  ...WIZARD_PLAN,
  workloads: [
    ...WIZARD_PLAN.workloads,
    workload(WIZARD_PLAN, 14, 7007, service('spare', HUB, 'reject', 'shop', 'dr')),
  ],
};
/** At the entry with the standby, at a hub, and with a fallback exit that has an active path. */
const SERVICES = ['web', 'stock-on', 'spare'];

t.test('a dead active line is one incident, with the services that avoid the standby', async (t) => {
  const { breaches, stories } = await withSimulatedCluster(PLAN, 1, async (cluster, world) => {
    const stories: Promise<string>[] = [];
    async function ask(): Promise<string> {
      await cluster.sleep(manual.SILENCE);
      t.comment((await arctic(world.host(HUB), ['status', '--no-color'], 100)).stdout);
      return (await cluster.arctic(HUB, 'status', '--json')).stdout;
    }
    const acts: typeof cluster.acts = {
      ...cluster.acts,
      cut: (lines) => cluster.acts.cut(lines).finally(() => stories.push(ask())),
    };
    const schedule = SERVICES.flatMap((target, seed) => [
      { name: 'change the class', target, at: 60 * seed, seconds: 0, seed },
      { name: 'forbid the standby, and cut the active lines', target, at: 60 * seed + 1, seconds: 35, seed },
    ]);
    return {
      breaches: await live({ ...cluster, acts }, schedule, { moments: 1 }),
      stories: await Promise.all(stories),
    };
  });
  t.strictSame(Object.values(breaches).flat(), []);
  const incidentsIn = (json: string) =>
    JSON.parse(json).story.incidents.map(({ cause, severity, sites, services }) => [
      `${severity} ${cause} ${sites}`,
      ...services.map(({ name, traffic }) => `${name} ${traffic}`),
    ]);
  t.strictSame(stories.map(incidentsIn), [
    [['warning uplink-down shop', 'web refused']],
    [['warning uplink-down shop', 'stock refused', 'stock-on refused']],
    [['warning uplink-down shop', 'spare fallback']],
  ]);
});
