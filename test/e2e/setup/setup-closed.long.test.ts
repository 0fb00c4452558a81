import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';

t.setTimeout(600_000);

t.test('an unattended setup prints no invitation', async (t) => {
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
});

t.test('a script that joined with the wrong license starts over with --restart', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  const run = (name: 'entry' | 'exit', flags: string) =>
    lab.cli(name, `setup --no-unit --yes --name ${name} ${flags}`.split(' '), {
      env: { entry, exit }[name].env,
      check: false,
      timeout: 120_000,
    });
  await run('exit', '--customer acme');
  await run('entry', '--customer acme');
  t.match(await run('entry', '--join 10.91.21.1'), { code: 2, stderr: /Give an invitation/ });
  const { token } = JSON.parse(
    (await lab.cli('exit', ['peers', 'invite', '--json'], { env: exit.env })).stdout,
  );
  t.match((await run('entry', `--join ${token}`)).stderr, /license mismatch.*add --restart/s);
  t.match(await run('entry', `--restart --no-service --join ${token}`), {
    code: 0,
    stdout: /one of 2 hosts/,
  });
});
