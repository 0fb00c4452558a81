/** Sites in cluster.yaml, against the real HTTP API over a real log. The other members are played. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { undoCommand } from '../../../src/console/undo.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { createHome } from '../cli/run-cli.ts';
import { cluster } from './played-cluster.ts';

t.setTimeout(180_000);

const HQ = { name: 'hq', hub: true, networks: ['10.0.0.0/24'] };
const PARIS = { name: 'paris', networks: ['10.1.0.0/24'] };
const ROME = { name: 'rome', networks: ['10.2.0.0/24', 'fd00:2::/64'] };
const SITES = [HQ, PARIS, ROME];

const between = (source_peer: string, target_peer: string, more: object) => ({
  name: `${source_peer}-${target_peer}`,
  source_peer,
  target_peer,
  ...more,
});

t.test(
  'a file gives the same cluster as the commands of the agent, and each change rolls back',
  async (t) => {
    const [byFile, byHand] = [await cluster(t), await cluster(t)];
    for (const { name, networks } of SITES)
      await byHand.good(`sites create ${name} --gateways ${name} --networks ${networks}`);
    const pair = { ...PARIS, gateways: ['paris', 'twin'], shared_address: '10.1.0.1' };
    const twin = { ...pair, gateways: ['twin'] };
    const wider = { ...ROME, networks: ['10.2.0.0/16'] };
    const milan = { ...wider, name: 'milan', gateways: ['rome'] };
    const branch = { ...HQ, hub: false };
    for (const [command, content] of [
      ['sites connect --hub hq', { sites: SITES }],
      [
        'services update paris-hq --bandwidth-limit 5',
        { sites: SITES, services: [between('paris', 'hq', { qos: { bandwidth_limit_mbps: 5 } })] },
      ],
      [
        'sites update paris --internet-through hub',
        { sites: [HQ, { ...PARIS, internet_through: 'hub' }, ROME] },
      ],
      [
        'services update paris-internet --bandwidth-limit 7',
        {
          sites: [HQ, { ...PARIS, internet_through: 'hub' }, ROME],
          services: [between('paris', 'hq', { name: 'paris-internet', qos: { bandwidth_limit_mbps: 7 } })],
        },
      ],
      ['sites update paris --gateways paris,twin --shared-address 10.1.0.1', { sites: [HQ, pair, ROME] }],
      ['sites update paris --gateways twin', { sites: [HQ, twin, ROME] }],
      [
        'sites update paris --internet-through uplink',
        { sites: [HQ, { ...twin, internet_through: 'uplink' }, ROME] },
      ],
      ['sites update rome --networks 10.2.0.0/16', { sites: [HQ, twin, wider] }],
      ['sites update rome --name milan', { sites: [HQ, twin, milan] }],
      ['sites delete milan', { sites: [HQ, twin] }],
      ['sites connect --branches-reach hub', { sites: [HQ, twin], branches_reach: 'hub' }],
      ['sites disconnect', { sites: [branch, twin] }],
    ] as const) {
      const before = await byFile.exported();
      await byFile.apply(content);
      await byHand.good(`${command} --yes`);
      const after = await byHand.exported();
      t.strictSame(await byFile.exported(), after, command);
      await byFile.good('compose rollback --yes');
      t.strictSame(await byFile.exported(), before, 'rolled back');
      await byFile.good('compose rollback --yes');
      t.strictSame(await byFile.exported(), after, 'and forward again');
    }
  },
);

t.test('a standby hub and direct links are the same by file and by command', async (t) => {
  const [byFile, byHand] = [await cluster(t), await cluster(t)];
  const DR = { name: 'dr', gateways: ['twin'], networks: ['10.5.0.0/24'] };
  const standby = { ...DR, standby_hub: true };
  for (const one of [byFile, byHand]) await one.apply({ sites: [...SITES, DR] });
  const milan = { ...ROME, name: 'milan', gateways: ['rome'] };
  const swapped = [{ ...HQ, hub: false, standby_hub: true }, PARIS, milan, { ...DR, hub: true }];
  for (const [what, line, sites] of [
    ['a standby', 'sites connect --standby-hub dr', [...SITES, standby]],
    ['a link', 'sites link rome paris', [HQ, PARIS, { ...ROME, links: ['paris'] }, standby]],
    ['absent keys keep both', 'sites update rome --name milan', [HQ, PARIS, milan, DR]],
    ['the hubs change places', 'sites connect --hub dr', swapped],
    [
      'no standby',
      'sites connect --standby-hub none',
      swapped.with(0, { ...swapped[0], standby_hub: false }),
    ],
    [
      'no link',
      'sites unlink paris milan',
      [{ ...HQ, hub: false }, { ...PARIS, links: [] }, ...swapped.slice(2)],
    ],
  ] as const) {
    const before = await byFile.exported();
    await byFile.apply({ sites }, '');
    await byHand.good(`${line} --yes`);
    const after = await byHand.exported();
    t.strictSame(await byFile.exported(), after, what);
    if (after.sites.some(({ name }) => name === 'rome'))
      t.strictSame(after.services, [], 'their services follow from the sites');
    await byFile.good('compose rollback --yes');
    t.strictSame(await byFile.exported(), before, 'rolled back');
    await byFile.good('compose rollback --yes');
    t.strictSame(await byFile.exported(), after, 'and forward again');
  }
});

t.test('the hub moves, a gateway changes its site, and a rollback crosses all of it', async (t) => {
  const { agent, apply, exported, good, names } = await cluster(t);
  await apply({ sites: [HQ, ROME, { ...PARIS, gateways: ['paris', 'twin'] }] });
  const [first, position] = [await exported(), agent.log.head];
  t.strictSame(first.services, []);
  await apply({ sites: [HQ, { ...ROME, gateways: ['rome', 'twin'] }, PARIS] });
  await apply({
    sites: [{ ...HQ, hub: false }, { ...ROME, hub: true }, PARIS],
    peers: { twin: { client_networks: ['10.9.0.0/24'] } },
  });
  t.strictSame(names(), ['hq-rome', 'paris-rome', 'rome-hq', 'rome-paris']);
  await apply({ sites: [HQ, PARIS] });
  t.strictSame(names(), ['hq-paris', 'paris-hq']);
  await apply({ sites: [] });
  t.strictSame([names(), agent.views.sites().all], [[], []]);
  await good(`compose rollback --to ${position} --yes`);
  t.strictSame(await exported(), first);
});

t.test('an export rebuilds changed links, routes with sites, and intended overlaps', async (t) => {
  const [old, fresh] = [await cluster(t), await cluster(t)];
  await old.apply({
    sites: [
      { ...HQ, networks: ['10.0.0.0/15'], covers: ['paris'] },
      { ...PARIS, gateways: ['paris', 'twin'] },
      ROME,
    ],
  });
  await old.good('services update hq-paris --name down --on-failure direct --no-keep-source --yes');
  await old.good('services create --name calls --source-peer rome --target-peer hq');
  await old.good('routes add --service calls --source-site rome --dest-site all --ports 5060');
  t.match(await old.good('services get calls'), /100 +site rome +all sites .*5060/);
  const file = await old.exported();
  t.strictSame(
    file.services.map(({ name }) => name),
    ['calls', 'down'],
  );
  await fresh.apply(file);
  t.strictSame(await fresh.exported(), file);
});

t.test('a stored narrowing stays in an export, a rollback and under a new hub', async (t) => {
  const [old, fresh] = [await cluster(t), await cluster(t)];
  await old.apply({ sites: SITES });
  const { id, source_peer_id, connects } = old.agent.views.services
    .list()
    .find(({ name }) => name === 'paris-hq');
  const route = { key: id.replace('svc', 'rte'), number: 1, source_cidr: null, source_site_id: null };
  const routes = [{ ...route, protocol: null, ports: '443', include_local: false }];
  old.agent.log.append(
    [
      {
        type: 'service.connection_set',
        entity: id,
        data: { gateway_id: source_peer_id, ...connects, routes },
      },
    ],
    { actor: { kind: 'system', id: null, address: null }, correlationId: 'retirement' },
  );
  t.match(await old.apply({ sites: SITES }), 'No changes');
  const file = await old.exported();
  t.match(file.services, [{ name: 'paris-hq', narrowed: true, routes: { length: 1 } }]);
  t.match(await fresh.run(`compose apply ${fresh.write(file)} --yes`), {
    code: 3,
    stderr: /cannot be narrowed/,
  });
  await old.apply({ sites: [{ ...HQ, hub: false }, PARIS, { ...ROME, hub: true }] });
  t.match((await old.exported()).services, [
    { name: 'paris-rome', narrowed: true, routes: [{ ports: [443] }] },
  ]);
  await old.good('compose rollback --yes');
  t.strictSame(await old.exported(), file);
  await old.apply({ sites: SITES, services: [between('paris', 'hq', {})] });
  t.strictSame((await old.exported()).services, [], 'a file that lists it without the narrowing ends that');
});

t.test(
  "a file cannot narrow a connection's route, and a command names the services that it changes",
  async (t) => {
    const { apply, good, run, write } = await cluster(t);
    await apply({ sites: SITES });
    for (const route of [{ dest_site: 'hq' }, { dest_site: 'all', ports: [443] }]) {
      const services = [between('paris', 'hq', { routes: [{ ...route, priority: 0 }] })];
      t.match(await run(`compose apply ${write({ sites: SITES, services })} --yes`), {
        code: 3,
        stderr: /cannot be narrowed/,
      });
    }
    await good('sites link paris rome');
    await good('routes add --service paris-rome --dest-cidr 10.77.0.0/24');
    for (const flag of ['--dry-run', '--yes'])
      t.match((await run(`sites unlink paris rome ${flag}`)).stderr, /new service paris-rome-routes/);
    await apply({
      sites: SITES,
      services: [between('rome', 'hq', { name: 'backup', routes: [{ dest_site: 'hq' }] })],
    });
    t.match(await good('sites rename rome milan --dry-run'), /Dry run: nothing was changed/);
    t.match((await run('sites delete rome --yes')).stderr, /deletes the service backup/);
  },
);

t.test('a file states local networks, and the previews know the blocked ones', async (t) => {
  const { apply, exported, good, run, write } = await cluster(t);
  const local = async () => (await exported()).sites[1].local_networks;
  await apply({ sites: [HQ, { ...PARIS, local_networks: ['10.1.99.0/24'] }, ROME] });
  t.match(await apply({ sites: SITES }), 'No changes', 'an absent key changes nothing');
  await good('sites update paris --local-networks=');
  t.equal(await local(), undefined);
  await good('compose rollback --yes');
  t.strictSame(await local(), ['10.1.99.0/24']);

  const kinds = async (line: string) =>
    JSON.parse((await run(`${line} --json`)).stdout)
      .effect.changes.map(({ kind, entry, dest_cidr }) => `${kind} ${dest_cidr} at ${entry.name}`)
      .sort();
  const atOthers = (kind: string) => ['hq', 'paris'].map((name) => `${kind} fd00:2::/64 at ${name}`);
  const smaller = { sites: [HQ, PARIS, { ...ROME, networks: ['10.2.0.0/24'] }] };
  t.strictSame(await kinds(`compose diff ${write(smaller)}`), atOthers('refused'));
  t.strictSame(await kinds('sites update rome --remove-networks fd00:2::/64 --dry-run'), atOthers('refused'));
  await apply(smaller);
  t.strictSame(await kinds('sites release fd00:2::/64 --dry-run'), atOthers('unencrypted'));
  t.match(JSON.parse(await good('which fd00:2::9 --json')).verdict, { traffic: 'refused' });
  await good('sites release fd00:2::/64 --yes');
  t.match(JSON.parse(await good('which fd00:2::9 --json')).verdict, { traffic: 'direct' });
});

t.test('an old file moves to sites, and changes none when it is applied again', async (t) => {
  const { agent, apply, exported, good, run, write } = await cluster(t);
  const to = (...networks: string[]) => ({
    keep_source: true,
    routes: networks.map((dest_cidr) => ({ dest_cidr })),
  });
  const old = {
    peers: { hq: { client_networks: HQ.networks }, paris: { client_networks: ['10.1.0.0/25'] } },
    services: [
      between('paris', 'hq', to('10.0.0.0/24', '172.20.0.0/16')),
      between('hq', 'paris', { ...to('10.1.0.0/25'), name: 'back' }),
    ],
  };
  await apply(old);
  const before = await exported();
  const { stdout } = await run(`compose diff ${write({ sites: SITES })}`);
  matchSnapshot(t, 'compose/adopt-sites', stdout.replaceAll(/^ +! undoes.*\n/gm, ''));
  await apply({ sites: SITES }, '');
  await good('compose rollback --yes');
  t.strictSame(await exported(), before);

  await apply({ sites: SITES });
  const sites = agent.views.sites().all;
  await apply(old);
  t.match((await run(`compose diff ${write(old)}`)).stderr, /client_networks of 'paris' are ignored/);
  t.strictSame(agent.views.sites().all, sites);
  t.equal((await exported()).stderr, undefined, 'no link is missing');
  t.match(await apply({ sites: [PARIS] }, ''), 'No changes', 'unlisted sites stay');
  const taking = write({ peers: { twin: { client_networks: ['10.1.0.0/16'] } } });
  t.match(
    await run(`compose apply ${taking} --yes`),
    { code: 2, stderr: /covers: \[paris\]/ },
    'listing a gateway confirms nothing for its site',
  );
});

t.test('listing two overlapping peers confirms the overlap, and so does a rollback', async (t) => {
  const { apply, exported, good } = await cluster(t);
  await apply({
    peers: { rome: { client_networks: ['10.0.0.0/8'] }, paris: { client_networks: PARIS.networks } },
  });
  await good('peers update rome --client-networks=');
  await good('compose rollback --yes');
  t.strictSame((await exported()).peers.rome.client_networks, ['10.0.0.0/8']);
});

t.test('a site that has lost its gateway passes its settings to the next one', async (t) => {
  const { apply, exported, good, run, write, names } = await cluster(t);
  await apply({ sites: [HQ, PARIS], services: [between('paris', 'hq', { transport_type: 'kcp' })] });
  await good('peers delete paris --yes');
  const file = write({});
  const data = parse(await good('compose export'));
  writeFileSync(file, JSON.stringify(data));
  t.equal((await run(`compose diff ${file} --prune`)).code, 0);
  data.sites[1].gateways = ['twin'];
  writeFileSync(file, JSON.stringify(data));
  await good(`compose apply ${file} --yes`);
  t.strictSame(names(), ['hq-paris', 'twin-hq']);
  t.match((await exported()).services, [{ name: 'twin-hq', transport_type: 'kcp' }]);
});

t.test('the connection of a lost gateway ends with it', async (t) => {
  const { apply, good, write, names } = await cluster(t);
  const pair = (...gateways: string[]) => ({ sites: [HQ, { ...PARIS, gateways }] });
  await apply(pair('twin', 'paris'));
  t.match(await apply(pair('paris', 'twin')), 'No changes');
  await good('peers delete paris --yes');
  const file = write({});
  writeFileSync(file, await good('compose export'));
  await good(`compose apply ${file} --yes`);
  t.strictSame(names(), ['hq-paris', 'twin-hq']);
});

t.test('a link follows a new gateway of the hub, and no other service is adopted for it', async (t) => {
  const { apply, exported, names } = await cluster(t);
  const own = { name: 'own', keep_source: true, routes: [{ dest_cidr: '172.20.0.0/16' }] };
  await apply({ sites: [HQ, PARIS], services: [between('paris', 'twin', own)] });
  await apply({ sites: [{ ...HQ, gateways: ['twin'] }, PARIS] }, '');
  t.strictSame(names(), ['own', 'paris-hq', 'twin-paris']);
  t.match((await exported()).services, [{ name: 'own', routes: { length: 1 } }]);
});

t.test('--ignore-unreachable skips a new site, and keeps the hub until the new one answers', async (t) => {
  const { apply, names } = await cluster(t);
  const peers = { twin: { name: 'oslo', address: '127.0.0.1:9' } };
  const oslo = { name: 'oslo', networks: ['10.3.0.0/24'] };
  for (const sites of [
    [HQ, PARIS, oslo],
    [{ ...HQ, hub: false }, PARIS, { ...oslo, hub: true }],
  ]) {
    await apply({ peers, sites }, ' --prune --ignore-unreachable');
    t.strictSame(names(), ['hq-paris', 'paris-hq']);
  }
});

t.test('the console undoes the deletion of a route with its sites', async (t) => {
  const { agent, apply, good, run } = await cluster(t);
  await apply({ sites: SITES });
  const add = 'routes add --service paris-hq --source-cidr 10.1.0.0/25 --dest-site';
  t.equal((await run(`${add}=`)).code, 2, 'an unset variable does not widen the route');
  await good(`${add} rome`);
  const from = agent.log.head;
  await good('routes delete 2 --service paris-hq --yes');
  const { client_id, client_secret } = JSON.parse(await good('credentials create --scopes admin --json'));
  const token = await agent.token(client_id, client_secret);
  const { changes } = (await agent.send('GET', `/v1/timeline/difference?from=${from}`, { token })).body;
  t.match(undoCommand(changes[0], changes, { id: '' }), '--source-cidr 10.1.0.0/25 --dest-site rome');
});

t.test('the console shows and undoes the changes of sites and rules', async (t) => {
  const { agent, apply, exported, good } = await cluster(t);
  await apply({ sites: SITES });
  await good('access deny --from paris,10.2.0.128/25 --to hq --ports 22,80 --yes');
  const { client_id, client_secret } = JSON.parse(
    await good('credentials create --scopes history.read --json'),
  );
  const token = await agent.token(client_id, client_secret);
  const before = await exported();
  for (const [line, label, shown] of [
    ['sites link paris rome', 'layout of the sites', 'paris and rome'],
    ['sites connect --branches-reach hub', 'layout of the sites', 'hub'],
    ['sites connect --standby-hub rome', 'layout of the sites', 'rome'],
    ['sites update rome --add-local-networks 10.2.99.0/24', 'site rome', '10.2.99.0/24'],
    ['sites update rome --internet-through hub', 'site rome', 'hub'],
    ['access allow --from rome --to paris', 'access rule 2', 'paris'],
    ['access delete 1', 'access rule 1', '22,80'],
  ]) {
    const from = agent.log.head;
    await good(`${line} --yes`);
    const { changes, effect } = (await agent.send('GET', `/v1/timeline/difference?from=${from}`, { token }))
      .body;
    t.match(changes, { length: 1, 0: { label } }, line);
    t.ok(effect.complete && changes[0].fields.some((one) => (one.after ?? one.before) === shown), shown);
    await good(
      `${undoCommand(changes[0], changes, { id: '' }).replace('arctic ', '').replace(" ''", '=')} --yes`,
    );
    t.strictSame(await exported(), before);
  }
});

t.test('validate names each fault with its place', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const file = join(home.directory, 'cluster.yaml');
  writeFileSync(
    file,
    `version: v1
peers:
  - { name: hq, address: "a:1", role: limited }
  - { name: paris, address: "b:1", client_networks: [10.1.0.0/24] }
  - { name: rome, address: "c:1", client_networks: [10.0.0.0/8] }
sites:
  - { name: hq, hub: true, networks: [10.0.0.0/15], standby_hub: true }
  - { name: paris, hub: true, networks: [10.1.0.0/24], shared_address: 10.1.0.1/24, covers: [rome, hg], links: [hq, paris, rom] }
  - { name: roma, networks: [0.0.0.0/0] }
  - { name: all, gateways: [oslo], networks: [] }
services:
  - name: web
    source_peer: rome
    target_peer: hq
    routes:
      - { dest_site: pariss }
      - { dest_site: hq, dest_cidr: 10.0.0.0/24 }
      - { source_cidr: 10.0.0.0/24, dest_site: null }
      - { dest_site: hq, source_site: all }
`,
  );
  const { code, stdout } = await home.run(['compose', 'validate', file, '--json']);
  t.equal(code, 3);
  matchSnapshot(
    t,
    'compose/site-faults',
    JSON.parse(stdout)
      .errors.map(({ line, column, message }) => `${line}:${column} ${message}`)
      .join('\n'),
  );
});

t.test('both previews show where the internet traffic of a branch goes', async (t) => {
  const { apply, run, write } = await cluster(t);
  await apply({ sites: SITES });
  const effect = async (line: string) =>
    JSON.parse((await run(`${line} --json`)).stdout)
      .effect.changes.map(({ kind, entry, dest_cidr }) => `${kind} ${dest_cidr} at ${entry.name}`)
      .sort();
  const behindHub = { sites: [HQ, PARIS, { ...ROME, internet_through: 'hub' }] };
  const on = await effect('sites update rome --internet-through hub --dry-run');
  t.ok(on.includes('carried 0.0.0.0/0 at rome') && on.includes('carried ::/0 at rome'), String(on));
  t.strictSame(await effect(`compose diff ${write(behindHub)}`), on);
  await apply(behindHub);
  t.match(await apply(behindHub), 'No changes');
  const direct = { sites: [HQ, PARIS, { ...ROME, internet_through: 'uplink' }] };
  const off = await effect('sites update rome --internet-through uplink --dry-run');
  t.ok(off.includes('unencrypted ::/0 at rome') && off.includes('unencrypted 172.16.0.0/12 at rome'));
  t.strictSame(await effect(`compose diff ${write(direct)}`), off);
  const routes = ['0.0.0.0/0', '::/0'].map((dest_cidr) => ({ dest_cidr, priority: 0 }));
  const services = [between('rome', 'hq', { name: 'rome-internet', routes })];
  t.match(await run(`compose diff ${write({ ...direct, services })}`), {
    stderr: /'rome-internet' is a connection to the hub.*Remove the entry/s,
  });
  t.match(await run(`compose validate ${write({ sites: [{ ...HQ, internet_through: 'hub' }] })}`), {
    stderr: /it is the hub/,
  });
});
