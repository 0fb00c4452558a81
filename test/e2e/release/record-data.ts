/**
 * Lets the last release connect three sites, and keeps what its hub has stored as `fixtures/releases/VERSION.tar.gz`, with that
 * release's answers. Needs root. A file that is there is never written again: it stands for the hosts in the field.
 *
 *   node --import=tsx test/e2e/release/record-data.ts
 */

import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { LAST_RELEASE, releaseCommand } from '../../../ops/lab/release.ts';
import { applied } from '../scenes/barrier.ts';
import { createSites, within } from '../topologies/site.ts';
import { archiveOf, QUESTIONS } from './stored-data.ts';

if (existsSync(archiveOf(LAST_RELEASE))) throw new Error(`${archiveOf(LAST_RELEASE)} exists`);
const program = await releaseCommand(LAST_RELEASE);
const lines = { hq: 'public', dr: 'public', paris: 'public', rome: 'public' } as const;
const s = await createSites({ teardown() {} }, lines, {
  programOf: async () => program,
  license: { days: 7_300 },
});
try {
  const { agent, token, identity } = s.memberOf('hq');
  const { directory } = agent.host;
  const run = (...argv: string[]) =>
    s.lab.exec('hq', [...program, ...argv], {
      env: { ...operatorEnvironment(agent.host), DATA_DIR: agent.dataDir, CONFIG_DIR: agent.configDir },
    });
  await s.call('hq', 'PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const name of s.names)
    await s.call('hq', 'POST', '/v1/sites', {
      name,
      gateway_ids: [s.idOf(name)],
      networks: [s.lanOf(name).network],
    });
  await s.call('hq', 'POST', '/v1/sites/connect', { hub: 'hq', standby_hub: 'dr' });
  await s.call('hq', 'POST', '/v1/sites/link', { sites: ['paris', 'rome'] });
  const asAdmin = ['--url', agent.url, '--token', token];
  await run('access', 'deny', '--from', 'branches', '--to', 'hq', '--ports', '22', '--yes', ...asAdmin);
  await run('peers', 'invite', ...asAdmin);
  await applied(s.members);
  await within('traffic flows', async () => (await s.send('hq', 'paris', 'tcp')) === s.lanOf('hq').address);
  await run('compose', 'export', '--file', join(directory, 'cluster.yaml'), ...asAdmin);
  await run('backup', join(directory, 'backup.tar.gz'));
  const answers = Object.fromEntries(
    await Promise.all(
      Object.entries(QUESTIONS).map(async ([path, pick]) => [path, pick(await s.call('hq', 'GET', path))]),
    ),
  );
  writeFileSync(join(directory, 'recorded.json'), JSON.stringify({ identity, answers }));
  await agent.stop();
  const files = ['data', 'config', 'cluster.yaml', 'backup.tar.gz', 'recorded.json'];
  execFileSync('tar', ['-czf', archiveOf(LAST_RELEASE), '-C', directory, ...files]);
} finally {
  await s.lab.destroy();
}
