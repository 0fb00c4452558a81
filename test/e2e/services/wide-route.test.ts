/** A site's internet through an exit. The link-local server has an ordinary address, in a namespace of the lab. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serve } from '../scenes/watched-line.ts';

const [SERVER, EXIT] = ['169.254.7.2', '169.254.7.1'];
const oneLine = (text: string) => text.replace(/\s+/g, ' ');

async function internetThroughExit(t: Test, entry: readonly string[]) {
  const cluster = await createCluster({
    programOf: async ({ name }) => (name === 'entry' ? entry : arcticCommand()),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  await lab.exec('server', ['ip', 'address', 'add', `${SERVER}/24`, 'dev', 'eth0']);
  await lab.exec('exit', ['ip', 'address', 'add', `${EXIT}/24`, 'dev', 'lan0']);
  // The server answers from the address that was asked.
  await lab.exec('server', ['ip', 'route', 'replace', '169.254.7.0/24', 'dev', 'eth0', 'src', SERVER]);
  // Only a carried packet can reach the server: the entry's own routing ends here.
  await lab.exec('entry', ['ip', 'route', 'add', '169.254.7.0/24', 'dev', 'lan0']);
  const run = operator(cluster, 0);
  await run('services', 'create', '--name', 'internet', '--target-peer', 'exit', '--on-failure', 'reject');
  const { ask, gives } = await serve(lab);
  const add = (dest: string) =>
    run('routes', 'add', '--service', 'internet', '--priority', '100', '--dest-cidr', dest);
  const reaches = async () => {
    await callerOf(member(0))('POST', '/v1/cluster/sync', {});
    const seen = await Promise.all([ask('tcp', SERVER), ask('udp', SERVER), ask('tcp', SERVER, 'entry')]);
    return seen.filter((one) => /^\d/.test(one));
  };
  return { lab, run, add, gives, reaches };
}

t.test(
  'a wide route leads to no link-local address, and says that IPv6 goes directly',
  { timeout: 240_000 },
  async (t) => {
    const { lab, run, add, gives, reaches } = await internetThroughExit(t, arcticCommand());
    const note = /service internet has a route to all of IPv4, but IPv6 goes directly and unencrypted/;
    const { stderr } = await add('0.0.0.0/0');
    t.match(oneLine(stderr), note);
    for (const protocol of ['tcp', 'udp'] as const) await gives('10.91.3.1', protocol);
    t.same(await reaches(), []);
    t.match(oneLine((await run('which', SERVER)).stdout), /no route.*too wide for a link-local address/);

    await lab.exec('client', ['ip', 'address', 'add', '169.254.7.9/32', 'dev', 'eth0']);
    const own = await serve(lab, 'client');
    t.equal(
      await own.ask('tcp', '169.254.7.9', 'entry'),
      '10.91.1.1',
      'the entry keeps its own link, also with reject',
    );

    const file = join(lab.directory, 'cluster.yaml');
    writeFileSync(file, (await run('compose', 'export')).stdout.replace('priority: 100', 'priority: 90'));
    t.match(oneLine((await run('compose', 'apply', file, '--yes', '--strict')).stderr), note, 'compose');

    const [, command = ''] = /run 'arctic ([^']+)'/.exec(oneLine(stderr)) ?? [];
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

t.test(
  'the exit refuses the link-local traffic that an older entry captures',
  { timeout: 240_000 },
  async (t) => {
    const { add, gives, reaches } = await internetThroughExit(t, await releaseCommand('1.7.0'));
    await add('0.0.0.0/0');
    for (const protocol of ['tcp', 'udp'] as const) await gives('10.91.3.1', protocol);
    t.same(await reaches(), []);
    await add(`${SERVER}/32`);
    for (const protocol of ['tcp', 'udp'] as const) t.ok(await gives(EXIT, protocol, SERVER), protocol);
  },
);
