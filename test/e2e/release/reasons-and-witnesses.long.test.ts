/** Reasons and the witnesses of local events beside 1.7.0, and the exports with their events in every release's verifier. */
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { RELEASES, RELEASES_BEFORE_1_8, releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, eventually, type Member } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

// A cold cache must not count against the time limit.
for (const release of RELEASES) await releaseCommand(release);

t.test('a branch and its head office, which is upgraded from 1.7.0', { timeout: 600_000 }, async (t) => {
  const {
    lab,
    entry: site,
    exit: hq,
    agree,
    restart,
    programs,
  } = await createMixedCluster(t, '1.7.0', 'exit');
  const [atSite, atHq] = [callerOf(site), callerOf(hq)];
  const { peer_id } = site.identity;
  const arctic = ({ agent, token }: Member, line: string, env = {}) =>
    lab.cli(agent.host.name, [...line.split(' '), '--url', 'http://127.0.0.1:8080', '--token', token], {
      check: false,
      env,
    });
  const because = (ARCTIC_REASON: string) => ({ ARCTIC_REASON });

  t.match(await arctic(hq, 'cluster close --reason CHG-1'), {
    code: 2,
    stderr: /runs v1.7.0 and cannot store a reason/,
  });
  t.match(await arctic(site, 'cluster close', because('CHG-1')), { code: 0 });
  await agree();
  await atHq('POST', '/v1/invitations', {});
  await atHq('PUT', `/v1/peers/${peer_id}`, { role: 'limited', reach: ['10.0.0.0/8'] });
  await agree();
  const create = `services create --name till --target-peer ${hq.identity.peer_id}`;
  t.match(
    (await arctic(site, create, because('新しいレジ'))).stderr,
    /cannot use the reason of a change: peer exit runs v?1.7.0/,
  );
  t.match(await arctic(site, 'credentials create --name clerk --reason CHG-2'), { code: 0 });
  await agree();
  t.match((await arctic(site, 'history clerk')).stdout, /created .* -- reason: CHG-2/);
  t.match(
    JSON.parse(await atHq('GET', `/v1/peers/${peer_id}`)),
    { refused_events: 0 },
    '1.7.0 refuses no event of the branch',
  );

  await restart(hq, 'current');
  await agree();
  await eventually(
    'the branch creates its service',
    async () => (await arctic(site, create, because('新しいレジ'))).code === 0,
  );
  const add = 'routes add --service till --priority 1 --dest-cidr 10.2.0.0/16 --reason =CHG-3';
  t.match(await arctic(site, add, because('overridden')), { code: 0 });
  for (const member of [site, hq])
    t.match((await arctic(member, 'history till')).stdout, /-- reason: 新しいレジ\n.* -- reason: =CHG-3\n/);
  t.match((await arctic(site, 'which 10.2.0.1')).stdout, /route 1 added .* -- reason: =CHG-3/);

  const start = async (LOG_LEVEL: string, meanwhile = () => {}) => {
    await lab.agents.findLast(({ host }) => host === site.agent.host)?.stop();
    meanwhile();
    await lab.startAgent('entry', { env: { HEARTBEAT_SECONDS: '1', LOG_LEVEL } });
    await agree();
  };
  const [{ dataDir }, snapshot] = [site.agent, join(lab.directory, 'snapshot')];
  const { log_head } = JSON.parse(await atSite('GET', '/v1/cluster/status'));
  await start('warn', () => cpSync(dataDir, snapshot, { recursive: true }));
  t.match((await arctic(site, 'history entry')).stdout, /agent settings changed: LOG_LEVEL from .* to warn/);
  t.match(
    (await arctic(site, `replay --diff-with ${log_head}`)).stdout,
    /settings of this host:\n {2}~ LOG_LEVEL: .* -> warn/,
  );

  const keys = await Promise.all(
    [atSite, atHq].map(async (call) => JSON.parse(await call('GET', '/v1/cluster/identity')).public_key),
  );
  const exported = async (name: string, flags: string) => {
    writeFileSync(join(lab.directory, name), (await arctic(site, `audit export ${flags}`)).stdout);
    return join(lab.directory, name);
  };
  const verify = (program: readonly string[], ...words: string[]) =>
    lab.exec('entry', [...program, 'audit', 'verify', ...words], { check: false });
  const witnessed = async () =>
    verify(
      programs.current,
      await exported('witnessed', '--with-witnesses'),
      '--root-key',
      keys.join(),
      '--witnesses',
      '1',
    );
  t.match(await witnessed(), {
    code: 0,
    stdout: /witness exit: first signed .*\nOther hosts have countersigned the history up to/,
  });

  await start('info', () => {
    rmSync(dataDir, { recursive: true });
    cpSync(snapshot, dataDir, { recursive: true });
  });
  await eventually('the loss is found', async () =>
    /lost at least \d+ local events/.test((await arctic(site, 'status')).stdout),
  );
  t.match(await witnessed(), { code: 1, stdout: /entry signed another history/ });
  const all = await exported('all', '--format jsonl');
  t.match(await verify(programs.current, all), { code: 1, stdout: /the history is not whole/ });
  t.match(
    (await arctic(site, 'audit export --annotate --type route.added')).stdout,
    /reason: =CHG-3.*entry lost at least.*report\.lost/s,
  );
  t.match(
    (await arctic(site, 'audit export --format report --type route.added')).stderr,
    /Warning: this host lost/,
  );

  const [csv, plain, annotated] = [
    await exported('csv', '--format csv'),
    await exported('plain', '--format report'),
    await exported('annotated', '--annotate'),
  ];
  for (const release of RELEASES) {
    const program = await releaseCommand(release);
    // Only 1.8 and later know the event that records the loss.
    const verdict = RELEASES_BEFORE_1_8.includes(release)
      ? { code: 0 }
      : { code: 1, stdout: /the history is not whole/ };
    for (const file of [all, csv])
      t.match(await verify(program, file), verdict, `${release} verifies ${file}`);
  }
  const newest = await exported('newest', '--format jsonl');
  for (const report of [plain, annotated])
    t.match(
      await verify(programs.released, report, '--against', newest),
      { code: 0 },
      `1.7.0 verifies ${report}`,
    );
});
