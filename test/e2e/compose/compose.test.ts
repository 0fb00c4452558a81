/** `arctic compose` on real agents: from bare hosts to applied, twice, interrupted, contested and taken back. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';

t.setTimeout(600_000);

import { answerWhoAsks, configEvents, createScene, HOSTS, LONG, shape } from './compose-scene.ts';

t.test('from three bare agents to applied by one command, and what follows', LONG, async (t) => {
  const began = performance.now();
  const scene = await createScene(t);
  const { lab, good, arctic, edit } = scene;
  const started = performance.now();

  const planned = await arctic('entry', 'compose', 'diff');
  t.equal(planned.code, 7, planned.stderr);
  t.match(
    planned.stdout,
    /\+ peer entry {2}\(bootstrap, then join\)[\s\S]*Plan: 5 to add, 0 to change, 0 to remove\.\n$/,
  );
  const dry = await arctic('entry', 'compose', 'apply', '--dry-run');
  t.equal(dry.code, 0);
  t.equal((await arctic('entry', 'cluster', 'identity')).code, 3, 'a dry run bootstraps nobody');
  const unasked = await arctic('entry', 'compose', 'apply');
  t.equal(unasked.code, 2, 'without a terminal it needs --yes');
  t.match(unasked.stderr, '--yes');

  const asked = performance.now();
  const applied = await arctic('entry', 'compose', 'apply', '--yes');
  t.equal(applied.code, 0, applied.stderr);
  t.match(applied.stdout, /^Applied in \d+\.\d s: 5 added, 0 changed, 0 removed\.$/m);
  for (const host of HOSTS)
    t.match(
      applied.stderr,
      new RegExp(`^  ${host} +network applied, .*firewall applied`, 'm'),
      `${host} has a line of its reconcilers`,
    );
  const table = await lab.exec('entry', ['nft', 'list', 'table', 'inet', 'arctic']);
  t.match(table.stdout, /10\.91\.3\.0[ /]/, 'the kernel has the route when the command ends');
  t.match(
    (await lab.exec('third', ['ip', 'address'])).stdout,
    '10.91.22.77/24',
    'and the interface its address',
  );

  await t.test('a connection goes through what two commands made', async (t) => {
    await answerWhoAsks(lab);
    const run = await lab.exec('client', ['curl', '-sS', '--max-time', '20', 'http://10.91.3.2:8000/']);
    const exitLan = lab.host('exit').interfaces.find(({ name }) => name === 'lan0')?.ipv4;
    t.equal(run.code, 0, run.stderr);
    t.equal(run.stdout.replace('::ffff:', ''), exitLan, 'the exit dialled it');
    const seconds = (started - began + (performance.now() - asked)) / 1_000;
    t.comment(
      `bare hosts to a proven connection: 2 commands (arctic agent on each, arctic compose apply on one), ${seconds.toFixed(1)} s`,
    );
  });

  await t.test('one correlated group of events', async (t) => {
    const events = await configEvents(scene);
    const group = events.filter(({ type }) => type.startsWith('service.') || type.startsWith('route.'));
    t.equal(group.length, 7, 'two services, three routes, and include_local for the routes of each service');
    t.equal(new Set(group.map(({ correlation_id }) => correlation_id)).size, 1);
  });

  await t.test('applied again, it changes nothing and appends nothing', async (t) => {
    const before = await configEvents(scene);
    const again = await arctic('entry', 'compose', 'apply', '--yes');
    t.equal(again.code, 0, again.stderr);
    t.equal(again.stdout, 'No changes: the cluster matches cluster.yaml.\n');
    t.same(await configEvents(scene), before);
    t.equal((await arctic('entry', 'compose', 'diff')).code, 0);
  });

  await t.test('exported, it differs in nothing', async (t) => {
    writeFileSync(join(lab.directory, 'exported.yaml'), await good('entry', 'compose', 'export'));
    const difference = await arctic('entry', 'compose', 'diff', 'exported.yaml', '--strict');
    t.equal(difference.code, 0, difference.stdout + difference.stderr);
  });

  await t.test('a change, with --prune, and both ways of taking it back', async (t) => {
    const first = await shape(scene);
    edit((text) =>
      text.replace('limit_mbps: 500', 'limit_mbps: 50').replace(/\n {2}- name: backup[\s\S]*/, ''),
    );
    const kept = await arctic('entry', 'compose', 'diff');
    t.equal(kept.code, 7);
    t.match(
      kept.stderr,
      "Warning: a service of the cluster is not in the file and stays (--prune would delete it): 'backup'.",
    );
    t.equal((await arctic('entry', 'compose', 'diff', '--strict')).code, 1);
    await good('entry', 'compose', 'apply', '--prune', '--yes');
    t.match(await shape(scene), { services: [{ name: 'to-server', bandwidth_limit_mbps: 50 }] });
    t.notMatch(
      (await lab.exec('third', ['ip', 'address'])).stdout,
      '10.91.22.77/24',
      'the interface is gone',
    );
    const second = await shape(scene);

    await good('entry', 'compose', 'rollback', '--yes');
    t.same(await shape(scene), first, 'the last change is taken back');
    await good('entry', 'compose', 'rollback', '--yes');
    t.same(await shape(scene), second, 'and that again');
    const [newest] = await scene.json<{ position: number }[]>('entry', 'events', 'list', '--limit', '1');
    t.ok(newest);
    const positions = await scene.json<{ position: number; type: string }[]>(
      'entry',
      'events',
      'list',
      '--type',
      'route.added',
    );
    const third = Math.max(...positions.slice(0, 3).map(({ position }) => position));
    await good('entry', 'compose', 'rollback', '--to', String(third), '--yes');
    t.same(await shape(scene), first, 'a position of the log stands again');
    const nothing = await arctic('entry', 'compose', 'rollback', '--to', String(third), '--yes');
    t.match(nothing.stdout, 'No changes: the cluster is already in that state.');
  });

  await t.test('a peer that does not answer', async (t) => {
    const more = `  - name: fourth\n    address: 10.91.22.1:9\n`;
    edit((text) => text.replace('\nservices:', `\n${more}\nservices:`));
    const before = await configEvents(scene);
    const refused = await arctic('entry', 'compose', 'apply', '--yes');
    t.equal(refused.code, 4);
    t.match(
      refused.stderr,
      /nothing was changed, because not every peer can be reached: 'fourth' \(10\.91\.22\.1:9\): connection refused/,
    );
    t.same(await configEvents(scene), before);
    const without = await arctic('entry', 'compose', 'diff', '--ignore-unreachable');
    t.match(without.stderr, /Warning: 'fourth' .*left out/);
    edit((text) => text.replace(more, ''));
  });
});

