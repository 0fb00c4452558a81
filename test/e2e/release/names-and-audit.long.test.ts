import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { RELEASES_BEFORE_1_6, releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually, obtainToken } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

t.setTimeout(900_000);

for (const release of releasesToTest())
  t.test(`${release}: credential names and audit exports beside the release`, async (t) => {
    const { lab, released, current, programs, agree } = await createMixedCluster(t, release, 'exit');
    const made = JSON.parse(await callerOf(current)('POST', '/v1/credentials', { name: 'network-team' }));
    await agree();
    const token = await obtainToken(released.agent, made.client_id, made.client_secret);
    const team = callerOf({ ...released, token });
    const { id } = JSON.parse(
      await team('POST', '/v1/services', { name: 'web', target_peer_id: current.identity.peer_id }),
    );
    await team('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr: '10.2.0.0/16' }] });
    await agree();
    t.match(JSON.parse(await callerOf(current)('GET', '/v1/history?of=web')).events, [
      { actor_name: 'network-team', origin_name: 'exit' },
    ]);

    const verify = async (program: readonly string[], text: string) => {
      const file = join(lab.directory, 'export');
      writeFileSync(file, text);
      return JSON.parse(
        (await lab.exec('entry', [...program, 'audit', 'verify', file, '--json'], { check: false })).stdout,
      );
    };
    for (const query of ['format=jsonl', 'without_license=true', 'without_license=true&format=csv'])
      t.same(
        (await verify(programs.released, await callerOf(current)('GET', `/v1/audit?${query}`))).faults,
        [],
        query,
      );
    const old = await verify(programs.current, await team('GET', '/v1/audit'));
    t.same(
      [old.faults, old.changes_recomputed],
      [[], true],
      'before and after of a released export are still checked',
    );

    const bundle = join(lab.directory, 'audit.tar.gz');
    const collector = ['--url', 'http://127.0.0.1:8080', '--token', current.token];
    await lab.cli('entry', ['audit', 'export', '--all', '--file', bundle, ...collector]);
    t.match(JSON.parse((await lab.cli('entry', ['audit', 'verify', bundle, '--json'])).stdout), {
      complete: true,
      members: { length: 2 },
    });
    t.match(
      (await lab.cli('entry', ['which', '10.2.0.1', '--db', bundle, '--peer', 'exit'])).stdout,
      /on exit at .*route 1 of web/s,
      'a bundle has the history of a member that runs the release',
    );

    const { stdout } = await lab.cli('exit', ['status', '--url', 'http://127.0.0.1:8080', '--token', token]);
    t.match(
      stdout,
      release === '1.4.0'
        ? /web: exit -> entry.*Changes and drift:\n {2}not available/s
        : /web: exit -> entry.*network-team/s,
    );
  });

for (const release of releasesToTest(RELEASES_BEFORE_1_6))
  t.test(`${release}: its files outlive an upgrade, and a downgrade grants an auditor nothing`, async (t) => {
    const { lab, released, current, programs, agree, restart } = await createMixedCluster(t, release, 'exit');
    const [old, call] = [callerOf(released), callerOf(current)];
    const file = (name: string, text: string): string => {
      writeFileSync(join(lab.directory, name), text);
      return join(lab.directory, name);
    };
    const run = (program: readonly string[], ...words: string[]) =>
      lab.exec('exit', [...program, 'audit', ...words], { check: false });
    const asked = ['--url', 'http://127.0.0.1:8080', '--token', released.token];
    const auditor = { name: 'auditor', scopes: ['audit.read'] };
    const { id } = JSON.parse(
      await call('POST', '/v1/services', { name: 'web', target_peer_id: released.identity.peer_id }),
    );
    await agree();
    await t.rejects(call('POST', '/v1/credentials', auditor), new RegExp(`peer exit runs v?${release}`));
    const first = file('first.jsonl', await old('GET', '/v1/audit'));
    const report =
      release === '1.4.0' ? undefined : file('report.csv', await old('GET', '/v1/audit?format=report'));
    for (const flags of [['--after', first], ['--annotate']])
      t.match(
        await run(programs.current, 'export', ...flags, ...asked),
        { code: 1, stderr: 'too old' },
        flags.join(' '),
      );

    await restart(released, 'current');
    const made = JSON.parse(
      await eventually('the upgrade is known', () => call('POST', '/v1/credentials', auditor)),
    );
    const token = await obtainToken(current.agent, made.client_id, made.client_secret);
    await call('PUT', `/v1/services/${id}`, { bandwidth_limit_mbps: 5 });
    await agree();
    t.equal((await released.agent.request('DELETE', `/v1/services/${id}`, { token })).status, 403);
    const second = file(
      'second.jsonl',
      (await run(programs.current, 'export', '--after', first, ...asked)).stdout,
    );
    t.match(await run(programs.current, 'verify', first, second), {
      code: 0,
      stdout: 'no gap and no overlap',
    });
    t.equal((await run(programs.released, 'verify', second)).code, 0, 'the release verifies a continuation');
    if (report !== undefined) {
      const plain = file(
        'plain.csv',
        (await run(programs.released, 'export', '--format', 'report', ...asked)).stdout,
      );
      const all = file('all.jsonl', await old('GET', '/v1/audit'));
      const safe = file('safe.jsonl', await old('GET', '/v1/audit?without_license=true'));
      for (const against of [all, safe])
        t.match(await run(programs.current, 'verify', report, '--against', against), {
          code: 0,
          stdout: 'verifies',
        });
      t.match(await run(programs.released, 'verify', plain, '--against', all), {
        code: 0,
        stdout: 'verifies',
      });
    }

    await restart(released, 'released');
    await agree();
    for (const path of ['/v1/license', '/v1/peers', '/v1/audit'])
      t.equal((await released.agent.request('GET', path, { token })).status, 401, path);
    await t.rejects(obtainToken(released.agent, made.client_id, made.client_secret), /401/);
    await call('DELETE', `/v1/credentials/${made.client_id}`);
    await agree();
  });
