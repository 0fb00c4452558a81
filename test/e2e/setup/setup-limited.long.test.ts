import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { joinAndRoute, placeAndTest, setUpFirst } from './usual-way.ts';

t.setTimeout(600_000);

t.test('six answers make a limited member with a service', async (t) => {
  const { lab, entry, exit } = await bareHosts(t);
  const oneLine = (text: string) => text.replace(/\s+/g, ' ');
  const { person: first, token } = await setUpFirst(exit);
  t.match(oneLine(first.screen()), /will be a limited member that reaches .*10\.91\.3\.0\/24/);
  const second = await joinAndRoute(entry, token, '10.91.3.0/24');
  const screen = oneLine(await placeAndTest(second, 'gateway'));
  t.match(screen, /Ready: service entry-exit carries 10\.91\.3\.0\/24/);
  t.equal(first.answers() + second.answers(), 6);
  await second.sees(/Waiting for the first client/);
  t.match(oneLine(second.screen()), '(on a full member): arctic services reverse entry-exit');
  second.press('enter');
  t.equal(await second.leaves(), 0, second.screen());

  const run = (name: 'entry' | 'exit', line: string) =>
    lab.cli(name, line.split(' '), { env: { entry, exit }[name].env, check: false, timeout: 60_000 });
  t.match(await run('exit', 'services reverse entry-exit'), { code: 0, stdout: /10\.91\.1\.0\/24/ });
  t.match((await run('exit', 'peers get entry')).stdout, /limited, reaches/);
  t.match((await run('exit', 'doctor')).stdout, /only\s+full\s+member/);
  t.match(await run('entry', 'status'), { code: 0 });
  t.match(
    await run('entry', `setup --no-unit --yes --join ${token}`),
    { code: 0 },
    'a second run does no harm',
  );
});
