import t from 'tap';
import { bareHosts } from './bare-hosts.ts';

t.test('an unattended setup closes the cluster, and cluster open undoes it', async (t) => {
  const { lab, exit } = await bareHosts(t);
  const run = (...argv: string[]) => lab.cli('exit', argv, { env: exit.env });
  const setup = await run(
    'setup',
    '--no-unit',
    '--yes',
    '--customer',
    'acme',
    '--parent-interface',
    'lan0',
    '--closed',
  );
  t.match(setup, { code: 0, stdout: /arctic peers invite/ });
  t.notMatch(setup.stdout + setup.stderr, /sec_/, 'no invitation reaches a build log');
  t.notMatch((await run('peers', 'invitations')).stderr, /without an invitation/);
  t.match(await run('cluster', 'open', '--yes'), { code: 0, stdout: /The cluster is open/ });
  t.match((await run('peers', 'invitations')).stderr, /without an invitation/);
});
