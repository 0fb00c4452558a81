/** Two agents with self-signed certificates, as the troubleshooting page and an operator's laptop meet them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { eventually } from '../scenes/cluster.ts';
import { sit } from '../scenes/terminal.ts';
import { createTlsSite } from '../scenes/tls-site.ts';

const { lab, license, start, arctic } = await createTlsSite(t);
const [near, far] = ['entry', 'exit'].map((host) => `${lab.host(host).address.ipv4}:8080`);
const laptop = (line: string, input?: string) => arctic('client', line, input);
const files = join(lab.host('client').directory, 'home/.config/arctic');
const [fingerprint] = await Promise.all([start('entry'), start('exit')]);
// In this order: a merged cluster keeps the older id, which the entry's configuration then knows.
for (const host of ['entry', 'exit'])
  await arctic(host, `bootstrap --url http://localhost:8080 --name ${host} --license-file ${license}`);

t.test('the commands of the troubleshooting page lead somewhere', async (t) => {
  const curl = async (...argv: string[]) => (await lab.exec('entry', ['curl', '-sS', ...argv])).stdout;
  t.match(await curl(`http://${far}/livez`), '"status":"ok"');
  t.match(await curl(`http://${far}/v1/cluster/identity`), '"license_id"');
  t.match(
    await curl('-XPOST', '-HAuthorization: Bearer x', `http://${far}/v1/cluster/sync`),
    `https://${far}/v1/cluster/sync`,
  );
  const status = () => arctic('entry', `license status --url http://${far}`);
  t.match(
    await status(),
    { code: 0, stdout: /License ID/, stderr: /certificate was not verified/ },
    'of a stranger',
  );
  t.match(await arctic('exit', `peers add ${near} --yes`), { code: 0 });
  const full = await eventually(
    'the member answers in full',
    async () => {
      const answer = await status();
      return /Customer ID/.test(answer.stdout) && answer;
    },
    60_000,
  );
  t.notMatch(full.stderr, /not verified/, 'the own agent vouches for the certificate of a member');
});

t.test('a laptop logs in, and every command works until the certificate changes', async (t) => {
  t.match(await laptop(`status --url ${near}`), { code: 4, stderr: `'arctic login https://${near}'` });
  const made = await arctic('entry', 'credentials create --name laptop --json');
  const { client_id, client_secret } = JSON.parse(made.stdout);
  const line = `login https://${near} --client-id ${client_id} --fingerprint ${fingerprint}`;
  t.match(made.stderr, `  arctic ${line}\n`);
  t.match((await arctic('entry', 'peers get entry')).stdout, fingerprint);

  const host = lab.host('client');
  const person = sit(
    namespacePath(host.namespace),
    [...arcticCommand(), 'login', `${near}`],
    operatorEnvironment(host),
    host.directory,
  );
  t.teardown(person.end);
  t.match((await person.sees(/Trust this certificate\?/)).replace(/\s/g, ''), fingerprint);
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
  t.match(await laptop('services list'), { code: 0, stderr: /asked exit instead/ });

  const renewed = await start('entry');
  const changed = await laptop('services list --debug');
  t.match(changed, { code: 4, stderr: /has changed.*No secret was sent.*arctic login https:/ });
  t.match(await laptop(line, client_secret), { code: 4, stderr: /not the one given/ });
  t.match(
    await laptop(`login ${near} --fingerprint ${renewed}`),
    { code: 0 },
    'the saved credential is kept',
  );
  t.match(await laptop('status'), { code: 0 });

  await start('entry', { plain: true });
  // At this address the identity answers in plain, and names the laptop's cluster.
  const unlisted = lab.host('entry').interfaces.find(({ name }) => name === 'lan0')?.ipv4;
  for (const command of ['status', `status --url http://${near}`, `status --url ${unlisted}`])
    t.match(await laptop(command), { code: 4, stderr: /does not speak TLS.*arctic login http:/ }, command);
  t.match(await laptop(`login ${near}`), { code: 2, stderr: /has no TLS.*--yes/s });
  t.match(await laptop(`login ${near} --yes`), { code: 0, stderr: /has no TLS/ });
  t.match(await laptop('peers list'), { code: 0 });

  t.match(await laptop('logout --yes'), { code: 0, stderr: `credentials revoke ${client_id}` });
  for (const name of readdirSync(files)) t.notMatch(readFileSync(join(files, name), 'utf8'), client_id, name);
  t.match(await laptop(`status --url ${near}`), {
    code: 5,
    stderr: `'arctic login http://${near} --client-id ID'`,
  });
});
