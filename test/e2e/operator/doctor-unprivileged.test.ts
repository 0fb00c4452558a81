import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

const AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--bounding-set=-all'];

t.test(
  'doctor without root says what it has not checked, and invents nothing',
  { timeout: 120_000 },
  async (t) => {
    const { lab, license, start, arctic, certificateOf } = await createTlsSite(t);
    await start('exit');
    await arctic('exit', `bootstrap --url https://localhost:8080 --license-file ${license}`);
    const { directory } = lab.host('exit');
    const config = join(directory, 'config');
    const settings = join(config, 'arctic.env');
    const tls = `API_TLS_CERT=${certificateOf('exit')}\nAPI_TLS_KEY=${join(directory, 'api.key')}`;
    writeFileSync(settings, `DATA_DIR=${lab.agents[0]?.dataDir}\n${tls}\n`);
    for (const path of [lab.directory, directory]) chmodSync(path, 0o755);
    const examine = async (when: string) => {
      const env = { PATH: process.env['PATH'] ?? '', CONFIG_DIR: config, HOME: '/nonexistent' };
      const { code, stdout } = await lab.exec(
        'exit',
        [...AS_NOBODY, ...arcticCommand(), 'doctor', '--json'],
        { env, check: false },
      );
      const { findings, areas } = JSON.parse(stdout) as Record<
        'findings' | 'areas',
        Record<string, string>[]
      >;
      const ofAgent = findings.filter(({ area }) => !['host', 'clock', 'installation'].includes(area ?? ''));
      t.same([code, ofAgent], [0, []], when);
      for (const name of ['settings', 'database', 'trust roots', 'API'])
        t.equal(areas.find(({ area }) => area === name)?.state, 'not checked', name);
      const status = await lab.exec('exit', [...AS_NOBODY, ...arcticCommand(), 'status'], {
        env,
        check: false,
      });
      t.match(status.stderr, /Run the command with sudo/, `status: ${when}`);
    };

    chmodSync(config, 0o700);
    await examine('the directory is closed');
    chmodSync(config, 0o755);
    chmodSync(settings, 0o644);
    await examine('only the key of the certificate is closed');
  },
);
