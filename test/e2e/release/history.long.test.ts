import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest())
  t.test(
    `${release}: a large apply is rolled back through the release, which also runs on a log with waypoints`,
    { timeout: 1_200_000 },
    async (t) => {
      const { lab, current, released, agree, restart } = await createMixedCluster(t, release, 'exit');
      const get = async (path: string) => JSON.parse(await callerOf(current)('GET', path));
      const compose = (...argv: string[]) =>
        lab.cli(
          'exit',
          ['compose', ...argv, '--yes', '--url', released.agent.url, '--token', released.token],
          {
            timeout: 300_000,
          },
        );
      const file = join(lab.directory, 'cluster.yaml');
      const peers = [current, released].map(({ agent }) => ({
        name: agent.host.name,
        address: agent.address,
      }));
      const services = Array.from({ length: 50 }, (_, n) => ({
        name: `site-${n}`,
        source_peer: 'entry',
        target_peer: 'exit',
        routes: Array.from({ length: 100 }, (_, net) => ({
          priority: 1,
          dest_cidr: `10.${100 + n}.${net}.0/24`,
        })),
      }));
      writeFileSync(file, JSON.stringify({ version: 'v1', peers, services }));
      await agree();
      await compose('apply', file);
      await agree();
      const { position } = await get('/v1/timeline/head');
      t.match((await compose('rollback')).stdout, /undoes a change by exit-admin.*50 to remove/s);
      await agree();
      t.same((await get('/v1/services')).services, []);

      const question = `/v1/replay?until=${position}&projection=services`;
      const fromWaypoint = await get(question);
      t.equal(fromWaypoint.state.services.length, 50);
      for (const program of ['released', 'current'] as const) {
        await restart(current, program);
        await agree();
        t.match(await get(question), { digest: fromWaypoint.digest, events: fromWaypoint.events }, program);
      }
    },
  );
