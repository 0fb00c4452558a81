/** The agent starts on the files that a released hub has left (record-data.ts). No release is built. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { createLab } from '../../../ops/lab/lab.ts';
import { callerOf, obtainToken } from '../scenes/cluster.ts';
import { QUESTIONS, RECORDINGS } from './stored-data.ts';

for (const file of readdirSync(RECORDINGS))
  t.test(file, { timeout: 300_000 }, async (t) => {
    const lab = await createLab({ sites: true, agents: ['hq', 'restored'] });
    t.teardown(() => lab.destroy());
    const { directory } = lab.host('hq');
    execFileSync('tar', ['-xzf', join(RECORDINGS, file), '-C', directory]);
    const { identity, answers } = JSON.parse(readFileSync(join(directory, 'recorded.json'), 'utf8'));
    const arctic = (host: string, ...argv: string[]) => {
      const env = {
        ...operatorEnvironment(lab.host(host)),
        DATA_DIR: join(lab.host(host).directory, 'data'),
        CONFIG_DIR: join(lab.host(host).directory, 'config'),
      };
      return lab.exec(host, [...arcticCommand(), ...argv], { env, check: false });
    };
    async function start(host: string) {
      const agent = await lab.startAgent(host);
      const token = await obtainToken(agent, identity.client_id, identity.client_secret);
      for (const [path, pick] of Object.entries(QUESTIONS))
        t.strictSame(
          pick(JSON.parse(await callerOf({ agent, identity, token })('GET', path))),
          answers[path],
          `${host} ${path}`,
        );
      return { agent, asAdmin: ['--url', agent.url, '--token', token] };
    }

    t.match(await arctic('hq', 'agent', '--load-guard'), { stdout: 'loaded table inet arctic_guard' });
    const { agent, asAdmin } = await start('hq');
    t.match(await arctic('hq', 'log', 'verify', '--full', ...asAdmin), { code: 0 });
    t.match(await arctic('hq', 'compose', 'diff', join(directory, 'cluster.yaml'), '--prune', ...asAdmin), {
      code: 0,
    });
    await agent.stop();

    t.match(await arctic('restored', 'restore', join(directory, 'backup.tar.gz'), '--yes'), { code: 0 });
    await start('restored');
  });
