/** The notes that commands print about routes and services. The tests on real hosts assert the same facts as JSON. */
import t from 'tap';
import type { Plan } from '../../cluster/contract.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { withSimulatedCluster } from './cluster.ts';

const PLAN: Plan = {
  sites: ['hq', 'london'],
  lan: { hq: 1, london: 2 },
  lines: ['hq/wan0', 'london/wan0'],
  standby: [],
  behindNat: [],
  workloads: [],
};
const COMMANDS = [
  'routes add --service web --priority 1 --dest-cidr 10.91.2.0/24 --protocol tcp --ports 445,22',
  'services reverse web',
  'services reverse web',
  'routes update 1 --service web --protocol any --ports=',
  'routes add --service web --priority 1 --dest-cidr 0.0.0.0/0 --except 192.0.2.0/24',
  'which 192.0.2.1',
  'which 169.254.7.2',
  'routes add --service web --priority 1 --dest-cidr 10.0.0.0/8 --include-local',
];

t.test('the notes of routes and services', async (t) => {
  const screens = await withSimulatedCluster(PLAN, 1, async (cluster) => {
    async function run(line: string, showsData = true): Promise<string> {
      await cluster.sleep(30_000);
      const { code, stdout, stderr } = await cluster.arctic('hq', ...line.split(' '));
      t.equal(code, 0, line);
      return `$ arctic ${line}\n${showsData ? stdout : ''}${stderr.replaceAll(/^(?=.)/gm, '2> ')}`;
    }
    const texts = [await run('services create --name web --target-peer london --no-standby', false)];
    for (const line of COMMANDS) texts.push(await run(line));
    return texts.join('\n');
  });
  matchSnapshot(t, 'traffic/routes', screens);
});
