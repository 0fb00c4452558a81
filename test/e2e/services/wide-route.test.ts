import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { jsonOf } from '../scenes/answers.ts';
import { serve } from '../scenes/watched-line.ts';
import { EXIT, internetThroughExit, SERVER } from './wide-route.ts';

t.test('a wide route leads to no link-local address, and takes IPv6 too', { timeout: 240_000 }, async (t) => {
  const { lab, run, add, gives, reaches } = await internetThroughExit(t, arcticCommand());
  const { stderr } = await add('0.0.0.0/0');
  t.notMatch(stderr, 'IPv6');
  for (const protocol of ['tcp', 'udp'] as const) await gives('10.91.3.1', protocol);
  t.same(await reaches(), []);
  t.match((await jsonOf(run, 'which', SERVER)).now, { route: null, others: [{ reason: 'excepted' }] });

  await lab.exec('client', ['ip', 'address', 'add', '169.254.7.9/32', 'dev', 'eth0']);
  const own = await serve(lab, 'client');
  t.equal(
    await own.ask('tcp', '169.254.7.9', 'entry'),
    '10.91.1.1',
    'the entry keeps its own link, also with reject',
  );

  t.ok(await gives('fd91:3::1', 'tcp', 'fd91:3::2'), 'IPv6 is carried');

  await add(`${SERVER}/32`);
  for (const protocol of ['tcp', 'udp'] as const)
    t.ok(await gives(EXIT, protocol, SERVER), `a route that names it, ${protocol}`);
});
