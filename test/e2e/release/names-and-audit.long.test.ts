import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, obtainToken } from '../scenes/cluster.ts';
import { createMixedCluster, WITH_CERTIFICATE } from './mixed-cluster.ts';

t.setTimeout(900_000);

for (const release of releasesToTest())
  t.test(`${release}: credential names and audit exports beside the release`, async (t) => {
    const { lab, released, current, programs, agree } = await createMixedCluster(
      t,
      release,
      'exit',
      WITH_CERTIFICATE,
    );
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

    const argv = ['status', '--url', released.agent.url, '--token', token];
    t.match((await lab.cli('exit', argv, { check: false })).stderr, 'the agent runs Arctic 1.x');
  });
