/** `audit export --after`, series, and the check of reports, against the real API and copies of its database. */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { Compile } from 'typebox/compile';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openLog } from '../../../events/log/log.ts';
import { AUDITED_SERIES } from '../../../ops/schema/outputs/history.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createHarness } from '../api/harness.ts';
import { agentStarted, FIRST_PASSES } from '../events/given-log.ts';
import { newIdentity, random } from '../local-peer.ts';
import { createHome } from './run-cli.ts';

t.setTimeout(180_000);
const DAY_MS = 86_400_000;
const SYSTEM = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

t.test('exports and reports across a partition', async (t) => {
  let romeIs: 'active' | 'unreachable' = 'unreachable';
  const agent = createHarness(t, { peerState: () => romeIs });
  const { clock, log } = agent;
  const home = createHome();
  t.teardown(() => home.remove());
  const at = (name: string): string => join(home.directory, name);
  const read = (name: string): string => readFileSync(at(name), 'utf8');
  const { port } = await agent.listening();
  const admin = await agent.bootstrap();
  let who: { client_id: string; client_secret: string } = admin;
  const env = { ARCTIC_URL: `http://127.0.0.1:${port}`, ARCTIC_TOKEN: '' };
  const signIn = async (as = who) => {
    who = as;
    env.ARCTIC_TOKEN = await agent.token(as.client_id, as.client_secret);
  };
  const run = (line: string) =>
    home.run(
      line.split(' ').map((word) => word.replace(/^\.\//, `${home.directory}/`)),
      { env },
    );
  const good = async (line: string) => {
    const result = await run(line);
    if (result.code !== 0) throw new Error(`arctic ${line}: ${result.stderr}${result.stdout}`);
    return result;
  };
  const nextDay = () => {
    clock.advance(DAY_MS);
    return signIn();
  };
  const onError = (error: unknown) => t.error(error);
  const open = (name: string, signer = agent.identity) =>
    openLog({ path: at(name) }, { signer, clock, random, onError });

  // 1 March: rome is cut off and deletes a route, and both sides set the limit.
  await signIn();
  const auditor = JSON.parse(
    (await good('credentials create --name auditor --scopes audit.read --json')).stdout,
  );
  const identity = newIdentity();
  agent.admit('rome', { identity });
  const rome = open('rome.db', identity);
  t.teardown(() => rome.close());
  log.append([{ ...agentStarted, entity: log.origin }], SYSTEM);
  log.append(FIRST_PASSES, SYSTEM);
  const web = JSON.parse(
    (await good('services create --name wéb --target-peer rome --on-failure direct --json')).stdout,
  ).id;
  for (const network of ['10.20.0.0/24', '10.30.0.0/24', '10.40.0.0/24'])
    await good(`routes add --service wéb --priority 1 --dest-cidr ${network}`);
  const route = log.read({ types: ['route.added'] })[0]?.entity;
  clock.advance(1_000);
  const cutOff = [
    { type: 'route.deleted', entity: route, data: { service_id: web } },
    { type: 'service.updated', entity: web, data: { bandwidth_limit_mbps: 10 } },
  ].flatMap((event) => rome.append([event as AnyNewEvent], SYSTEM));
  clock.advance(1_000);
  await good('services update wéb --bandwidth-limit 50');
  mkdirSync(at('backup'));
  for (const file of ['arctic.db', 'arctic.db-wal'])
    copyFileSync(join(dirname(agent.recoveryFile), file), at(`backup/${file}`));
  log.append([{ type: 'service.unreachable', entity: web, data: { reason: 'no answer' } }], SYSTEM);
  clock.advance(36_000);
  log.append([{ type: 'service.reachable', entity: web, data: {} }], SYSTEM);
  await nextDay();
  const first = await good('audit export --until 2026-03-01 --file ./1.jsonl');
  const firstReport = await good('audit export --until 2026-03-01 --annotate --file ./1.csv');
  // Up to 1.11, a plain report had only the events, and no remarks.
  writeFileSync(
    at('plain.csv'),
    read('1.csv')
      .replaceAll(/^.*"(report|traffic)\.\w+".*\r\n/gm, '')
      .replaceAll(/ -- [^"]*/g, ''),
  );
  await good('audit export --until 2026-03-01 --type route.deleted --format csv --file ./deletions.csv');
  // 2 March: rome is back.
  atOnce(log.receiving(identity.peerId, identity.publicKey, cutOff));
  romeIs = 'active';
  await nextDay();
  /** How often a file has each of rome's changes. */
  const hashesIn = (file: string) =>
    cutOff.map(({ hash }) => read(file).split(`"hash":"${hash}","event"`).length - 1);

  await t.test('an export names the members that may owe changes', async (t) => {
    for (const { stderr } of [
      first,
      firstReport,
      await good(`audit export --until 2026-03-01 --db ./backup/arctic.db`),
    ])
      t.match(stderr, /Warning: rome .*heard from.*may be missing/);
    t.match((await good('audit verify ./1.jsonl')).stdout, 'Warning: rome was last heard from 2026-03-01');
    t.notMatch((await good('audit export')).stderr, 'heard from');
  });

  await t.test('the next export has the late changes', async (t) => {
    t.same(hashesIn('1.jsonl'), [0, 0]);
    for (const start of ['--since 2026-03-02', '--after ./1.jsonl', '--after ./1.csv']) {
      const { stderr } = await good(`audit export ${start} --until 2026-03-02 --file ./2.jsonl`);
      t.same(hashesIn('2.jsonl'), [1, 1], start);
      t.match(
        stderr,
        /2 changes from before its period.*\n {2}route .* of wéb deleted \(made 2026-03-01 .* on rome, arrived 2026-03-02/,
      );
      t.match(
        (await good('audit verify ./2.jsonl ./1.jsonl')).stdout,
        /2 files form one continuous history, with no gap and no overlap\.\n$/,
      );
    }
  });

  await t.test('a gap and an overlap are named', async (t) => {
    await good('audit export --after ./2.jsonl --format csv --file ./3.csv');
    await good('audit verify ./1.jsonl ./2.jsonl ./3.csv');
    t.match(await run('audit verify ./1.jsonl ./3.csv'), {
      code: 1,
      stdout: /gap before .*3\.csv: no file has changes 1 to 2 of peer_/,
    });
    await good('audit export --until 2026-03-01 --file ./again.jsonl');
    const { code, stdout } = await run('audit verify ./again.jsonl ./2.jsonl --json');
    t.match(
      [code, JSON.parse(stdout).series_faults],
      [1, [/^overlap: both .*again\.jsonl and .*2\.jsonl have changes 1 to 2/]],
    );
    t.match(await run('audit verify ./deletions.csv ./2.jsonl'), {
      code: 1,
      stdout: 'different --type or --actor',
    });
  });

  await t.test('a filter is kept', async (t) => {
    const { stderr } = await good('audit export --after ./deletions.csv --file ./more.jsonl');
    t.match(stderr, /uses the same filter as .*: without the license, only route.deleted\./);
    t.same(hashesIn('more.jsonl'), [1, 0]);
    await good('audit verify ./deletions.csv ./more.jsonl');
  });

  await t.test('a restored log continues, although it reuses numbers', async (t) => {
    const restored = open('backup/arctic.db');
    restored.append(
      [
        {
          type: 'log.restored',
          entity: restored.origin,
          data: { backup_created_at: '2026-03-01T12:00:00Z', position: restored.head },
        },
      ],
      SYSTEM,
    );
    atOnce(restored.receiving(identity.peerId, identity.publicKey, cutOff));
    restored.close();
    await good('audit export --db ./backup/arctic.db --after ./2.jsonl --file ./restored.jsonl');
    t.match(JSON.parse((await good('audit verify ./restored.jsonl --json')).stdout), { events: 1 });
    t.match(
      (await good('audit verify ./1.jsonl ./2.jsonl ./restored.jsonl')).stdout,
      /reuses the numbers of local events .* restore/,
    );
  });

  await t.test('a file that cannot be continued is refused', async (t) => {
    open('other.db', newIdentity()).close();
    writeFileSync(at('cut.jsonl'), read('1.jsonl').slice(0, -400));
    for (const [line, code, stderr] of [
      ['--after ./cut.jsonl', 1, 'does not verify'],
      ['--after ./absent', 1, 'cannot read'],
      ['--after ./plain.csv', 2, 'has no intact summary'],
      ['--after ./1.jsonl --since 1', 2, 'Leave one out'],
      ['--after ./1.jsonl --file ./1.jsonl', 2, 'the previous export in the series'],
      ['--after ./deletions.csv --type route.added', 2, 'a different --type'],
      ['--after ./1.jsonl --db ./other.db', 2, 'another cluster'],
      ['--annotate --format csv', 2, 'writes a report'],
    ] as const) {
      t.match(await run(`audit export ${line}`), { code, stderr }, line);
    }
  });

  await signIn(auditor);
  await good('audit export --format report --actor first-admin --file ./admin.csv');
  await good('audit export --format report --file ./report.csv');
  await good('audit export --format report --after ./1.csv --file ./2.csv');
  await good('audit export --file ./all.jsonl');
  const report = read('report.csv');
  const check = (text: string | Uint8Array, flags = '') => {
    writeFileSync(at('checked.csv'), text);
    return run(`audit verify ./checked.csv --against ./all.jsonl${flags}`);
  };
  const without = (text: string, part: string): string =>
    text
      .split('\n')
      .filter((line) => !line.includes(part))
      .join('\n');

  await t.test("an auditor's report has periods and losers, and verifies without the license", async (t) => {
    t.match(
      report,
      /service wéb: bypassed and NOT encrypted: exit down \(no answer\); 36 s, until .*"traffic\.direct"/,
    );
    t.match(
      report,
      /bandwidth_limit_mbps=10 -- bandwidth limit lost a conflict to the change of .* by first-admin on first"/,
    );
    t.match(read('2.csv'), /deleted: anywhere -> 10\.20\.0\.0\/24 -- arrived late, 2026-03-02/);
    t.match(await check(report), {
      code: 0,
      stdout: /without the license.*The report includes every event in its time range/s,
    });
    t.notMatch((await check(report)).stdout, 'not checked');
    t.match(await check(read('admin.csv')), { code: 0, stdout: 'only by cli_' });
    t.match(await check(read('1.csv')), {
      code: 0,
      stdout: /2 events of its period, which arrived after it was written/,
    });
    for (const files of ['./2.csv ./1.csv --against ./all.jsonl', './1.jsonl ./2.jsonl']) {
      const verdict = JSON.parse((await good(`audit verify ${files} --json`)).stdout);
      t.same([...Compile(AUDITED_SERIES).Errors(verdict)], [], 'the JSON is as published');
    }
    t.match(await run('audit verify ./report.csv ./2.csv --against ./all.jsonl'), {
      code: 1,
      stdout: 'overlap',
    });
  });

  await t.test('no row can be removed or altered', async (t) => {
    const lines = report.split('\n').slice(0, -1);
    for (let line = 1; line < lines.length; line += 1)
      t.equal((await check(lines.toSpliced(line, 1).join('\n'))).code, 1, `without line ${line + 1}`);
    t.match(
      (await check(without(report, '"route.deleted"'))).stdout,
      /a row is missing: .* route 1 of wéb deleted.*on rome/,
    );
    for (const [text, other] of [
      [/ -- bandwidth limit lost[^"]*/, ''],
      ['36 s', '1 s'],
      ['5 nodes', '9 nodes'],
      ['""types"":null', '""types"":[]'],
      ['end of the report', 'end'],
    ] as const)
      t.equal((await check(report.replace(text, other))).code, 1, String(text));
  });

  await t.test('a report without a stated period is checked as far as it can be', async (t) => {
    const text = read('plain.csv');
    t.match(await check(text), { code: 0, stdout: 'cannot check whether rows are missing' });
    t.match(await check(without(text, '10.30.0.0')), {
      code: 1,
      stdout: /a row is missing: .*route 2 added/,
    });
    t.match(await check(without(text, '"service.created"')), {
      code: 0,
      stdout: /no row for .*\n.*service wéb created/,
    });
    t.match(await check(text, ' --until 2026-03-01'), {
      code: 1,
      stdout: /a row is missing: .*route 1 of wéb deleted/,
    });
    t.match(await check(text, ' --until 5'), {
      code: 0,
      stdout: 'The report includes every event in its time range',
    });
  });

  await t.test('a spreadsheet may save the same cells in its own way', async (t) => {
    const rows = report
      .slice(1)
      .trimEnd()
      .split('\r\n')
      .map((line) => [...line.matchAll(/"((?:[^"]|"")*)"/g)].map(([, cell = '']) => cell));
    const saved = (delimiter: string, end: string, all = rows): string =>
      all
        .map((row) =>
          row
            .map((cell) => (cell.includes(delimiter) || cell.includes('"') ? `"${cell}"` : cell))
            .join(delimiter),
        )
        .join(end);
    for (const [name, file] of Object.entries({
      LibreOffice: `${saved(',', '\n')}\n`,
      'Excel in German': `\ufeff${saved(';', '\r\n')}\r\n;;;;;;;;;\r\n`,
      'with tabs': saved('\t', '\r\n'),
      'sorted, with a hint': `sep=,\r${saved(',', '\r', [rows[0] ?? [], ...rows.slice(1).reverse()])}`,
    }))
      t.match(
        await check(file),
        { code: 0, stdout: 'The report includes every event in its time range' },
        name,
      );
    for (const file of [Buffer.from(saved(';', '\r\n'), 'latin1'), Buffer.from(report, 'utf16le')])
      t.match(await check(file), { code: 1, stdout: ':1: the file is not in UTF-8' });
    t.match(
      await check(
        saved(
          ',',
          '\n',
          rows.map((row, line) => (line === 3 ? [...row, 'approved'] : row)),
        ),
      ),
      { code: 1, stdout: ':4: the line is not a row' },
    );
  });

  await t.test(
    'the reason of a new license is withheld with it, and a report of any release verifies',
    async (t) => {
      const [{ type, entity, data }] = log.read({ types: ['license.installed'] });
      const reason = { type: 'change.explained', entity: log.origin, data: { reason: 'renewed', events: 1 } };
      log.append([reason, { type, entity, data }], SYSTEM);
      const { stdout } = await good('audit export --format report --type change.explained');
      await good('audit export --file ./all.jsonl');
      t.match(await check(stdout), { code: 0 });
      const [head, row = ''] = stdout.split('\r\n');
      const cells = row.split('","');
      const worded = (words: string) => `${head}\r\n${cells.with(4, words).join('","')}`;
      t.match(
        await check(worded('change.explained of first (of a newer Arctic): events=1, reason=renewed')),
        {
          code: 0,
          stdout: 'could not check the contents of 1 row',
        },
      );
      t.match(await check(worded('another reason')), { code: 1, stdout: 'column Event differs' });
    },
  );
});
