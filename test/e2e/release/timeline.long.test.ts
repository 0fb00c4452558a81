/** The timeline of a cluster with a member of a release that has no endpoints for it. */
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest(['1.7.0', '1.8.0', '1.9.0']))
  t.test(
    `the timeline has the drift and the lost route of an entry of ${release}`,
    { timeout: 300_000 },
    async (t) => {
      const { lab, programs, entry, exit } = await createMixedCluster(t, release, 'entry');
      const call = callerOf(entry);
      const service = { name: 'web', target_peer_id: exit.identity.peer_id };
      const { id } = JSON.parse(await call('POST', '/v1/services', service));
      await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
      await (await serve(lab)).gives('10.91.3.1', 'tcp');
      const run = (program: keyof typeof programs, host: 'entry' | 'exit', line: string) =>
        lab.exec(host, [...programs[program], ...line.split(' ')], {
          env: {
            PATH: process.env['PATH'] ?? '',
            HOME: lab.directory,
            ARCTIC_URL: { entry, exit }[host].agent.url,
            ARCTIC_TOKEN: { entry, exit }[host].token,
          },
          check: false,
          timeout: 60_000,
        });

      await lab.exec('entry', ['ip', 'rule', 'del', 'pref', '92']);
      const isTold = (pattern: RegExp) => async () =>
        pattern.test((await run('current', 'exit', 'history')).stdout);
      await eventually('the repair', isTold(/drift +on entry: .*removed ip rule 92/), 30_000);
      await call('DELETE', `/v1/services/${id}/routes/1`);
      if (release === '1.9.0')
        await eventually('the lost route', isTold(/plaintext on entry: no route/), 30_000);

      t.match(await run('current', 'entry', 'history'), { code: 1, stderr: /older than 1\.10/ });
      for (const [program, host] of [
        ['current', 'entry'],
        ['current', 'exit'],
        ['released', 'exit'],
      ] as const)
        for (const line of ['status --all --at today', 'history web --since 5m'])
          t.match(await run(program, host, line), { code: 0 }, `${program} ${line} at the ${host}`);
    },
  );
