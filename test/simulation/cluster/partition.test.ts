/** Both sides of a partition make changes. Afterwards each host tells what it had in force, which write won, and under which number. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { SILENCE } from '../../cluster/manual.ts';
import { atDesk } from './desk.ts';

/** `late` has the changes that were made before a time, and took effect on the host after it. */
const DELETION = { type: 'route.deleted', origin_name: 'rome', actor_name: 'rome-admin' };

await t.test('questions after a partition', (t) =>
  atDesk(t, 'full', async (desk) => {
    const { acts, call, file, json, peers, request, run, settle, show, sleep, snapshot, time, world } = desk;
    const addRoute = (site, service, dest_cidr) =>
      call(site, 'POST', `${service}/routes`, { routes: [{ priority: 100, dest_cidr }] });
    const create = (name, network, exit = 'london') => desk.addService(name, 'hq', exit, network);
    const networksOf = async (service) =>
      (await call('hq', 'GET', service)).routes.map(({ dest_cidr }) => dest_cidr);

    const web = await create('web', '10.10.0.0/24');
    const payroll = await create('payroll', '10.20.0.0/24');
    const auditor = await call('hq', 'POST', '/v1/credentials', { name: 'auditor', scopes: ['audit.read'] });
    const asAuditor = `--token ${await desk.tokenOf('hq', auditor)}`;
    const audit = async (site, line) =>
      desk.transcript.add(`${site}$ arctic audit ${line}`, await run(site, `audit ${line} ${asAuditor}`));
    await settle();
    const before = time();
    const heal = await acts.cut(['rome/wan0']);
    for (const change of [
      () => call('rome', 'DELETE', `${payroll}/routes/1`),
      () => addRoute('rome', web, '10.11.0.0/24'),
      () => call('rome', 'PUT', web, { bandwidth_limit_mbps: 10 }),
      () => addRoute('hq', web, '10.12.0.0/24'),
      () => call('hq', 'PUT', web, { bandwidth_limit_mbps: 50 }),
    ])
      await sleep(1_000).then(change);
    await sleep(2_000);
    const during = time();
    await sleep(SILENCE);
    await audit('hq', `export --until ${during} --file ./1.jsonl`);
    t.same(
      (await json('hq', 'audit verify ./1.jsonl')).unheard.map(({ name }) => name),
      ['rome'],
    );
    await heal();
    await sleep(SILENCE);
    const after = time();

    for (const [site, start] of [
      ['hq', `--since ${new Date(Date.parse(during) + 1).toISOString()}`],
      ['london', '--after ./1.jsonl'],
    ]) {
      await audit(site, `export ${start} --file ./2.jsonl`);
      t.match(
        readFileSync(file('2.jsonl'), 'utf8'),
        '"route.deleted"',
        'the next export has the late change',
      );
      const { sound, series_faults } = await json('hq', 'audit verify ./1.jsonl ./2.jsonl');
      t.strictSame([sound, series_faults], [true, []], `${start} on ${site}`);
    }
    snapshot('partition/audit');

    const which = `which 10.20.0.10 --at ${during}`;
    t.has(await json('hq', which), {
      past: { route: { service: 'payroll' } },
      now: { route: null },
      late: { changes: [DELETION] },
    });
    t.has(await json('rome', which), { past: { route: null } }, 'each host uses the state that it had');
    const access = `history 10.20.0.0/24 --at ${during}`;
    t.has(await json('hq', access), { access: [{ closed: DELETION }], late: { changes: [DELETION] } });
    for (const at of [before, after])
      for (const path of [
        `which?address=10.20.0.10&at=${at}`,
        `history?of=10.20.0.0/24&since=${at}&until=${at}`,
      ])
        t.equal((await call('hq', 'GET', `/v1/${path}`)).late, null, 'no note outside the partition');
    await show('hq', which);
    await show('rome', which);
    await show('hq', access);
    snapshot('partition/state-in-force');

    const diff = `replay --diff-with ${during} --until ${after} --projection routes`;
    const list = `events list --entity payroll --origin rome --since ${during}`;
    t.equal((await json('hq', diff)).changes.length, 0, 'every change was made before that time');
    t.ok((await json('hq', `${diff} --effective`)).changes.some(({ kind }) => kind === 'removed'));
    t.strictSame(await json('hq', list), []);
    t.has(await json('hq', `${list} --effective`), [DELETION]);
    const database = join(world.host('hq').env.DATA_DIR, 'arctic.db');
    t.strictSame(await run('hq', `${diff} --db ${database}`), await run('hq', diff), 'a file answers alike');
    for (const line of [diff, `${diff} --effective`, list, `${list} --effective`]) await show('hq', line);
    snapshot('partition/either-time');

    const [lost, won] = await json('rome', 'events list --entity web --type service.updated');
    const conflict = [{ field: 'bandwidth_limit_mbps', winner: won.id }];
    t.has(lost, { origin_name: 'rome', overridden: conflict });
    t.has((await json('hq', 'history web')).events.find(({ id }) => id === lost.id).lost, conflict);
    for (const line of ['history web', 'which 10.10.0.10', 'status']) await show('hq', line);
    await show('rome', 'history web');
    for (const site of ['hq', 'rome'])
      for (const line of [
        'events list --entity web --type service.updated',
        'events tail --after 0 --type service.updated',
        `compose rollback --to ${before} --dry-run`,
      ])
        await show(site, line);
    for (const { id } of [lost, won]) {
      const { stdout, ...rest } = await run('hq', `events get ${id}`);
      const outcome = stdout.replaceAll(/^(?!.*bandwidth_limit_mbps (lost|in force)).*\n/gm, '');
      desk.transcript.add(`hq$ arctic events get ${id} (only the outcome)`, { ...rest, stdout: outcome });
    }
    snapshot('partition/lost-write');

    await show('hq', 'history web/2');
    t.equal((await show('hq', 'routes update 2 --service web --priority 1')).code, 1);
    const refusal = await show('hq', 'routes delete 2 --service web --yes');
    const own = /(rte_\w+) \(anywhere -> 10\.12\./.exec(refusal.stderr)?.[1];
    t.has(await json('hq', `routes delete ${own} --service web --yes`), { deleted: 4_294_967_298 });
    t.has(JSON.parse((await request('hq', 'DELETE', `${web}/routes/2`)).text), { code: 'AMBIGUOUS' });
    await show('hq', 'routes delete 2 --service web --yes');
    t.same(await networksOf(web), ['10.10.0.0/24', '10.11.0.0/24'], 'an ambiguous number changes no route');
    snapshot('partition/ambiguous-number');

    await settle();
    await show('hq', `compose rollback --to ${during} --dry-run`);
    const shown = await call('hq', 'GET', `/v1/timeline/difference?from=${during}`);
    t.has(shown.late, { host: 'hq', changes: [DELETION] });
    const rollback = await show(
      'rome',
      `compose rollback --to ${shown.from.position} --peer ${peers.hq} --yes`,
    );
    t.equal(rollback.code, 0);
    t.same(
      [await networksOf(web), await networksOf(payroll)],
      [['10.10.0.0/24', '10.12.0.0/24'], ['10.20.0.0/24']],
      'a rollback to the position that the console shows restores that state, from any host',
    );
    t.has(await json('hq', `compose rollback --to ${during} --effective`), { changed: false });
    await show('hq', `compose rollback --to ${during} --effective`);
    snapshot('partition/rollback');

    await acts.stop('hq', 'kill');
    await settle();
    await acts.start('hq');
    await settle();
    await run('london', `services delete ${web.split('/').at(-1)} --yes ${asAuditor}`);
    await run('hq', `audit export --format report --file ./report.csv ${asAuditor}`);
    await run('hq', `audit export --file ./all.jsonl ${asAuditor}`);
    t.has(await json('hq', 'audit verify ./report.csv --against ./all.jsonl'), {
      sound: true,
      report_complete: true,
    });
    const report = readFileSync(file('report.csv'), 'utf8');
    t.match(report, 'service web: unknown, probably NOT encrypted: agent crashed');
    t.match(report, /bandwidth_limit_mbps=10 -- bandwidth limit lost a conflict to the change of .* on hq/);
    t.match(
      (await run('hq', `audit export --format report --peer london ${asAuditor}`)).stdout,
      '/v1/services/web by auditor refused: FORBIDDEN',
    );

    await call('hq', 'PUT', await create('db', '10.30.0.0/24', 'rome'), { name: 'database' });
    await create('db', '10.31.0.0/24');
    await call('hq', 'PUT', `/v1/peers/${peers.rome}`, { name: 'milan' });
    await call('hq', 'DELETE', `/v1/peers/${peers.rome}?force=true`);
    await settle();
    const hasRemoval = (events) => events.some(({ type }) => type === 'peer.removed');
    const db = await json('hq', 'history db');
    t.has(db.matches, [{ name: 'db' }, { name: 'database', former_name: 'db' }]);
    t.ok(hasRemoval(db.events), 'a service has the loss of its exit');
    t.ok(hasRemoval(await json('hq', 'events list --entity database')));
    t.notOk(hasRemoval((await json('hq', 'history web')).events));
    t.has((await json('hq', 'history rome')).matches, [{ name: 'milan', former_name: 'rome' }]);
    for (const line of [
      'history db',
      'events list --actor rome-admin --type route.deleted',
      'events list --actor cli_01JD0000000000000000000000',
    ])
      await show('hq', line);
    snapshot('partition/former-names');
  }),
);
