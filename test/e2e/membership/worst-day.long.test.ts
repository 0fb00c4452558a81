/** The only full member of branches behind NAT goes back in time. One branch runs the last release, and nobody touches a branch. */
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually, type Member, obtainToken } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

const REASON = 'wrong snapshot on Monday';

t.test('the head office of a star', { timeout: 900_000 }, async (t) => {
  const released = await releaseCommand('1.11.0');
  const cluster = await createCluster({
    agents: ['entry', 'exit', 'shop'],
    lines: { entry: 'cgnat', shop: 'cgnat' },
    join: false,
    env: { HEARTBEAT_SECONDS: '1' },
    programOf: async ({ name }) => (name === 'entry' ? released : arcticCommand()),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [entry, hq, shop] = [member(0), member(1), member(2)];
  const { dataDir, configDir, host } = hq.agent;
  const run = operator(cluster, 1);
  const atHq = (...argv: string[]) =>
    run(...argv, '--recovery-token-file', join(configDir, 'recovery.token'));
  const get = async (by: Member, path: string) => JSON.parse(await callerOf(by)('GET', path));
  const servicesOf = async (by: Member): Promise<string[]> =>
    (await get(by, '/v1/services')).services.map(({ name }: { name: string }) => name).sort();
  const until = (what: string, check: () => Promise<boolean>) =>
    eventually(what, () => check().catch(() => false), 90_000);
  const conditionOf = async (by: Member, wanted: string) =>
    (await get(by, '/v1/cluster/status')).conditions.find(({ code }: { code: string }) => code === wanted);
  const eventsOf = async (by: Member, type: string) => (await get(by, `/v1/events?type=${type}`)).events;
  const create = (name: string) =>
    until(`${name} is accepted`, async () => {
      const argv = ['--name', name, '--source-peer', 'shop', '--target-peer', 'exit'];
      return (await atHq('services', 'create', ...argv)).code === 0;
    });
  const everywhere = (...names: string[]) =>
    until(`all hosts have ${names}`, async () =>
      (await Promise.all([entry, hq, shop].map(servicesOf))).every((all) => `${all}` === `${names.sort()}`),
    );
  const setLine = (site: string, state: 'up' | 'down') =>
    lab.exec('core', [
      'ip',
      'route',
      state === 'up' ? 'del' : 'add',
      'blackhole',
      lab.host(site).address.ipv4,
    ]);
  const replaceDisk = (from?: string) =>
    lab.restartAgent('exit', async () => {
      rmSync(dataDir, { recursive: true });
      if (from === undefined) t.match(await run('restore', backup, '--yes'), { code: 0 });
      else cpSync(from, dataDir, { recursive: true });
    });
  const takeSnapshot = async (name: string): Promise<string> => {
    const path = join(host.directory, name);
    await lab.restartAgent('exit', async () => cpSync(dataDir, path, { recursive: true }));
    return path;
  };

  const backup = join(host.directory, 'first.tar.gz');
  t.match(await atHq('cluster', 'close'), { code: 0 });
  t.match(await run('backup', backup, '--yes'), { code: 0 });
  for (const index of [0, 2]) {
    const invited = await atHq(
      'peers',
      'invite',
      '--role',
      'limited',
      '--reach',
      SERVER_NETWORK.ipv4,
      '--json',
    );
    t.match(await operator(cluster, index)('peers', 'add', JSON.parse(invited.stdout).token), { code: 0 });
  }
  await atHq('services', 'create', '--name', 'main', '--source-peer', 'entry', '--target-peer', 'exit');
  await atHq('routes', 'add', '--service', 'main', '--priority', '100', '--dest-cidr', SERVER_NETWORK.ipv4);
  const isCarried = await serveSourceEcho(lab);
  t.ok(await isCarried('tcp'));
  await everywhere('main');

  await t.test(
    'returns from a backup that is older than every branch, through the one of the last release',
    async (t) => {
      await setLine('shop', 'down');
      await replaceDisk();
      t.ok(await isCarried('tcp'));
      await until('the silent branch is named', async () =>
        /no response from shop\./.test((await conditionOf(hq, 'changes-refused')).text),
      );
      await setLine('shop', 'up');
      await create('one');
      await everywhere('main', 'one');
    },
  );

  await t.test('is changed after a snapshot, notices it, and rewinds', async (t) => {
    const credential = async (name: string) =>
      JSON.parse((await atHq('credentials', 'create', '--name', name, '--scopes', 'admin', '--json')).stdout);
    const [laptop, admin] = [await credential('laptop'), await credential('night-shift')];
    const tokenOf = (by: Member, { client_id, client_secret }: typeof laptop) =>
      obtainToken(by.agent, client_id, client_secret);
    const [stolenToken, adminToken] = [await tokenOf(hq, laptop), await tokenOf(hq, admin)];
    const answersToStolen = async () => [
      await tokenOf(hq, laptop).then(
        () => 'a token',
        ({ message }) => /^no token: (\d+)/.exec(message)?.[1] ?? message,
      ),
      (await hq.agent.request('GET', '/v1/services', { token: stolenToken })).status,
    ];
    t.same(await answersToStolen(), ['a token', 200]);
    const snapshot = await takeSnapshot('snapshot');
    await setLine('shop', 'down');
    await create('two');
    await until('entry has it', async () => (await servicesOf(entry)).includes('two'));
    await setLine('entry', 'down');
    await replaceDisk(snapshot);
    await setLine('shop', 'up');
    await create('lost');
    t.match(await atHq('credentials', 'revoke', 'laptop', '--yes', '--reason', 'stolen'), { code: 0 });
    await until('shop has the second history', async () => (await servicesOf(shop)).includes('lost'));
    await setLine('entry', 'up');
    await until(
      'the fork is noticed',
      async () => (await conditionOf(hq, 'own-history-forked')) !== undefined,
    );
    t.match(await atHq('services', 'delete', 'one', '--yes'), { stderr: /arctic cluster\s+rewind/ });
    t.match(await atHq('peers', 'list'), { stdout: /entry +\S+ +unreachable/ });
    await until('shop points to the head office', async () =>
      /\(on exit\): 'arctic cluster rewind'/.test((await conditionOf(shop, 'peer-forked')).remedy),
    );

    const stateOfHq = async () => [
      (await get(hq, '/v1/cluster/status')).projection_digest,
      (await get(hq, '/v1/events?type=agent.started,log.rewound,history.rewound')).events.length,
      readdirSync(dataDir).filter((name) => name.startsWith('before-')),
      (await conditionOf(hq, 'own-history-forked'))?.code,
    ];
    const before = await stateOfHq();
    t.match(await atHq('cluster', 'rewind', '--dry-run'), {
      code: 0,
      stdout:
        /held by entry.*- service lost created.*! credential laptop revoked [^\n]*reason: stolen.*nothing was changed/s,
    });
    t.same(await stateOfHq(), before, 'a dry run changes nothing');

    // Without a member in reach the head office waits, and cannot sign the revocation again.
    for (const site of ['entry', 'shop']) await setLine(site, 'down');
    const rewound = await run('cluster', 'rewind', '--yes', '--reason', REASON, '--token', adminToken);
    t.match(rewound, { code: 0, stdout: /service lost created/ });
    t.notMatch(rewound.stdout, /and -?\d+ more/);
    await until('the log is replaced', async () => (await eventsOf(hq, 'log.rewound')).length === 1);
    t.ok(await conditionOf(hq, 'changes-refused'));
    t.same(await answersToStolen(), ['401', 401], 'the secret and its token are refused during the wait');
    t.same(await eventsOf(hq, 'credential.revoked'), [], 'the revocation is not in the log yet');
    for (const site of ['entry', 'shop']) await setLine(site, 'up');
    await create('three');
    await everywhere('main', 'one', 'two', 'three');
    t.same(await answersToStolen(), ['401', 401]);
    for (const one of [entry, shop]) await t.rejects(tokenOf(one, laptop), /no token: 401/);
    t.match(await run('events', 'list', '--db', /--db (\S+)/.exec(rewound.stdout)?.[1] ?? ''), {
      stdout: /lost/,
    });
  });

  await t.test('names the rewind in its exports', async (t) => {
    const [all, report] = [join(host.directory, 'all.jsonl'), join(host.directory, 'report.csv')];
    t.match(await atHq('audit', 'export', '--annotate', '--file', report), { code: 0 });
    t.match(await atHq('audit', 'export', '--file', all), { code: 0 });
    // The snapshot has also cost local events. An export says so if a branch had countersigned them by then.
    for (const files of [[all], [report, '--against', all]]) {
      const { faults, sealed } = JSON.parse((await run('audit', 'verify', ...files, '--json')).stdout);
      t.same(
        [sealed, faults.filter(({ what }) => !/exit lost .* return to a snapshot/.test(what))],
        [true, []],
      );
    }
    const rowsOf = (file: string, text: string) =>
      readFileSync(file, 'utf8')
        .split('\n')
        .filter((row) => row.includes(text));
    const { client_id } = (await get(hq, '/v1/credentials')).credentials.find(
      ({ name }: { name: string }) => name === 'night-shift',
    );
    for (const [file, author] of [
      [all, client_id],
      [report, 'night-shift'],
    ]) {
      t.same(
        rowsOf(file, 'history.rewound').map((row) => [row.includes(author), row.includes(REASON)]),
        [[true, true]],
        file,
      );
      t.match(rowsOf(file, 'history.change_dropped').join('\n'), /service lost created.*laptop revoked/s);
    }
    const restores = rowsOf(report, 'log restored');
    t.equal(restores.length, 1, 'only the return from the backup is a restore', { restores });
  });

  t.ok(await isCarried('tcp'));
  t.ok(await isCarried('udp'));
  t.ok(readdirSync(shop.agent.dataDir).some((name) => name.startsWith('before-restore-')));
  for (const one of [entry, hq, shop]) {
    const roles = (await get(one, '/v1/peers')).peers.map(
      (peer: { name: string; role: string }) => `${peer.name} ${peer.role}`,
    );
    t.same(roles.sort(), ['entry limited', 'exit full', 'shop limited']);
    const isWell = async () => {
      const { conditions } = await get(one, '/v1/cluster/status');
      const ill = conditions
        .filter(({ code }) => /fork|rewrote|refused|stalled|guard/.test(code))
        // 1.11 refuses one event of the bootstrap of a limited member of 2.0.
        .filter(({ text }) => one !== entry || !/shop signed 1 event .*peer\.forward_rules_set/.test(text));
      return (
        ill.length === 0 ||
        Promise.reject(new Error(ill.map(({ code, text }) => `${code}: ${text}`).join('; ')))
      );
    };
    await eventually(`${one.agent.host.name} is well`, isWell, 90_000);
  }
  for (const index of [1, 2]) t.match(await operator(cluster, index)('log', 'verify', '--full'), { code: 0 });
});
