/** Dry runs and the use of routes with real traffic, beside the first and the last release. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

const EXIT = '10.91.3.1';

for (const release of releasesToTest(['1.4.0', '1.7.0']))
  t.test(`the exit runs ${release}`, { timeout: 900_000 }, async (t) => {
    const { lab, entry, programs, agree, restart } = await createMixedCluster(t, release, 'exit');
    const run = (line: string, host = 'entry') =>
      lab.exec(host, [...programs.current, ...line.split(' ')], {
        env: { ...operatorEnvironment(lab.host(host)), ARCTIC_TOKEN: entry.token },
        check: false,
        timeout: 120_000,
      });
    const listed = async (flag: string, host?: string) =>
      JSON.parse((await run(`routes list --service web ${flag} --json`, host)).stdout);
    const payload = async () => JSON.parse(await callerOf(entry)('GET', '/v1/usage')).rows[0];
    const server = lab.host('server').address;
    await agree();
    await run('services create --name web --target-peer exit');
    await run(
      `routes add --service web --priority 1 --dest-cidr ${server.ipv4}/32,${server.ipv6}/128,10.91.3.0/24`,
    );
    await agree();

    const { gives, ask } = await serve(lab);
    await gives(EXIT, 'tcp');
    await eventually('the tunnel carries IPv6', async () => /^fd/.test(await ask('udp', server.ipv6)));
    const used = await eventually('both routes have bytes', async () => {
      const routes = await listed('--usage');
      return routes[0].usage.bytes > 0 && routes[1].usage.bytes > 0 && routes;
    });
    t.match(used[2].usage, { bytes: 0, last_used_at: null }, 'the wider route took nothing');
    await eventually('it counts as unused', async () => (await listed('--unused 1s')).at(-1)?.id === 3);
    t.strictSame(await listed('--unused 1h'), [], 'but not for longer than it exists');

    const remove = 'routes delete 2 --service web';
    t.match(
      (await run(`${remove} --dry-run`)).stdout,
      /unencrypted: any -> .*\n.*\n +route web\/2: \d+ B in .*, last used/,
    );
    for (const [flags, host] of [
      ['--peer exit', 'entry'],
      ['', 'exit'],
      ['--peer entry', 'exit'],
    ])
      t.match(
        await run(`${remove} --dry-run ${flags}`.trim(), host),
        { code: 1, stderr: /needs v1\.8\.0/ },
        `${host} ${flags}`,
      );
    await agree();
    t.equal((await listed('--usage')).length, 3, 'no dry run has changed anything');

    const file = join(lab.directory, 'cluster.yaml');
    writeFileSync(file, (await run('compose export')).stdout.replace('10.91.3.0/24', '10.91.30.0/24'));
    const plan = await run(
      `compose diff ${file} --url ${lab.agents.find(({ host }) => host.name === 'exit')?.url}`,
      'exit',
    );
    t.match(
      plan.stdout,
      /unencrypted: any -> 10\.91\.3\.0\/24 at entry, except to 10\.91\.3\.2\/32/,
      'a plan through the release',
    );
    t.match(await run(`${remove} --yes`, 'exit'), { code: 0, stderr: /^$/ });
    await agree();

    if (release === '1.4.0') return;
    const { sent_bytes, received_bytes } = await payload();
    t.ok(received_bytes > 0);
    await restart(entry, 'released');
    t.match(await payload(), { sent_bytes, received_bytes }, 'the release reads the measurements');
    await eventually('the entry answers', async () => (await listed('--usage')).length === 2);
    t.match(await listed('--usage'), [{ usage: null }, { usage: null }]);
    t.strictSame(await listed('--unused 1s'), []);
    const upgraded = Date.now();
    await restart(entry, 'current');
    const [first, last] = await listed('--usage');
    t.equal(first.usage.bytes, used[0].usage.bytes);
    t.ok(
      last.usage.unused_seconds <= (Date.now() - upgraded) / 1_000,
      'the run of the release was not measured',
    );
  });
