import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { TWO_WIRES } from '../scenes/uplinks.ts';
import { SUMMARY } from './usual-way.ts';

t.setTimeout(300_000);

t.test('setup asks a person which of two lines is metered, and a script nothing', async (t) => {
  const { lab, entry, exit } = await bareHosts(t, undefined, {
    uplinks: { entry: TWO_WIRES, exit: TWO_WIRES },
  });
  const declared = async (host: string, env: Record<string, string>) => {
    const [self] = JSON.parse((await lab.cli(host, ['peers', 'list', '--json'], { env })).stdout);
    return [self.uplinks, self.standby_uplinks];
  };
  const routes = (await lab.exec('entry', ['ip', '-4', 'route', 'show', 'default'])).stdout;
  const hops = [...routes.matchAll(/via \S+ dev \S+/g)].flatMap(([hop]) => ['nexthop', ...hop.split(' ')]);
  await lab.exec('entry', ['sh', '-c', 'ip -4 route flush exact 0/0; ip -6 route flush exact ::/0']);
  await lab.exec('entry', ['ip', 'route', 'add', 'default', ...hops]);

  const person = entry.setup('--first', '--customer', 'acme', '--name', 'paris');
  await person.sees(/2 uplinks: wan0, wan1\..*Is one of the uplinks metered\?.*wan1 is metered:/s);
  person.press('down', 'enter');
  t.match(await person.sees(SUMMARY), /Uplinks +wan0, wan1 \(standby\)/);
  person.press('enter');
  t.equal(await person.leaves(), 0, person.screen());
  t.match(person.raw(), 'arctic peers update paris --uplinks wan0 --standby-uplinks wan1');
  t.strictSame(await declared('entry', entry.env), [['wan0'], ['wan1']]);

  const script = async (...flags: string[]) => {
    await lab.cli('exit', ['setup', '--no-unit', '--yes', '--first', '--customer', 'acme', ...flags], {
      env: exit.env,
      timeout: 90_000,
    });
    return declared('exit', exit.env);
  };
  t.strictSame(await script(), [['wan0', 'wan1'], []]);
  t.strictSame(await script('--uplinks', 'wan1'), [['wan1'], []]);
  t.strictSame(await script(), [['wan1'], []], 'they stay');
});
