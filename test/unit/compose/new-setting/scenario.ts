/** Runs with the rows of `rows.ts`, which no other code knows. */
import t from 'tap';
import { Fold } from '../../../../projections/fold.ts';
import { createChanges } from '../../../../projections/history/change.ts';
import { decideChanges } from '../../../../src/commands/changes.ts';
import { undoCommand } from '../../../../src/console/undo.ts';
import { cluster } from '../played-cluster.ts';

const BY = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

async function withService(t) {
  const played = await cluster(t, '2.1.0');
  await played.good('services create --name web --source-peer paris --target-peer hq');
  await played.good('routes add --service web --dest-cidr 10.2.0.0/16');
  await played.good('sites create rome --gateways rome --networks 10.3.0.0/24');
  const { views } = played.agent;
  const peer = (name: string) => views.peers.list().find((one) => one.name === name);
  return { ...played, peer, web: () => views.services.list()[0] };
}

t.test('flags, events, views, history, compose, rollback and undo follow from a row', async (t) => {
  const { agent, good, run, exported, apply, web, peer } = await withService(t);
  const { log, views } = agent;
  const values = () => [
    web().idle_minutes,
    web().logged,
    views.routes.ofService(web().id)[0].counted,
    peer('paris').labels,
    views.sites().all[0].tier,
  ];
  const SET = [9, true, true, ['a', 'b'], 'gold'];
  const before = log.head;
  await good('services update web --idle 9 --logged');
  await good('routes update 1 --service web --counted');
  await good('peers update paris --labels a,b');
  await good('sites update rome --tier gold');
  t.strictSame(values(), SET);
  t.strictSame(
    log.read({ after: before }).map(({ type, data }) => [type, Object.keys(data).sort().join()]),
    [
      ['service.settings_set', 'idle_minutes'],
      ['service.settings_set', 'logged'],
      ['route.settings_set', 'counted,routes,service_id'],
      ['peer.settings_set', 'labels'],
      ['site.settings_set', 'tier'],
    ],
  );
  t.match(await run('services update web --idle 61'), { code: 2, stderr: '--idle must be at most 60' });
  t.match(JSON.parse(await good('services get web --json')), {
    idle_minutes: 9,
    routes: [{ counted: true }],
  });
  t.match(await good('peers get paris'), /Labels: +a, b/);
  t.match(await good('sites list'), /TIER.*gold/s);
  const history = await good('history');
  for (const words of [/idle.minutes.* 9/, /counted=true/, /labels.*a, ?b/, /tier.*gold/])
    t.match(history, words);

  const fold = new Fold();
  for (const event of log.read({ stream: 'config' })) fold.apply(event);
  t.match(Fold.decode(fold.encode()).services.list(), [{ idle_minutes: 9 }], 'a snapshot has it');

  const token = (await good('credentials token --scopes admin')).trim();
  const { changes } = (await agent.send('GET', `/v1/timeline/difference?from=${before}`, { token })).body;
  t.match(changes.map((one) => undoCommand(one, changes, { id: '' })).sort(), [
    /^arctic peers update \S+ --labels ''$/,
    /^arctic routes update 1 --service \S+ --no-counted$/,
    /^arctic services update \S+ --idle 5 --no-logged$/,
  ]);

  const file = await exported();
  t.match(file, {
    peers: { paris: { labels: ['a', 'b'] } },
    sites: [{ tier: 'gold' }],
    services: [{ idle: 9, logged: true, routes: [{ counted: true }] }],
  });
  await good(`compose rollback --to ${before} --yes`);
  t.strictSame(values().filter(Boolean), []);
  await apply(file);
  t.strictSame(values(), SET);
});

t.test('a setting waits until every member runs the release in its row', async (t) => {
  const { agent, good, run, web, peer } = await withService(t);
  agent.log.append([{ type: 'peer.updated', entity: peer('twin').id, data: { version: '2.0.0' } }], BY);
  t.match(await run('services update web --idle 9'), {
    code: 2,
    stderr: /needs v2\.1\.0 on every member, but twin runs 2\.0\.0/,
  });
  await good('services update web --idle 5 --class low');
  t.equal(web().traffic_class, 'low', 'a default that is only named holds nothing back');
  t.same(agent.log.read({ types: ['service.settings_set'] }), []);
});

t.test("a later release's setting or value is stored, and changes nothing", async (t) => {
  const { agent, good, web } = await withService(t);
  const unread = [{ later: 1 }, { idle_minutes: 61 }, { name: 'other' }, { logged: true, later: 1 }, {}];
  agent.log.append(
    [...unread, { idle_minutes: 7 }].map((data) => ({
      type: 'service.settings_set',
      entity: web().id,
      data,
    })),
    BY,
  );
  t.strictSame([web().name, web().idle_minutes, web().logged], ['web', 7, undefined]);
  t.equal((await good('events list --type service.settings_set')).match(/not read/g).length, unread.length);
});

t.test('the export of an earlier release is recomputed without the setting', async (t) => {
  const { agent, good } = await withService(t);
  await good('services update web --idle 9');
  const lastChange = (fold?: number) => {
    const changes = createChanges();
    if (fold) changes.follow(fold);
    return agent.log.read({ stream: 'config' }).map(changes.take).at(-1).after;
  };
  const FOLD_OF_1_11 = 195_747_214;
  t.strictSame([lastChange(), lastChange(FOLD_OF_1_11)], [{ idle_minutes: 9 }, {}]);
});

t.test('a limited member changes only the settings whose rows allow it, on its own services', async (t) => {
  const { agent, good, web, peer } = await withService(t);
  await good('peers update paris --role limited --reach 10.2.0.0/16');
  const other = JSON.parse(await good('services create --name other --target-peer rome --json'));
  const asParis = (change: object) =>
    agent.executor.executeInSlices({ ...BY, site: { id: peer('paris').id, spend() {} } }, (views, at) =>
      decideChanges(views, [change], at),
    );
  const { id } = web();
  await asParis({ kind: 'update_service', id, settings: { logged: true } });
  t.ok(web().logged);
  for (const change of [
    { kind: 'update_service', id, settings: { idle_minutes: 9, logged: false } },
    { kind: 'update_service', id: other.id, settings: { logged: true } },
    { kind: 'update_route', service: id, number: 1, settings: { counted: true } },
    { kind: 'update_peer', id: peer('paris').id, settings: { labels: ['a'] } },
  ])
    await t.rejects(asParis(change), { code: 'FORBIDDEN' });
});
