/** `compose apply` beside a second operator, and when the command or an agent is killed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { eventually, obtainToken } from '../scenes/cluster.ts';

t.setTimeout(600_000);

import { configEvents, createScene, FIXTURE, LONG, type ServiceRow, shape } from './compose-scene.ts';

t.test('two operators at once: one wins, the other is told who holds the lock', LONG, async (t) => {
  const scene = await createScene(t);
  await scene.good('entry', 'compose', 'apply', '--yes');
  scene.shareConfig('entry', 'exit');
  const config = join(scene.lab.host('exit').directory, 'home', 'copied.yaml');
  const fileOf = (name: string, limit: number) => {
    const path = join(scene.lab.directory, name);
    writeFileSync(path, readFileSync(scene.file, 'utf8').replace('limit_mbps: 500', `limit_mbps: ${limit}`));
    return name;
  };
  const address = (name: string) => scene.agents.get(name)?.url ?? '';
  const first = fileOf('one.yaml', 11);
  const more = Array.from(
    { length: 10 },
    (_, at) =>
      `  - name: extra-${at}\n    source_peer: entry\n    target_peer: third\n    routes:\n      - { priority: ${at}, dest_cidr: 10.${100 + at}.0.0/16 }\n`,
  );
  const path = join(scene.lab.directory, first);
  writeFileSync(path, readFileSync(path, 'utf8') + more.join(''));
  // The first is held still in the middle of its changes, as a slow link would hold it.
  const one = scene.lab.spawn('entry', [...arcticCommand(), 'compose', 'apply', path, '--yes']);
  await eventually(
    'it changes services',
    async () => /done {2}create service extra-0/.test(one.output()),
    60_000,
  );
  one.kill('SIGSTOP');
  const held = await configEvents(scene);
  const elsewhere = ['--url', address('exit'), '--config', config];
  const other = await scene.arctic(
    'exit',
    'compose',
    'apply',
    fileOf('other.yaml', 22),
    '--yes',
    ...elsewhere,
  );
  t.equal(other.code, 1, other.stderr);
  t.match(other.stderr, /Error: the cluster is locked by entry-admin \(compose apply one\.yaml, run cor_/);
  t.same(await configEvents(scene), held, 'the other has changed nothing');
  one.kill('SIGCONT');
  t.equal((await one.ended).code, 0, one.output());
  const limit = async (host: string, ...more: string[]) =>
    (await scene.json<ServiceRow[]>(host, 'services', 'list', ...more)).find(
      ({ name }) => name === 'to-server',
    )?.bandwidth_limit_mbps;
  t.equal(await limit('entry'), 11);
  await eventually('both agree', async () => (await limit('exit', ...elsewhere)) === 11);

  await t.test('while a lock is held', async (t) => {
    const agent = scene.agents.get('third');
    const saved = parse(readFileSync(config, 'utf8')) as {
      current_cluster: string;
      clusters: Record<string, { client_id: string; client_secret: string }>;
    };
    const credentials = saved.clusters[saved.current_cluster];
    if (credentials === undefined) throw new Error('no credentials');
    if (agent === undefined) throw new Error('no third agent');
    const token = await obtainToken(agent, credentials.client_id, credentials.client_secret);
    const taken = await agent.request('POST', '/v1/cluster/lock', {
      token,
      body: { holder: 'alice@ws-1', purpose: 'a test' },
    });
    t.equal(taken.status, 201, taken.text);
    await eventually('the lock is known', async () =>
      (await scene.good('entry', 'cluster', 'lock')).includes('alice@ws-1'),
    );
    const before = await configEvents(scene);
    const refused = await scene.arctic('entry', 'compose', 'apply', fileOf('one.yaml', 33), '--yes');
    t.equal(refused.code, 1);
    t.match(refused.stderr, 'Error: the cluster is locked by alice@ws-1 (a test) until');
    t.same(await configEvents(scene), before, 'nothing was changed');
    await scene.good('entry', 'cluster', 'unlock', '--yes');
    await scene.good('entry', 'compose', 'apply', 'one.yaml', '--yes');
    t.equal(await limit('entry'), 33);
  });
});

t.test('kill -9 of the command line in the middle, then a rerun', LONG, async (t) => {
  const scene = await createScene(t);
  // In the middle of bootstrapping, of joining, of changing services: by what the log of the first agent says.
  for (const [at, mark] of [
    /done {2}bootstrap entry/,
    /done {2}join exit/,
    /done {2}create service to-server/,
  ].entries()) {
    const run = scene.lab.spawn('entry', [...arcticCommand(), 'compose', 'apply', scene.file, '--yes']);
    await eventually(`${mark}`, async () => mark.test(run.output()) || (!run.running && at > 0), 60_000);
    run.kill();
    await run.ended;
    t.comment(run.output().trimEnd().split('\n').at(-1) ?? '');
  }
  const finished = await scene.arctic('entry', 'compose', 'apply', '--yes');
  t.equal(finished.code, 0, finished.stderr);
  t.match(await shape(scene), {
    peers: ['entry 10.91.20.1:8080', 'exit 10.91.21.1:8080', 'third 10.91.22.1:8080'],
    services: [
      { name: 'backup', routes: ['10 10.91.22.0/24 10.91.3.0/24'] },
      {
        name: 'to-server',
        bandwidth_limit_mbps: 500,
        routes: ['100 null 10.91.3.0/24', '100 null fd91:3::/64'],
      },
    ],
  });
  t.equal((await scene.arctic('entry', 'compose', 'diff', '--strict')).code, 0);
  t.match(await scene.good('entry', 'cluster', 'lock'), 'not locked');
});

t.test('kill -9 of an agent in the middle', LONG, async (t) => {
  const scene = await createScene(t);
  await scene.good('entry', 'compose', 'apply', '--yes');
  const before = await shape(scene);
  const many = Array.from(
    { length: 30 },
    (_, at) => `      - { priority: ${at}, dest_cidr: 10.${100 + at}.0.0/16 }`,
  ).join('\n');
  const services = Array.from(
    { length: 8 },
    (_, at) =>
      `  - name: extra-${at}\n    source_peer: entry\n    target_peer: third\n    routes:\n${many}\n`,
  ).join('');
  scene.edit((text) => `${text}${services}`);

  await t.test('of the one that is asked: it comes back, and the same run goes on', async (t) => {
    const run = scene.lab.spawn('entry', [...arcticCommand(), 'compose', 'apply', scene.file, '--yes']);
    await eventually('it has begun', async () => /create service extra-2/.test(run.output()), 60_000);
    scene.agents.get('entry')?.kill();
    await scene.agents.get('entry')?.process.ended;
    scene.agents.set('entry', await scene.lab.startAgent('entry'));
    const { code } = await run.ended;
    const again = await scene.arctic('entry', 'compose', 'apply', '--yes');
    t.equal(again.code, 0, again.stderr);
    t.equal(code, 0, run.output());
    t.equal((await scene.arctic('entry', 'compose', 'diff', '--strict')).code, 0);
    const rows = await scene.json<ServiceRow[]>('entry', 'services', 'list');
    t.equal(rows.length, 10, 'no service was made twice');
    t.ok(rows.filter(({ name }) => name.startsWith('extra')).every(({ routes }) => routes.length === 30));
  });

  await t.test('of another: an account, and a rerun finishes', async (t) => {
    writeFileSync(scene.file, readFileSync(FIXTURE));
    scene.agents.get('third')?.kill();
    await scene.agents.get('third')?.process.ended;
    const run = await scene.arctic('entry', 'compose', 'apply', '--prune', '--yes', '--timeout', '2s');
    t.ok([4, 6].includes(run.code ?? 0), `${run.code}: ${run.stderr}`);
    t.match(run.stderr, /Error: .*'third'/);
    scene.agents.set('third', await scene.lab.startAgent('third'));
    const again = await eventually(
      'the cluster has contact again',
      async () => {
        const result = await scene.arctic('entry', 'compose', 'apply', '--prune', '--yes');
        return result.code === 0 ? result : undefined;
      },
      60_000,
    );
    t.equal(again.code, 0);
    t.same(await shape(scene), before);
  });
});
