/** Two agents with self-signed certificates, as a user without root, the troubleshooting page and a laptop meet them. */
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { eventually } from '../scenes/cluster.ts';
import { sit } from '../scenes/terminal.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

const AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--bounding-set=-all'];

const { lab, license, start, arctic, certificateOf } = await createTlsSite(t);
const [near, far] = ['entry', 'exit'].map((host) => `${lab.host(host).address.ipv4}:8080`);
const laptop = (line: string, input?: string) => arctic('client', line, input);
const files = join(lab.host('client').directory, 'home/.config/arctic');
const [fingerprint] = await Promise.all([start('entry'), start('exit')]);
// In this order: a merged cluster keeps the older id, which the entry's configuration then knows.
for (const host of ['entry', 'exit'])
  await arctic(host, `bootstrap --url http://localhost:8080 --name ${host} --license-file ${license}`);

t.test('doctor without root says what it has not checked, and invents nothing', async (t) => {
  const { directory } = lab.host('exit');
  const config = join(directory, 'config');
  const settings = join(config, 'arctic.env');
  const tls = `API_TLS_CERT=${certificateOf('exit')}\nAPI_TLS_KEY=${join(config, 'api.key')}`;
  writeFileSync(settings, `DATA_DIR=${join(directory, 'data')}\n${tls}\n`);
  for (const path of [lab.directory, directory]) chmodSync(path, 0o755);
  const examine = async (when: string) => {
    const env = { PATH: process.env['PATH'] ?? '', CONFIG_DIR: config, HOME: '/nonexistent' };
    const { code, stdout } = await lab.exec('exit', [...AS_NOBODY, ...arcticCommand(), 'doctor', '--json'], {
      env,
      check: false,
    });
    const { findings, areas } = JSON.parse(stdout) as Record<'findings' | 'areas', Record<string, string>[]>;
    const ofAgent = findings.filter(({ area }) => !['host', 'clock', 'installation'].includes(area ?? ''));
    t.same([code, ofAgent], [0, []], when);
    for (const name of ['settings', 'database', 'trust roots', 'API'])
      t.equal(areas.find(({ area }) => area === name)?.state, 'not checked', name);
    const status = await lab.exec('exit', [...AS_NOBODY, ...arcticCommand(), 'status'], {
      env,
      check: false,
    });
    t.match(status.stderr, /\bsudo\b/, `status: ${when}`);
  };

  chmodSync(config, 0o700);
  await examine('the directory is closed');
  chmodSync(config, 0o755);
  chmodSync(settings, 0o644);
  await examine('only the key of the certificate is closed');
  rmSync(settings);
});

t.test('the commands of the troubleshooting page lead somewhere', async (t) => {
  const curl = async (...argv: string[]) => (await lab.exec('entry', ['curl', '-sS', ...argv])).stdout;
  t.match(await curl(`http://${far}/livez`), '"status":"ok"');
  t.match(await curl(`http://${far}/v1/cluster/identity`), '"license_id"');
  t.match(await curl(`http://${far}/v1/peers`), `https://${far}/v1/peers`);
  const status = () => arctic('entry', `license status --json --url http://${far}`);
  t.match(
    await status(),
    { code: 0, stdout: '"license_id"', stderr: /verified/ },
    'of a stranger, with a warning',
  );
  t.match(await arctic('exit', `peers add ${near} --yes`), { code: 0 });
  const full = await eventually(
    'the member answers in full',
    async () => {
      const answer = await status();
      return 'customer_id' in JSON.parse(answer.stdout) && answer;
    },
    60_000,
  );
  t.notMatch(full.stderr, /verified/, 'the own agent vouches for the certificate of a member');
});

t.test('a laptop logs in, and every command works, also after the certificate has changed', async (t) => {
  t.match(await laptop(`status --url ${near}`), { code: 4, stderr: `arctic login https://${near}` });
  const made = await arctic('entry', 'credentials create --name laptop --json');
  const { client_id, client_secret } = JSON.parse(made.stdout);
  const line = `login https://${near} --client-id ${client_id} --fingerprint ${fingerprint}`;
  t.match(made.stderr, `arctic ${line}`);
  t.equal(JSON.parse((await arctic('entry', 'peers get entry --json')).stdout).certificate, fingerprint);

  const host = lab.host('client');
  const person = sit(
    namespacePath(host.namespace),
    [...arcticCommand(), 'login', `${near}`],
    operatorEnvironment(host),
    host.directory,
  );
  t.teardown(person.end);
  t.match((await person.sees(/\[y\/N\]/)).replace(/\s/g, ''), fingerprint);
  person.type('y\r');
  await person.sees(/Client ID:/);
  person.type(`${client_id}\r`);
  await person.sees(/Client secret/);
  person.type(`${client_secret}\r`);
  t.equal(await person.leaves(), 0, person.screen());
  t.notMatch(person.raw(), client_secret);

  for (const command of ['status --all', `peers list --url ${far}`, 'drift --peer exit'])
    t.match(await laptop(command), { code: 0, stderr: /^$/ }, command);
  const exported = await laptop('compose export');
  const file = join(lab.directory, 'cluster.yaml');
  await lab.exec('client', ['tee', file], { input: exported.stdout });
  t.match(await laptop(`compose apply --yes ${file}`), { code: 0 });
  t.match(readFileSync(join(files, 'config.yaml'), 'utf8'), fingerprint, 'compose keeps the pin');

  await lab.agents.find(({ host }) => host.name === 'entry')?.stop();
  const answering = JSON.parse((await laptop('peers list --local --json')).stdout);
  t.has(answering, [{ name: 'exit' }], 'the other member answers instead');

  const renewed = await start('entry');
  t.match(await laptop(`peers list --url ${near}`), { code: 0, stderr: /^$/ }, 'the member has signed it');
  t.match(await laptop(line, client_secret), { code: 4, stderr: renewed });
  t.match(
    await laptop(`login ${near} --fingerprint ${renewed}`),
    { code: 0 },
    'the saved credential is kept',
  );
  t.match(await laptop('status'), { code: 0 });

  t.match(await laptop('logout --yes'), { code: 0, stderr: `credentials revoke ${client_id}` });
  for (const name of readdirSync(files)) t.notMatch(readFileSync(join(files, name), 'utf8'), client_id, name);
  t.match(await laptop(`status --url ${near}`), { code: 4, stderr: `arctic login https://${near}` });
});
