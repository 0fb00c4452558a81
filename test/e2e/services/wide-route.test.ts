import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { jsonOf } from '../scenes/answers.ts';
import { serve } from '../scenes/watched-line.ts';
import { EXIT, internetThroughExit, SERVER } from './wide-route.ts';

const oneLine = (text: string) => text.replace(/\s+/g, ' ');

t.test(
  'a wide route leads to no link-local address, and says that IPv6 goes directly',
  { timeout: 240_000 },
  async (t) => {
    const { lab, run, add, gives, reaches } = await internetThroughExit(t, arcticCommand());
    const { stderr } = await add('0.0.0.0/0');
    t.match(stderr, 'IPv6');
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

    const file = join(lab.directory, 'cluster.yaml');
    writeFileSync(file, (await run('compose', 'export')).stdout.replace('priority: 100', 'priority: 90'));
    t.match(await run('compose', 'apply', file, '--yes', '--strict'), { code: 0, stderr: 'IPv6' });

    const [, command = ''] = /'arctic (routes add [^']+)'/.exec(oneLine(stderr)) ?? [];
    await run(...command.split(' '));
    t.ok(await gives('fd91:3::1', 'tcp', 'fd91:3::2'), "the note's command carries IPv6");
    t.notMatch(
      (await run('routes', 'update', '1', '--service', 'internet', '--except', '192.0.2.0/24')).stderr,
      'IPv6',
    );

    await add(`${SERVER}/32`);
    for (const protocol of ['tcp', 'udp'] as const)
      t.ok(await gives(EXIT, protocol, SERVER), `a route that names it, ${protocol}`);
  },
);
