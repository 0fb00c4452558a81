/** From 1.8 on a backup holds the API's certificate. Each version restores the backup of the other one. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releaseCommand, releasesToTest } from '../../../ops/lab/release.ts';
import { ensureCertificate, ownCertificatePaths } from '../../../src/identity/own-certificate.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

for (const release of releasesToTest())
  t.test(`${release}: a backup with a certificate`, { timeout: 600_000 }, async (t) => {
    const [released, current] = [await releaseCommand(release), arcticCommand()];
    const { lab } = await createTlsSite(t);
    const host = lab.host('exit');
    const file = join(lab.directory, 'backup.tar.gz');
    const own = { DATA_DIR: join(host.directory, 'data'), CONFIG_DIR: join(host.directory, 'config') };
    const paths = ownCertificatePaths(lab.directory);
    ensureCertificate(paths, undefined, Date.now());
    const tls = { API_TLS_CERT: paths.certPath, API_TLS_KEY: paths.keyPath };
    const bare = { DATA_DIR: join(lab.directory, 'data'), CONFIG_DIR: join(lab.directory, 'config') };
    const run = (program: readonly string[], env: Record<string, string>, ...words: string[]) =>
      lab.exec('exit', [...program, ...words], { env: { ...operatorEnvironment(host), ...env } });

    for (const [maker, restorer] of [
      [released, current],
      [current, released],
    ] as const) {
      await lab.startAgent('exit', { program: maker, env: tls });
      await run(maker, { ...own, ...tls }, 'backup', file, '--yes');
      await lab.agents.at(-1)?.stop();
      for (const directory of Object.values(bare)) rmSync(directory, { recursive: true, force: true });
      await run(restorer, bare, 'restore', file, '--yes');
      t.same(readFileSync(join(bare.DATA_DIR, 'peer.key')), readFileSync(join(own.DATA_DIR, 'peer.key')));
      t.same(readFileSync(join(bare.CONFIG_DIR, 'api.crt')), readFileSync(tls.API_TLS_CERT));
      await run(restorer, bare, 'log', 'verify', '--full', '--db', join(bare.DATA_DIR, 'arctic.db'));
    }
  });
