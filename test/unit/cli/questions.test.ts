/** Status, which, history, names and the audit report, against the real API over three days of a real log. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { createHarness } from '../api/harness.ts';
import { agentStarted, FIRST_PASSES } from '../events/given-log.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);
const DAY_MS = 86_400_000;

t.test('questions about the past', async (t) => {
  const agent = createHarness(t);
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.listening();
  const at = (name: string): string => join(home.directory, name);
  const read = (name: string): string => readFileSync(at(name), 'utf8');
  const env: Record<string, string> = {};
  const words = (line: string) => line.split(' ').map((word) => word.replace(/^\.\//, `${home.directory}/`));
  const run = (line: string, answers?: readonly string[]) =>
    home.run(words(line), { env, ...(answers && { answers }) });
  const good = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await run(line);
    if (code !== 0) throw new Error(`arctic ${line}: ${stderr}${stdout}`);
    return stdout;
  };
  const json = async (line: string) => JSON.parse(await good(`${line} --json`));
  const nextDayAs = async (who: { client_id: string; client_secret: string }) => {
    agent.clock.advance(DAY_MS);
    env['ARCTIC_TOKEN'] = await agent.token(who.client_id, who.client_secret);
  };

  const license = agent.license();
  writeFileSync(at('license.json'), JSON.stringify(license));
  await good(`bootstrap --url http://127.0.0.1:${port} --license-file ./license.json --name sydney`);
  await good('peers add london.example:8080 --name london');
  await good('peers add zurich.example:8080 --name zurich');
  await good('peers update zurich --name zürich');
  const team = await json('credentials create --name network-team');
  const night = await json('credentials create');
  agent.log.append([agentStarted, ...FIRST_PASSES], {
    actor: { kind: 'system', id: null, address: null },
    correlationId: 'test',
  });
  await good('services create --name web --target-peer london --on-failure direct');
  await good('routes add --service web --priority 100 --dest-cidr 10.2.0.0/16');
  await nextDayAs(team);
  await good('services create --name lab --target-peer london --on-failure direct');
  await good('routes add --service lab --priority 1 --source-cidr 10.1.7.0/24 --dest-cidr 10.0.0.0/8');
  await nextDayAs(night);
  await good('services update web --target-peer zürich');
  await good('services delete lab --yes');
  await good('audit export --format report --file ./early.csv');
  await good(`credentials rename ${night.client_id} =night;@shift`);
  const by = (name: string) => `by ${name} on sydney, from 127.0.0.1`;

  await t.test('history', async (t) => {
    t.equal(
      (await good('history web')).replace(
        / {2}The state at the exit (london|zürich) is unknown: this host has no copy.*\n/g,
        '',
      ),
      `History of service web
  2026-03-01 12:00:00 UTC  service web created: sydney -> london over tcp (${by('sydney-admin')})
  2026-03-01 12:00:00 UTC  route 1 added to web: anywhere -> 10.2.0.0/16, priority 100 (${by('sydney-admin')})
  2026-03-03 12:00:00 UTC  service web changed: target peer from london to zürich (${by('=night;@shift')})

Incidents
  None at sydney.
`,
    );
    t.equal(
      (await good('history 10.2.3.0/24 --at 2026-03-02')).split('\n\n')[0],
      `Access to 10.2.3.0/24 since 2026-03-02 00:00:00 UTC until 2026-03-02 23:59:59 UTC, as in force on sydney
  Any client at sydney could reach 10.2.0.0/16 through london (route 1 of web)
    allowed 2026-03-01 12:00:00 UTC ${by('sydney-admin')}
    ended 2026-03-03 12:00:00 UTC ${by('=night;@shift')}
  10.1.7.0/24 at sydney could reach 10.0.0.0/8 through london (route 1 of lab)
    allowed 2026-03-02 12:00:00 UTC ${by('network-team')}
    ended 2026-03-03 12:00:00 UTC ${by('=night;@shift')}`,
    );
    t.hasStrict(await json('history 10.2.0.1 --since 2026-03-04'), {
      access_count: 1,
      access: [{ target_peer: 'zürich', closed: null }],
    });
    t.match(await good('history 10.2.0.0/16 --at 2026-02-28'), 'Nobody: no route');
    t.match(await good('history 2001:db8::/32'), 'Nobody: no route');
    t.match(
      await good('history lab/1'),
      /^History of route lab\/1\n.*\n.*route 1 added.*\n.*service lab deleted/,
    );
    t.match(await good('history london'), /^History of peer london\n.*peer london admitted/);
    t.match(await run('history web -n 1'), {
      stdout: /^.*\n.*changed.*\n\n/,
      stderr: 'newest 1 of 3 events',
    });
    t.match(await run('history WEB'), { code: 0, stderr: "Did you mean 'web'?" });
    t.match(await run('history 10.2.0.1/16'), { code: 2, stderr: 'the network is 10.2.0.0/16' });
  });

  await t.test('which', async (t) => {
    const then = await json('which 10.2.0.10 --from 10.1.7.7 --at 2026-03-02');
    t.hasStrict(then.past, {
      route: { service: 'lab', events: [{ actor_name: 'network-team' }] },
      others: [{ service: 'web', target_peer: 'london', reason: 'outranked' }],
    });
    t.hasStrict(then.now, { route: { service: 'web', target_peer: 'zürich' }, other_count: 0 });
    const { past } = await json('which 10.2.0.10 --at 2026-03-02');
    t.hasStrict(past, { route: { service: 'web' }, others: [{ service: 'lab', reason: 'other_source' }] });
    t.equal(past.route.events.length, 2, 'the later change is not part of that day');
    t.equal(
      await good('which 10.3.0.1'),
      "10.3.0.1 on sydney: no route\nNow: not through Arctic; the host's own routing applies\n",
    );
    for (const bad of ['web', '10.2.0.0/16', '10.2.0.1 --from 2001:db8::1', 'fe80::1%eth0'])
      t.equal((await run(`which ${bad}`)).code, 2, bad);
  });

  await t.test('names and filters', async (t) => {
    t.match(
      await good('events list --entity lab --actor network-team'),
      /^ +\d+ {2}2026-03-02 12:00:00 UTC {2}sydney\/network-team {2}service lab created.*\n.*\n.*\n.*route 1 added to lab.*\n$/,
    );
    const query = 'entity=lab&origin=sydney&actor=network-team&since=yesterday&until=2h';
    t.equal(
      (await agent.send('GET', `/v1/events?${query}`, { token: env['ARCTIC_TOKEN'] })).body.events.length,
      1,
    );
    t.match(await run('events list --entity wbe --json'), {
      code: 0,
      stdout: /^\[\]\n$/,
      stderr: "Did you mean 'web'?",
    });
    t.match((await run('events list --since 10m')).stderr, /^Note: --since 10m is [\d :-]+ UTC\./);
    for (const range of ['--since 2026-03-02 --until 2026-03-02', '--since 7 --until 9']) {
      const lines = (await good(`audit export ${range}`))
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line));
      t.same(
        (await json(`events list ${range}`)).map(({ hash }: { hash: string }) => hash),
        lines.filter(({ kind }) => kind === 'event').map(({ hash }) => hash),
        range,
      );
    }
    t.match(await good('routes list'), /^SERVICE .*\nweb +1 +100 +- +10\.2\.0\.0\/16\n$/);
    t.match(await good('credentials list'), /sydney-admin .*\n.* network-team /);
    t.match((await run('credentials create --name Network-Team')).stderr, 'is already used by credential');
    t.equal((await run('credentials create --name system')).code, 2);
    const narrow = {
      ARCTIC_TOKEN: await agent.token(team.client_id, team.client_secret, 'credentials.write peers.read'),
    };
    t.match(
      (await home.run(['credentials', 'rename', team.client_id, 'x'], { env: narrow })).stderr,
      'scopes that yours lacks',
    );
    t.match(await home.run(['status'], { env: narrow }), {
      code: 0,
      stdout: /Peers:.*Services:\n {2}not available: .*services\.read/s,
    });
  });

  await t.test('the license stays out unless asked for', async (t) => {
    for (const source of ['', ` --db ${join(dirname(agent.recoveryFile), 'arctic.db')}`])
      for (const filter of ['', ' --format csv', ' --type cluster.created', ' --until 1']) {
        t.match(await run(`audit export${source}${filter} --with-license`), {
          stdout: license.signature,
          stderr: 'contains the license',
        });
        const { stderr } = await run(`audit export${source}${filter} --file ./safe`);
        t.notMatch(stderr, 'contains the license');
        t.notOk(read('safe').includes(license.signature));
        t.match(await good('audit verify ./safe'), /without the license.*verifies/s);
      }
    t.notMatch(await good('audit export --without-license'), license.signature, 'the flag of 1.11');
  });

  await t.test('an export explains its surprises', async (t) => {
    t.match(await run('audit export --file ./x.csv --since 1772355600'), {
      code: 0,
      stderr: /write --since @1772355600.*is written as JSON Lines.*is empty/s,
    });
    t.match(await run('audit export --file ./x.csv --format report --since 9 --until 7'), {
      code: 0,
      stderr: /was replaced.*--since is later than --until/s,
    });
    const before = read('x.csv');
    t.match(await run('audit export --file ./x.csv', ['n']), { code: 1, stderr: 'Replace it?' });
    t.equal(read('x.csv'), before);
  });

  await t.test('report', async (t) => {
    const report = await good('audit export --format report');
    t.ok(report.startsWith('\ufeff"Time","Actor","Source address"'));
    t.match(
      report,
      `"2026-03-03 12:00:00 UTC","'=night;'@shift","127.0.0.1","sydney","service web changed: target peer from london to zürich","target peer: london","target peer: zürich"`,
    );
    t.notMatch(report, /[";][=+@-]/);
    t.notOk(report.includes(license.signature));
    await good('audit export --file ./all.jsonl');
    const verify = (text: string) => {
      writeFileSync(at('report.csv'), text);
      return run('audit verify ./report.csv --against ./all.jsonl');
    };
    const { code, stdout } = await verify(report);
    const [, rows, events] = /has (\d+) rows\. The export .* has (\d+) events/.exec(stdout) ?? [];
    t.same([code, Number(events) - Number(rows)], [0, 1], "the later export also has the report's export");
    t.equal((await verify(read('early.csv'))).code, 0, 'a name given later does not outdate a report');
    t.match(await verify(report.replace('"network-team"', '"sydney-admin"')), {
      code: 1,
      stdout: /report\.csv:\d+: column Actor differs/,
    });
    t.match(await verify(report.replace(/[0-9a-f]"\r\n/, 'x"\r\n')), {
      code: 1,
      stdout: 'no event with this hash',
    });
    t.match(await run('audit verify ./report.csv'), { code: 2, stderr: '--against EXPORT' });
    t.match(await run('audit verify ./report.csv --against ./safe'), {
      code: 2,
      stderr: 'needs a full export',
    });
  });

  await t.test('a choice about local networks is told, the default of a new route is not', async (t) => {
    await good('routes update 1 --service web --include-local');
    for (const question of ['history web/1', 'status --since 1'])
      t.same(
        (await good(question)).match(/local networks.* of \w+/g),
        ['local networks included in route 1 of web'],
        question,
      );
  });

  await t.test('status fits one screen', async (t) => {
    for (let n = 0; n < 9; n += 1) await good(`services create --name service-${n} --target-peer london`);
    const { stdout } = await run('status --no-color', []);
    const lines = stdout.trimEnd().split('\n');
    t.ok(lines.length <= 23 && lines.every((line) => line.length <= 80), 'of 80x24');
    t.match(stdout, /more in 'arctic status --details'\n.*service service-8 created/);
    t.match(
      await good('status --details'),
      'service web changed: target peer from london to zürich',
      'a flag gives the rest',
    );
  });
});

t.test('arctic alone fits a screen, and habits lead to the right command', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const lines = (await home.run([])).stdout.trimEnd().split('\n');
  t.ok(lines.length <= 23 && lines.every((line) => line.length <= 80));
  for (const [typed, meant] of [
    ['top', 'arctic services top'],
    ['route get 10.2.0.10', 'arctic which ADDRESS'],
    ['services create web', '--name web'],
  ] as const)
    t.match(await home.run(typed.split(' ')), { code: 2, stderr: `Did you mean '${meant}'?` });
});
