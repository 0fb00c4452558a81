/** Access rules beside 1.10.0, which ignores them. It may share the cluster, and must never be an entry or an exit unnoticed. */
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { agreement } from './mixed-cluster.ts';

const HOSTS = ['entry', 'exit', 'spare'];
const SERVER = '10.91.3.2';

t.test('a third member runs 1.10.0', { timeout: 900_000 }, async (t) => {
  const [released, current] = [await releaseCommand('1.10.0'), arcticCommand()];
  const env = { HEARTBEAT_SECONDS: '1' };
  const { lab, member, members } = await createCluster({
    env,
    agents: HOSTS,
    programOf: async ({ name }) => (name === 'spare' ? released : current),
  });
  t.teardown(() => lab.destroy());
  const attempt = (line: string, program: readonly string[] = current, host = 'exit', check = false) =>
    lab.exec(host, [...program, ...line.split(' ')], {
      env: { ...operatorEnvironment(lab.host(host)), ARCTIC_TOKEN: member(HOSTS.indexOf(host)).token },
      check,
      timeout: 120_000,
    });
  const json = async (line: string, program?: readonly string[], host?: string) =>
    JSON.parse((await attempt(`${line} --json`, program, host)).stdout);
  const oldAgents = async () =>
    (await json('status')).cluster.conditions.flatMap(({ code, subject }) =>
      code === 'peer-ignores-access-rules' ? subject : [],
    );
  async function restartEntry(program: readonly string[]): Promise<void> {
    await lab.agents.findLast(({ host }) => host.name === 'entry')?.stop();
    await lab.startAgent('entry', { env, program });
    await agreement(members);
  }

  await agreement(members);
  for (const line of [
    `sites create hq --gateways exit --networks ${SERVER_NETWORK.ipv4}`,
    `sites create paris --gateways entry --networks ${CLIENT_NETWORK.ipv4}`,
    'sites connect',
    'access deny --from paris --to hq --reason default',
    `access allow --from paris --to ${SERVER} --ports 443`,
  ])
    await attempt(line, current, 'exit', true);

  await t.test('it shares the cluster, and carries no traffic', async (t) => {
    t.ok(await agreement(members), 'with the same digest');
    t.strictSame(await oldAgents(), []);
    t.match(await attempt('services create --target-peer spare'), { code: 2, stderr: /spare runs v?1\.10/ });
    t.match(await attempt('access list', current, 'spare'), {
      code: 1,
      stderr: /does not support access rules/,
    });
    t.match(await json(`which ${SERVER} --peer entry`, released, 'spare'), {
      verdict: { traffic: 'refused' },
    });
    t.match(await json('sites connect --branches-reach hub --dry-run', released), { dry_run: true });
  });

  await t.test('an entry that was downgraded by force is named', async (t) => {
    await restartEntry(released);
    await eventually('the entry is named', async () => (await oldAgents()).join() === 'entry');
    t.match(await attempt('access deny --from all --to all'), { code: 2, stderr: /entry runs v?1\.10/ });
    await restartEntry(current);
    await eventually('the alarm ends', async () => (await oldAgents()).length === 0);
    t.match(await json('access list', current, 'entry'), [{ id: 1, reason: 'default' }, { id: 2 }]);
  });
});
