/** `arctic setup` between v1.5.0 and this version, with an invitation of each. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { operate, SUMMARY } from '../setup/usual-way.ts';

t.setTimeout(1_200_000);

const released = await releaseCommand('1.5.0');

async function invitedBy(t: Test, program: readonly string[]) {
  const { lab, entry, exit } = await bareHosts(t);
  const run = (name: 'entry' | 'exit', arctic: readonly string[], line: string) =>
    lab.exec(name, [...arctic, ...line.split(' ')], {
      env: { entry, exit }[name].env,
      check: false,
      timeout: 120_000,
    });
  await run('exit', program, 'setup --no-unit --yes --customer acme --name exit --closed --tls-self-signed');
  const { token } = JSON.parse((await run('exit', program, 'peers invite --json')).stdout);
  const [license, root] = [
    join(exit.configDir, 'license.json'),
    join(exit.configDir, 'trust-roots', 'root.pub'),
  ];
  return { entry, run, token, license, root };
}

t.test('the release takes our invitation, with the files', async (t) => {
  const { run, token, license, root } = await invitedBy(t, arcticCommand());
  const flags = `--join ${token} --license-file ${license} --trust-root ${root} --dest-cidr 10.91.3.0/24`;
  const { code, stderr } = await run('entry', released, `setup --no-unit --yes --name entry ${flags}`);
  t.equal(code, 0, stderr);
});

t.test("the release's invitation leads to a request for the files", async (t) => {
  const { entry, run, token, license, root } = await invitedBy(t, released);
  t.match(await run('entry', arcticCommand(), `setup --no-unit --yes --restart --join ${token}`), {
    code: 2,
    stderr: /older than v1\.6\.0.*--license-file/s,
  });
  const person = operate(entry.setup('--restart', '--join', token, '--name', 'entry', '--placement', 'self'));
  await person.choose(/older than v1\.6\.0[\s\S]*\? License\n/, /^a license file/);
  await person.answer(/\? License file/, license);
  await person.answer(/\? Public key of the license's issuer/, root);
  await person.choose(SUMMARY, /^Go ahead/);
  await person.choose(/\? Network behind exit\n/, /^10\.91\.3\.0\/24/);
  t.equal(await person.leaves(), 0, 'no line test is offered to an exit that lacks it');
  t.match(person.screen(), /^Ready: service entry-exit/m);
});
