/** A cluster of 1.11 without certificates is upgraded host by host. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { eventually } from '../scenes/cluster.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

t.test('its members keep gossiping, and its laptop needs no new login', { timeout: 1_200_000 }, async (t) => {
  const program = await releaseCommand('1.11.0');
  const { lab, issuer, license, start, arctic, certificateOf } = await createTlsSite(t);
  const [near, far] = ['entry', 'exit'].map((host) => `${lab.host(host).address.ipv4}:8080`);
  const old = (host: string, line: string, input = '') =>
    lab.exec(host, [...program, ...line.split(' ')], {
      env: operatorEnvironment(lab.host(host)),
      input,
      check: false,
      timeout: 120_000,
    });
  const succeeds = (what: string, run: () => ReturnType<typeof old>) =>
    t.resolves(
      eventually(what, async () => (await run()).code === 0, 90_000),
      what,
    );
  for (const host of ['entry', 'exit']) {
    issuer.trustOn(join(lab.host(host).directory, 'config'));
    await lab.startAgent(host, { program, env: { HEARTBEAT_SECONDS: '1' } });
    await old(host, `bootstrap --name ${host} --license-file ${license}`);
  }
  t.match(await old('entry', `peers add ${far} --yes`), { code: 0 });
  const { client_id, client_secret } = JSON.parse((await old('entry', 'credentials create --json')).stdout);
  t.match(await old('client', `login ${near} --client-id ${client_id} --yes`, client_secret), { code: 0 });
  t.notMatch(
    readFileSync(join(lab.host('client').directory, 'home/.config/arctic/config.yaml'), 'utf8'),
    'https:',
  );

  await start('entry');
  await succeeds('the laptop reaches the upgraded host', () =>
    arctic('client', 'services create --name web --source-peer entry --target-peer exit'),
  );
  await succeeds('1.11 gets its changes', () => old('exit', 'services get web'));
  await succeeds('and makes its own', () => old('exit', 'services update web --bandwidth-limit 7'));
  await eventually('they arrive', async () =>
    /7 Mbit/.test((await arctic('client', 'services get web')).stdout),
  );
  await eventually('1.11 knows of the certificate', async () =>
    (await old('exit', 'peers get entry --json')).stdout.includes(`https://${near}`),
  );
  await succeeds('1.11 forwards over TLS', () => old('exit', 'cluster status --peer entry'));
  for (const line of ['cluster status --peer exit', `cluster status --url http://${far}`])
    t.match(
      await arctic('client', line),
      { code: 4, stderr: /TLS.*pgrade/s },
      `no token goes to 1.11 in plain: ${line}`,
    );

  await start('exit');
  await succeeds('a request is forwarded', () => arctic('client', 'cluster status --peer exit'));
  await succeeds('the laptop reaches the second host', () =>
    arctic('client', `cluster status --url http://${far}`),
  );

  const fixture = (type: string) => join(import.meta.dirname, `../../unit/api/tls/renewed.${type}`);
  for (const type of ['key', 'crt']) copyFileSync(fixture(type), certificateOf('exit').replace(/crt$/, type));
  await eventually(
    'the agent loads it',
    async () => lab.agents.at(-1)?.process.output().includes('serves the renewed'),
    90_000,
  );
  await succeeds('a member trusts a renewed certificate', () =>
    arctic('client', 'cluster status --peer exit'),
  );
  await succeeds('and so does the laptop', () => arctic('client', `cluster status --url ${far}`));
});