t.test('what cannot end well is refused before it begins', LONG, async (t) => {
  const scene = await createScene(t, { maxNodes: 2 });
  const refused = await scene.arctic('entry', 'compose', 'apply', '--yes');
  t.equal(refused.code, 1);
  t.match(
    refused.stderr,
    /nothing was changed: the cluster would have 3 peers, and license lic_\w+ allows 2\./,
  );
  const missing = await scene.arctic('entry', 'compose', 'apply', '--yes', '--license-file', 'nowhere.json');
  t.equal(missing.code, 2);
  t.match(missing.stderr, 'cannot read the license file nowhere.json: no such file or directory');
  t.equal((await scene.arctic('entry', 'cluster', 'identity')).code, 3, 'nobody was bootstrapped');
  const credentials = join(scene.lab.directory, 'ci.json');
  scene.edit((text) =>
    text.replace(/ {2}- name: third\n.*\n/, '').replace(/\n {2}- name: backup[\s\S]*/, ''),
  );
  const made = await scene.arctic('entry', 'compose', 'apply', '--yes', '--credentials-file', credentials);
  t.equal(made.code, 0, made.stderr);
  t.match(JSON.parse(readFileSync(credentials, 'utf8')), {
    client_id: /^cli_/,
    client_secret: /^sec_/,
    cluster_id: /^clu_/,
  });
  t.notMatch(made.stdout + made.stderr, /sec_/, 'a secret is never shown');
  t.equal((await scene.arctic('entry', 'peers', 'list')).code, 5, 'the configuration does not have them');
  const same = await scene.arctic(
    'exit',
    'compose',
    'apply',
    '--yes',
    '--credentials-file',
    credentials,
    '--save-config',
  );
  t.equal(same.code, 0, same.stderr);
  t.equal((await scene.arctic('exit', 'peers', 'list')).code, 0, 'now it has');
});
