import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releasesToTest } from '../../../ops/lab/release.ts';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { createMixedCluster } from './mixed-cluster.ts';

for (const release of releasesToTest())
  t.test(
    `${release}: a renewed certificate is served, and trusted by members, without a restart`,
    { timeout: 1_200_000 },
    async (t) => {
      const { lab, entry, exit } = await createMixedCluster(t, release, 'entry');
      const { host, dataDir, configDir } = exit.agent;
      const files = (name: string) => {
        const path = join(import.meta.dirname, '../../unit/api/tls', name);
        return { API_TLS_CERT: `${path}.crt`, API_TLS_KEY: `${path}.key` };
      };
      const env = { API_TLS_CERT: join(configDir, 'crt'), API_TLS_KEY: join(configDir, 'key') };
      const install = (name: string): void => {
        copyFileSync(files(name).API_TLS_CERT, env.API_TLS_CERT);
        copyFileSync(files(name).API_TLS_KEY, env.API_TLS_KEY);
      };
      /** Only the first certificate is self-signed; doctor's settings always name the second. */
      const doctor = async () => {
        const settings = {
          ...operatorEnvironment(host),
          ...files('renewed'),
          DATA_DIR: dataDir,
          CONFIG_DIR: configDir,
        };
        return (await lab.cli('exit', ['doctor', '--json'], { env: settings, check: false })).stdout;
      };
      await exit.agent.stop();
      install('test');
      const agent = await lab.startAgent('exit', { env, wait: false });
      await eventually(
        'the exit announces TLS',
        async () => /https:/.test(await callerOf(entry)('GET', '/v1/peers')),
        60_000,
      );
      t.match(await doctor(), /api-certificate-self-signed/, 'doctor judges the certificate that is served');

      install('renewed');
      await eventually(
        'the agent loads it',
        async () => agent.process.output().includes('serves the renewed'),
        90_000,
      );
      t.notMatch(await doctor(), /api-certificate-self-signed/);
      const forwarded = await eventually('the entry forwards a request', async () => {
        const headers = { 'x-arctic-peer': exit.identity.peer_id };
        const answer = await entry.agent.request('GET', '/v1/cluster/status', {
          token: entry.token,
          headers,
        });
        return answer.status === 200 && answer.text;
      });
      t.notMatch(forwarded, /api-certificate-self-signed/, 'the agent reports on the new one');
    },
  );
