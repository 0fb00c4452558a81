/** Recorded problems beside a release: its command line, its verifier, and its agent on a log that holds them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest(['1.5.0', '1.6.0']))
  t.test(
    `${release} works beside an entry that records failed connections`,
    { timeout: 600_000 },
    async (t) => {
      const { lab, programs, entry, exit, agree, restart } = await createMixedCluster(t, release, 'exit');
      const call = callerOf(entry);
      const { id } = JSON.parse(
        await call('POST', '/v1/services', { name: 'web', target_peer_id: exit.identity.peer_id }),
      );
      await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
      const { ask, gives } = await serve(lab);
      await gives('10.91.3.1', 'tcp');
      const run = (program: keyof typeof programs, ...argv: string[]) =>
        lab.exec('entry', [...programs[program], ...argv], {
          env: {
            PATH: process.env['PATH'] ?? '',
            HOME: lab.directory,
            ARCTIC_URL: entry.agent.url,
            ARCTIC_TOKEN: entry.token,
          },
          check: false,
          timeout: 60_000,
        });

      await lab.exec('exit', ['ip', 'route', 'add', 'unreachable', '10.91.3.2/32']);
      let isFailing = true;
      const clients = (async () => {
        while (isFailing) await sleep(300, await ask('tcp'));
      })();
      await eventually(
        'it is recorded',
        async () => /traffic_began/.test(await call('GET', '/v1/events?limit=500')),
        60_000,
      );
      const at = new Date().toISOString();
      t.match(await run('released', 'status'), { code: 0, stdout: /warning: service web: connections fail/ });
      // The command line of 1.5 derives its exit code from the reconcilers alone.
      t.equal((await run('released', 'drift')).code, release === '1.5.0' ? 0 : 7);
      t.match(await run('released', 'history', 'web'), { code: 0, stdout: /connections fail since/ });
      t.equal((await run('released', 'services', 'list')).code, 0);
      const yaml = join(lab.directory, 'cluster.yaml');
      writeFileSync(yaml, (await run('released', 'compose', 'export')).stdout);
      t.match(await run('released', 'compose', 'apply', yaml, '--yes'), { code: 0 });
      t.match(
        (await run('current', 'history', 'web')).stdout,
        /state at the exit exit is unknown: its agent is older/,
      );
      t.match(await run('current', 'status', '--all', '--at', at), {
        code: 4,
        stdout: /failing: web.*no record of exit: .*older than 1.7/s,
      });
      isFailing = false;
      await clients;
      await lab.exec('exit', ['ip', 'route', 'del', 'unreachable', '10.91.3.2/32']);
      await gives('10.91.3.1', 'tcp');
      await eventually(
        'its end is recorded',
        async () => /traffic_ended/.test(await call('GET', '/v1/events?limit=500')),
        60_000,
      );

      const [report = '', annotated = '', full = ''] = ['report.csv', 'annotated.csv', 'full.jsonl'].map(
        (name) => join(lab.directory, name),
      );
      await run('current', 'audit', 'export', '--format', 'report', '--file', report);
      await run('current', 'audit', 'export', '--annotate', '--file', annotated);
      await run('current', 'audit', 'export', '--file', full);
      t.match(await run('released', 'audit', 'verify', report, '--against', full), { code: 0 });
      t.match(await run('current', 'audit', 'verify', annotated, '--against', full), { code: 0 });

      await restart(entry, 'released');
      await agree();
      await gives('10.91.3.1', 'tcp');
      t.match(await run('released', 'history', 'web'), {
        code: 0,
        stdout: /drift.traffic_ended of web \(of a newer Arctic/,
      });
      await restart(entry, 'current');
      await agree();
      t.match((await run('current', 'status', '--at', at)).stdout, /failing: web/);
    },
  );
