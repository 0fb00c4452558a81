/** `compose apply` waits for members of any release. The fields of their answers differ, which must not look like a missing change. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { createMixedCluster, WITH_CERTIFICATE } from './mixed-cluster.ts';

for (const release of releasesToTest())
  t.test(
    `either CLI applies a file through either agent, beside ${release}`,
    { timeout: 600_000 },
    async (t) => {
      const { lab, programs, current, released, agree } = await createMixedCluster(
        t,
        release,
        'exit',
        WITH_CERTIFICATE,
      );
      const file = join(lab.directory, 'cluster.yaml');
      const peers = [current, released].map(({ agent }) => ({
        name: agent.host.name,
        address: agent.address,
      }));
      const routes = [{ priority: 1, dest_cidr: '172.16.0.0/12' }];
      for (const { agent, token } of [current, released])
        for (const [name, program] of Object.entries(programs)) {
          routes.push({ priority: 1, dest_cidr: `10.200.${routes.length}.0/24` });
          const services = [{ name: 'web', source_peer: 'entry', target_peer: 'exit', routes }];
          writeFileSync(file, JSON.stringify({ version: 'v1', peers, services }));
          await agree();
          const { code, stderr } = await lab.exec(
            agent.host.name,
            [...program, 'compose', 'apply', file, '--yes', '--url', agent.url, '--token', token],
            { check: false, timeout: 120_000 },
          );
          t.equal(code, 0, `the ${name} CLI at the ${agent.host.name}`, { stderr });
        }
    },
  );
