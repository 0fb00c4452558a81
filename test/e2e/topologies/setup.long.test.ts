/** The wizard on hosts behind NAT. */
import t, { type Test } from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { createNat, type Line } from '../../../ops/lab/nat.ts';
import { hostOf } from '../scenes/bare-hosts.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { within } from './site.ts';

async function bareSites(t: Test, lines: { readonly entry: Line; readonly exit: Line }) {
  const lab = await createLab({ sites: true });
  t.teardown(() => lab.destroy());
  const nat = createNat(lab, ['entry', 'exit']);
  await nat.setLines(lines);
  const run = async (name: string, line: string) => {
    const { env } = hostOf(t, lab, name);
    return (await lab.cli(name, line.split(' '), { env, timeout: 180_000 })).stdout;
  };
  const setup = (name: string, flags: string) => run(name, `setup --no-unit --yes --name ${name} ${flags}`);
  const invite = async (name: string): Promise<string> =>
    JSON.parse(await run(name, 'peers invite --json')).token;
  return { nat, run, setup, invite, carried: await serveSourceEcho(lab) };
}

const ROUTE = '--dest-cidr 10.91.3.0/24 --prove 10.91.3.2:7000';
const LIMIT = { timeout: 400_000 };

t.test('two hosts behind 1:1 NAT', LIMIT, async (t) => {
  const { nat, run, setup, invite } = await bareSites(t, { entry: 'one-to-one', exit: 'one-to-one' });
  await setup('exit', `--customer acme --advertise-address ${nat.addressOf('exit')}`);
  const said = await setup('entry', `--join ${await invite('exit')} ${ROUTE}`);
  t.match(said, /^Proved:/m);
  t.notMatch(said, /Warning: peer/);
  await t.resolves(
    within('the joiner has its outside address', async () =>
      (await run('exit', 'peers list')).includes(`${nat.apiAddressOf('entry')}`),
    ),
  );
});

t.test('an entry that can only dial out', LIMIT, async (t) => {
  const { setup, invite } = await bareSites(t, { entry: 'cgnat', exit: 'public' });
  await setup('exit', '--customer acme');
  const said = await setup('entry', `--join ${await invite('exit')} ${ROUTE}`);
  t.match(said, /^Proved:/m);
  t.notMatch(said, /Warning: peer/);
});

t.test('an exit that can only dial out', LIMIT, async (t) => {
  const { setup, invite, carried } = await bareSites(t, { entry: 'public', exit: 'cgnat' });
  await setup('entry', '--customer acme');
  const joined = await setup('exit', `--join ${await invite('entry')} --no-service`);
  t.match(joined, /^Ready: exit is one of 2 hosts/m);
  const said = await setup('entry', `--target-peer exit ${ROUTE}`);
  t.match(said, /^Proved:/m);
  t.notMatch(joined + said, /Warning: peer/);
  await t.resolves(carried('udp'));
});
