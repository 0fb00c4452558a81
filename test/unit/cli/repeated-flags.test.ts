import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Route } from '../../../cli/answers.ts';
import { createHarness } from '../api/harness.ts';
import { createHome } from './run-cli.ts';

t.test('a repeated flag loses nothing silently', { timeout: 180_000 }, async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.api.start();
  const run = (line: string) => home.run(line.split(' '));
  const file = join(home.directory, 'license.json');
  writeFileSync(file, JSON.stringify(agent.license()));
  await run(`bootstrap --url http://127.0.0.1:${port} --license-file ${file} --name london`);
  await run('peers add paris.example:8080 --name paris');
  const created = await run('services create --target-peer paris --name hidden --name web');
  t.match(created, { code: 0, stderr: 'Note: --name is given more than once; only the last one counts.' });
  t.notMatch(created.stderr, 'hidden');

  const add = (flags: string) => run(`routes add --service web --priority 5 ${flags}`);
  const added = await add('--dest-cidr 10.7.0.0/16 --dest-cidr 10.8.0.0/16,10.7.0.0/16');
  t.equal(added.stdout, 'Routes 1, 2 added to service web.\n');
  t.notMatch(added.stderr, 'more than once');
  await add(
    '--source-cidr 10.1.0.0/16,fd01::/64 --source-cidr 10.2.0.0/16 --dest-cidr fd09::/64,10.9.0.0/16',
  );
  for (const [flags, reason] of [
    ['--dest-cidr 10.5.0.0/16,10.6.0.1/16', /10\.6\.0\.1/],
    ['--source-cidr 10.1.0.0/16 --dest-cidr 10.5.0.0/16,fd05::/64', /mixes IPv4 and IPv6/],
    ['--source-cidr , --dest-cidr 10.5.0.0/16', /empty item/],
  ] as const)
    t.match((await add(flags)).stderr, reason, flags);
  t.match(await run('routes update 1 --service web --dest-cidr 10.5.0.0/16 --dest-cidr 10.6.0.0/16'), {
    code: 2,
    stderr: 'a route can have only one --dest-cidr',
  });
  await run('routes update 5 --service web --dest-cidr=');

  const routes: Route[] = JSON.parse((await run('routes list --json')).stdout);
  t.strictSame(
    routes.map(({ source_cidr, dest_cidr }) => `${source_cidr} ${dest_cidr}`),
    [
      'null 10.7.0.0/16',
      'null 10.8.0.0/16',
      '10.1.0.0/16 10.9.0.0/16',
      'fd01::/64 fd09::/64',
      '10.2.0.0/16 null',
    ],
  );
});
