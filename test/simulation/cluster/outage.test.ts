/** The screens of an engineer on call. The head office has two services to london, and rome carries nothing. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { renderReport, report } from '../../../cli/doctor/report.ts';
import { createStyle } from '../../../cli/output/style.ts';
import { SILENCE } from '../../cluster/manual.ts';
import { atDesk } from './desk.ts';

await t.test('a colleague moves a service, its exit stops, and then its entry dies', (t) =>
  atDesk(t, 'full', async (desk) => {
    const { acts, call, file, json, now, peers, run, settle, show, sleep, snapshot, transcript, world } =
      desk;
    const headOf = async () => (await call('hq', 'GET', '/v1/cluster/status')).log_head;
    await desk.addService('web', 'hq', 'rome', '10.91.2.10/32');
    await desk.addService('payroll', 'hq', 'london', '10.91.2.11/32', { on_failure: 'reject' });
    const colleague = await call('hq', 'POST', '/v1/credentials', { name: 'night-shift' });
    const before = await headOf();
    await settle();
    const token = await desk.tokenOf('london', colleague);
    await run('london', `services update web --target-peer london --token ${token}`);
    await settle();
    const { kernel } = world.host('hq');
    await kernel.other.rt.deleteRule(kernel.state().rules.find(({ priority }) => priority === 92));
    await settle();
    const change = { type: 'service.updated', actor_name: 'night-shift', origin_name: 'london' };
    t.has((await json('hq', 'which 10.91.2.10')).now.route, { service: 'web', target_peer: 'london' });
    t.has((await json('hq', `history 10.91.2.10 --at ${before}`)).access, [
      { target_peer: 'rome', opened: { actor_name: 'hq-admin' }, closed: change },
    ]);
    for (const line of [
      'status',
      'which 10.91.2.10',
      'history web/1',
      `history 10.91.2.10 --at ${before}`,
      'events list --entity web --actor night-shift',
    ])
      await show('hq', line);
    snapshot('outage/who-changed-it');

    for (const line of ['services list', 'drift', 'drift --all', 'peers list', 'peers get london'])
      await show('rome', line);
    snapshot('outage/before');

    await acts.stop('london', 'stop');
    await sleep(SILENCE);
    for (const [name, lines] of Object.entries({
      status: ['status', 'status --all'],
      services: ['services list', 'services get web'],
      history: ['history web', 'history payroll --since 2m', 'history web --since 1'],
      which: ['which 10.91.2.10', 'which 10.91.2.11'],
      drift: ['drift', 'drift --all'],
    })) {
      for (const line of lines) await show(name === 'which' || line === 'drift' ? 'hq' : 'rome', line);
      snapshot(`outage/${name}`);
    }
    const recovery = join(world.host('rome').env.CONFIG_DIR, 'recovery.token');
    await show('rome', `services list --recovery-token-file ${recovery}`);
    snapshot('outage/recovery-token');

    // The command would examine the machine that runs the test, so this report has only the agent's findings.
    const { conditions } = await call('hq', 'GET', '/v1/cluster/status');
    const stdout = renderReport(report({ now: now() }, conditions, []), createStyle(false), 100);
    transcript.add("doctor's report of the conditions of hq", { code: 0, stdout, stderr: '' });
    snapshot('outage/doctor');

    await acts.stop('hq', 'kill');
    await settle();
    await acts.start('hq');
    await sleep(1_000);
    t.match(
      (await run('hq', 'status')).stdout,
      'web: hq -> london, 1 route, not connected: waiting for london',
    );
    await sleep(SILENCE);
    for (const line of ['history web', 'events list --type agent.crashed --peer hq'])
      await show('rome', line);
    snapshot('outage/crash');

    await acts.start('london');
    await sleep(SILENCE);

    // A token from london, used on hq: only the log carries that use across the restore.
    await run('hq', `services list --token ${token}`);
    const head = await headOf();
    const questions = [
      `drift --at ${head}`,
      `history web --until ${head}`,
      `history 10.91.2.10 --at ${head}`,
      `which 10.91.2.10 --at ${head}`,
      `events list --entity web --origin hq --until ${head}`,
      `events get ${head}`,
      `replay --until ${head} --projection routes`,
    ];
    /** Without the lines about the present and about other hosts, which a file cannot know. */
    async function answers(flags = '') {
      const texts = [];
      for (const line of questions) texts.push((await run('hq', `${line}${flags}`)).stdout);
      return texts.map((text) => text.replaceAll(/^(Now:| {2}until| {2}The state at the exit) .*\n/gm, ''));
    }
    const live = await answers();
    for (const text of live) t.match(text, /\w/);
    const [backup, database] = [file('hq.tar.gz'), join(world.host('hq').env.DATA_DIR, 'arctic.db')];
    await run('hq', `backup ${backup}`);
    const heal = await acts.cut(['hq/wan0']);
    for (const line of ['services list', 'history 10.91.2.10', 'drift --all']) await show('rome', line);
    snapshot('outage/silent-entry');
    await acts.stop('hq', 'kill');
    await settle();

    await heal();
    const scratch = file('scratch');
    mkdirSync(scratch);
    const former = tmpdir();
    process.env['TMPDIR'] = scratch;
    const bytes = () => [database, `${database}-wal`, backup].map((path) => readFileSync(path));
    const untouched = bytes();
    for (const path of [database, backup])
      t.strictSame(await answers(` --db ${path}`), live, `${path} answers as the agent did`);
    t.ok(bytes().every((one, at) => one.equals(untouched[at])));

    await run('hq', `audit export --db ${backup} --file ./audit.jsonl`);
    t.has(await json('hq', 'audit verify ./audit.jsonl'), { sound: true, sealed: true, exporter: peers.hq });
    t.has((await json('hq', `which 10.91.2.10 --at now --db ${database}`)).period, { traffic: 'unknown' });
    writeFileSync(file('cut.tar.gz'), readFileSync(backup).subarray(0, 2_000));
    for (const [line, code] of [
      [`drift --db ${backup}`, 0],
      [`which 10.91.2.10 --db ${backup}`, 0],
      [`drift --at now --db ${database}`, 7],
      [`which 10.91.2.10 --at now --db ${database}`, 0],
      ['history web --db ./cut.tar.gz', 1],
      ['history web --db ./none.db', 3],
      ...['--peer london', '--all', '--watch'].map((flag) => [`drift --db ${backup} ${flag}`, 2]),
    ])
      t.equal((await show('hq', line)).code, code, line);
    snapshot('outage/dead-host');
    process.env['TMPDIR'] = former;
    t.strictSame(readdirSync(scratch), [], 'the unpacked key is removed');

    await run('hq', `restore ${backup} --yes`);
    await acts.start('hq');
    await settle();
    const restored = (await json('hq', 'credentials list')).find(({ name }) => name === 'night-shift');
    t.type(restored.last_used_at, 'string');
    await show('hq', 'status');
    snapshot('outage/restored');
  }),
);
