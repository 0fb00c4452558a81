/** `arctic compose` on real agents: from bare hosts to applied, twice, interrupted, contested and taken back. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { createIssuer, obtainToken } from '../scenes/cluster.ts';
import { answerWhoAsks, createScene, HOSTS, LONG } from './compose-scene.ts';

t.test('from three bare agents to applied by one command, and what follows', LONG, async (t) => {
  const scene = await createScene(t);
  const { lab, good, edit } = scene;
  const arctic = (...argv: string[]) => scene.arctic('entry', ...argv);
  async function compose(...argv: string[]) {
    const { code, stdout, stderr } = await arctic('compose', ...argv, '--json');
    if (stdout === '') throw new Error(`compose ${argv.join(' ')}: ${code}\n${stderr}`);
    return { code, ...JSON.parse(stdout) };
  }
  const entry = scene.agents.get('entry');

  t.has(await compose('diff'), { code: 7, summary: { add: 5, change: 0, remove: 0 } });
  t.has(await compose('apply', '--dry-run'), { code: 0, changed: false });
  t.match(
    await arctic('compose', 'apply'),
    { code: 2, stderr: '--yes' },
    'without a terminal it needs --yes',
  );
  const small = createIssuer(join(lab.directory, 'small'));
  for (const { configDir } of scene.agents.values()) small.trustOn(configDir, 'small');
  const license = small.issue({ maxNodes: 2 });
  writeFileSync(join(lab.directory, 'small.json'), JSON.stringify(license));
  for (const [file, code, stderr] of [
    ['small.json', 1, license.license_id],
    ['nowhere.json', 2, 'nowhere.json'],
  ])
    t.match(await arctic('compose', 'apply', '--yes', '--license-file', file), { code, stderr });
  t.equal(
    (await entry.request('GET', '/v1/cluster/identity')).status,
    412,
    'none of these bootstraps a host',
  );

  const credentialsFile = join(lab.directory, 'ci.json');
  const apply = ['compose', 'apply', '--yes', '--credentials-file', credentialsFile];
  const made = await arctic(...apply, '--json');
  t.equal(made.code, 0, made.stderr);
  const table = await lab.exec('entry', ['nft', 'list', 'table', 'inet', 'arctic']);
  t.match(table.stdout, /10\.91\.3\.0[ /]/, 'the kernel has the route when the command ends');
  t.match(
    (await lab.exec('third', ['ip', 'address'])).stdout,
    '10.91.22.77/24',
    'and the interface its address',
  );
  const { plan, peers } = JSON.parse(made.stdout);
  t.same(plan.summary, { add: 5, change: 0, remove: 0 });
  for (const host of HOSTS) {
    const { applied, reconcilers } = peers.find(({ peer }) => peer === host);
    t.same([applied, reconcilers.map(({ state }) => state)], [true, Array(4).fill('applied')], host);
  }

  const credentials = JSON.parse(readFileSync(credentialsFile, 'utf8'));
  t.match(credentials, { client_id: /^cli_/, client_secret: /^sec_/, cluster_id: /^clu_/ });
  t.notMatch(made.stdout + made.stderr, /sec_/, 'a secret is never shown');
  t.equal(
    (await arctic('peers', 'list')).code,
    5,
    'the configuration has no credential before --save-config',
  );
  await good('entry', ...apply, '--save-config');

  const token = await obtainToken(entry, credentials.client_id, credentials.client_secret);
  const get = async (path: string) => (await entry.request('GET', path, { token })).json();
  const configEvents = async () =>
    (await get('/v1/events?limit=1000')).events.filter(({ stream }) => stream === 'config');
  /** The services, without their IDs and versions. */
  const shape = async () =>
    (await get('/v1/services')).services
      .map(({ name, bandwidth_limit_mbps, routes }) => ({
        name,
        bandwidth_limit_mbps,
        routes: routes.map((one) => `${one.priority} ${one.source_cidr} ${one.dest_cidr}`).sort(),
      }))
      .sort((a, b) => a.name.localeCompare(b.name));

  await t.test('a connection goes through what two commands made', async (t) => {
    await answerWhoAsks(lab);
    const run = await lab.exec('client', ['curl', '-sS', '--max-time', '20', 'http://10.91.3.2:8000/']);
    const exitLan = lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv4;
    t.equal(run.code, 0, run.stderr);
    t.equal(run.stdout.replace('::ffff:', ''), exitLan, 'the exit dialled it');
  });

  await t.test('one correlated group of events', async (t) => {
    const events = await configEvents();
    const group = events.filter(({ type }) => type.startsWith('service.') || type.startsWith('route.'));
    t.equal(group.length, 7, 'two services, three routes, and include_local for the routes of each service');
    t.equal(new Set(group.map(({ correlation_id }) => correlation_id)).size, 1);
  });

  await t.test('applied again, it changes nothing and appends nothing', async (t) => {
    const before = await configEvents();
    t.has(await compose('apply', '--yes'), { code: 0, changed: false });
    t.same(await configEvents(), before);
    t.equal((await arctic('compose', 'diff')).code, 0);
  });

  await t.test('exported, it differs in nothing', async (t) => {
    writeFileSync(join(lab.directory, 'exported.yaml'), await good('entry', 'compose', 'export'));
    const difference = await arctic('compose', 'diff', 'exported.yaml', '--strict');
    t.equal(difference.code, 0, difference.stdout + difference.stderr);
  });

  await t.test('a change, with --prune, and both ways of taking it back', async (t) => {
    const first = await shape();
    edit((text) =>
      text.replace('limit_mbps: 500', 'limit_mbps: 50').replace(/\n {2}- name: backup[\s\S]*/, ''),
    );
    t.match(await compose('diff'), { code: 7, summary: { remove: 0 }, warnings: [/backup/] });
    t.equal((await arctic('compose', 'diff', '--strict')).code, 1);
    await good('entry', 'compose', 'apply', '--prune', '--yes');
    t.match(await shape(), { length: 1, 0: { name: 'to-server', bandwidth_limit_mbps: 50 } });
    t.notMatch(
      (await lab.exec('third', ['ip', 'address'])).stdout,
      '10.91.22.77/24',
      'the interface is gone',
    );
    const second = await shape();

    await good('entry', 'compose', 'rollback', '--yes');
    t.same(await shape(), first, 'the last change is taken back');
    await good('entry', 'compose', 'rollback', '--yes');
    t.same(await shape(), second, 'and that again');
    const positions = (await get('/v1/events?type=route.added')).events;
    const third = Math.max(...positions.slice(0, 3).map(({ position }) => position));
    await good('entry', 'compose', 'rollback', '--to', String(third), '--yes');
    t.same(await shape(), first, 'a position of the log stands again');
    t.has(await compose('rollback', '--to', String(third), '--yes'), { code: 0, changed: false });
  });

  await t.test('a peer that does not answer', async (t) => {
    const more = `  - name: fourth\n    address: 10.91.22.1:9\n`;
    edit((text) => text.replace('\nservices:', `\n${more}\nservices:`));
    const before = await configEvents();
    const refused = await arctic('compose', 'apply', '--yes');
    t.match(refused, { code: 4, stderr: '10.91.22.1:9' });
    t.same(await configEvents(), before);
    const without = await compose('diff', '--ignore-unreachable');
    t.ok(without.warnings.some((warning) => warning.includes('fourth')));
    t.notOk(without.changes.some(({ name }) => name === 'fourth'));
  });
});
