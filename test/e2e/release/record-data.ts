/**
 * Lets the last release connect four sites, and keeps what its hub has stored as `fixtures/releases/VERSION.tar.gz`, with that
 * release's answers. Needs root. A file that is there is never written again: it stands for the hosts in the field.
 *
 *   node --import=tsx test/e2e/release/record-data.ts
 */

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { createLab, ROOT } from '../../../ops/lab/lab.ts';
import { LAST_RELEASE, releaseCommand } from '../../../ops/lab/release.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { ownCertificatePaths } from '../../../src/identity/own-certificate.ts';
import {
  bootstrap,
  callerOf,
  createIssuer,
  eventually,
  joinThrough,
  obtainToken,
} from '../scenes/cluster.ts';
import { sourceSeen, startSourceEcho } from '../scenes/source-echo.ts';

/** Like the license, it lasts 100 years. */
const CERTIFICATE =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 36500 -subj /CN=hq -addext subjectAltName=IP:127.0.0.1';

const archive = join(ROOT, `fixtures/releases/${LAST_RELEASE}.tar.gz`);
if (existsSync(archive)) throw new Error(`${archive} exists`);
const program = await releaseCommand(LAST_RELEASE);
const names = ['hq', 'paris', 'rome', 'dr'];
const lab = await createLab({ sites: true, agents: names });
try {
  const { directory } = lab.host('hq');
  const lanOf = (name: string) => lab.host(lanHostOf(names, name));
  const networkOf = (name: string) => lanOf(name).address.ipv4.replace(/\d+$/, '0/24');
  const issuer = createIssuer(join(lab.directory, 'issuer'));
  const license = issuer.issue({ days: 36_500 });
  for (const name of names) issuer.trustOn(join(lab.host(name).directory, 'config'));
  const tls = ownCertificatePaths(join(directory, 'config'));
  execFileSync('openssl', [...CERTIFICATE.split(' '), '-out', tls.certPath, '-keyout', tls.keyPath], {
    stdio: 'pipe',
  });
  const settings = { API_TLS_CERT: tls.certPath, API_TLS_KEY: tls.keyPath };
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(join(directory, 'config/arctic.env'), lines.join(''), { mode: 0o600 });

  const agent = await lab.startAgent('hq', { program, env: settings });
  const env = { ...operatorEnvironment(agent.host), DATA_DIR: agent.dataDir, CONFIG_DIR: agent.configDir };
  const run = (line: string) => lab.exec('hq', [...program, ...line.split(' ')], { env });
  writeFileSync(join(directory, 'license.json'), JSON.stringify(license));
  await run(`bootstrap --name hq --license-file ${directory}/license.json --url ${agent.url}`);
  const saved = readFileSync(join(directory, 'home/.config/arctic/config.yaml'), 'utf8');
  const [client_id, client_secret] = [/cli_\w+/, /sec_[\w-]+/].map((form) => form.exec(saved)?.[0]);
  const hq = { agent, token: await obtainToken(agent, client_id, client_secret) };
  const call = async (method: string, path: string, body?: object) =>
    JSON.parse(await callerOf(hq)(method, path, body));

  for (const name of names.slice(1))
    await joinThrough(await bootstrap(await lab.startAgent(name, { program }), license, name), hq);
  await run('cluster close --yes');
  await run('peers invite');
  await run('credentials create --name auditor --scopes services.read');
  for (const { id, name } of (await call('GET', '/v1/peers')).peers)
    await call('POST', '/v1/sites', { name, gateway_ids: [id], networks: [networkOf(name)] });
  await call('POST', '/v1/sites/connect', { hub: 'hq', standby_hub: 'dr' });
  await call('POST', '/v1/sites/link', { sites: ['paris', 'rome'] });
  await run('access deny --from branches --to hq --ports 22 --yes');
  await run(
    'services create --name backup --target-peer paris --on-failure reject --transport kcp --bandwidth-limit 50',
  );
  await run('routes add --service backup --priority 7 --dest-cidr 198.18.0.0/24 --protocol tcp --ports 873');
  await run('services create --name web --target-peer paris --on-failure direct');
  await run('routes add --service web --priority 100 --dest-cidr 2001:db8:7::/48');

  await startSourceEcho(lab, lanOf('paris').name);
  for (const protocol of ['tcp', 'udp'] as const)
    await eventually('traffic flows', () =>
      sourceSeen(lab, lanOf('hq').name, lanOf('paris').address.ipv4, protocol),
    );
  await eventually(
    'the hub has copies',
    async () => (await call('GET', '/v1/copies')).copies.length === names.length - 1,
    120_000,
  );
  // The agent reads its counters every 2 s.
  await sleep(5_000);

  const [since, until] = [-1, 1].map((days) => new Date(Date.now() + days * 86_400_000).toISOString());
  const { services } = await call('GET', '/v1/services');
  const paths = [
    ...['peers', 'services', 'credentials', 'invitations', 'sites', 'access-rules', 'events?limit=1000'],
    ...services.map(({ id }) => `services/${id}/routes`),
    `usage?since=${since}&until=${until}`,
  ];
  const answers = {};
  for (const path of paths) answers[`/v1/${path}`] = await call('GET', `/v1/${path}`);
  writeFileSync(join(directory, 'recorded.json'), JSON.stringify({ client_id, client_secret, answers }));
  await run(`compose export --file ${directory}/cluster.yaml`);
  await run(`backup ${directory}/backup.tar.gz`);
  await agent.stop();
  const files = ['data', 'config', 'home', 'cluster.yaml', 'backup.tar.gz', 'recorded.json'];
  // The settings name paths of this lab. The backup has them.
  execFileSync('tar', ['-czf', archive, '--exclude=arctic.env', '-C', directory, ...files]);
} finally {
  await lab.destroy();
}
