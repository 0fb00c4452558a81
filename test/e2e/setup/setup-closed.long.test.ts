import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';

t.setTimeout(600_000);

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

t.test(
  'a script that joined with the wrong license starts over with --restart and the right file',
  async (t) => {
    const { lab, entry, exit } = await bareHosts(t);
    const run = (name: 'entry' | 'exit', flags: string) =>
      lab.cli(name, `setup --no-unit --yes --name ${name} ${flags}`.split(' '), {
        env: { entry, exit }[name].env,
        check: false,
        timeout: 120_000,
      });
    await run('exit', '--customer acme');
    await run('entry', '--customer acme');
    t.match((await run('entry', '--join 10.91.21.1')).stderr, /license mismatch.*Start over with/s);
    const files = `--license-file ${exit.configDir}/license.json --trust-root ${exit.configDir}/trust-roots/root.pub`;
    t.match(await run('entry', `--restart --join 10.91.21.1 ${files}`), {
      code: 0,
      stdout: /one of 2 hosts/,
    });
  },
);
