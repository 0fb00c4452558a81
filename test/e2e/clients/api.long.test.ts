/** OAuth libraries, a generated client, PyYAML and nginx against real agents. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { toYaml } from '../../../cli/output/yaml-writer.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { installPackages } from '../../../ops/lab/packages.ts';
import fc from '../../properties.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { installClients, recipe, unpackDaemon } from './programs.ts';

installPackages(['openssl', 'python3-authlib', 'python3-requests-oauthlib', 'python3-yaml']);
const nginx = join(unpackDaemon(['nginx'], ['libpcre2-8-0']), 'usr/sbin/nginx');
const { lab, member } = await createCluster({ env: { API_TRUSTED_PROXIES: '127.0.0.1' } });
t.teardown(() => lab.destroy());
const { agent, identity, token } = member(0);
const call = callerOf(member(0));
const credentials = [identity.client_id, identity.client_secret];
const cwd = join(lab.directory, 'clients');
installClients(cwd);
const certificate = join(cwd, 'arctic.crt');
const env = {
  REDOCLY_TELEMETRY: 'off',
  REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true',
  NODE_EXTRA_CA_CERTS: certificate,
  REQUESTS_CA_BUNDLE: certificate,
  CURL_CA_BUNDLE: certificate,
};
const run = async (host: string, ...argv: string[]) =>
  (await lab.exec(host, argv, { cwd, env, timeout: 300_000 })).stdout;

t.test('the OpenAPI document is clean, and a client generated from it does a whole job', async (t) => {
  writeFileSync(join(cwd, 'openapi.json'), await call('GET', '/v1/openapi.json'));
  const lint = await lab.exec(
    'entry',
    ['node_modules/.bin/redocly', 'lint', '--extends=recommended', '--format=json', 'openapi.json'],
    { cwd, env, timeout: 300_000, check: false },
  );
  t.same(JSON.parse(lint.stdout).problems, []);
  await run('entry', 'node_modules/.bin/openapi-typescript', 'openapi.json', '-o', 'arctic.d.ts');
  const types = ['--typeRoots', join(ROOT, 'node_modules/@types'), '--types', 'node'];
  await run(
    'entry',
    'node_modules/.bin/tsc',
    '--strict',
    '--skipLibCheck',
    '--module',
    'nodenext',
    ...types,
    'job.mts',
  );
  await t.resolves(run('entry', 'node', 'job.mjs', agent.url, ...credentials));
});

t.test('OAuth libraries and EventSource, directly', async (t) => {
  await t.resolves(run('entry', 'node', 'oauth.mjs', agent.url, ...credentials));
});

t.test('behind nginx, with TLS and a path', async (t) => {
  const address = lab.host('entry').address.ipv4;
  const url = `https://${address}/arctic`;
  const request = `req -x509 -newkey rsa:2048 -nodes -keyout arctic.key -out arctic.crt -subj /CN=arctic -addext subjectAltName=IP:${address}`;
  await run('entry', 'openssl', ...request.split(' '));
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${kind};`,
  );
  const server = recipe('/etc/nginx/conf.d/arctic.conf', { '/etc/nginx': cwd, 'https://127': 'http://127' });
  writeFileSync(
    join(cwd, 'nginx.conf'),
    `daemon off; master_process off; user root; pid nginx.pid; error_log stderr; events {} http { access_log off; ${temporary.join(' ')} ${server} }`,
  );
  lab.spawn('entry', [nginx, '-p', cwd, '-c', 'nginx.conf', '-e', 'stderr']);
  await eventually('nginx answers', () => run('exit', 'curl', '-fsS', `${url}/livez`), 60_000);

  t.match(
    await run('exit', 'curl', '-s', '-H', 'X-Forwarded-For: 127.0.0.1', `${url}/metrics`),
    'UNAUTHORIZED',
  );
  t.match(await run('entry', 'curl', '-s', `${agent.url}/metrics`), 'arctic_info');
  t.match(JSON.parse(await run('exit', 'curl', '-s', '--compressed', `${url}/v1/openapi.json`)).servers, [
    { url: '/arctic' },
  ]);
  await t.resolves(run('exit', 'node', 'oauth.mjs', url, ...credentials));
  await t.resolves(run('exit', '/usr/bin/python3', 'oauth.py', url, ...credentials));
  await lab.cli('exit', ['credentials', 'create', '--update-config', '--url', url, '--token', token], {
    env,
  });
  await lab.cli('exit', ['services', 'create', '--name', 'no', '--target-peer', 'exit', '--url', url], {
    env,
  });
  const { events } = JSON.parse(await call('GET', '/v1/events?type=service.created'));
  t.equal(events.at(-1).actor.address, lab.host('exit').address.ipv4);
});

t.test('PyYAML reads what a YAML 1.2 parser reads', async (t) => {
  const byPython = async (input: string) => {
    const script = 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin.buffer), sys.stdout)';
    return JSON.parse(
      (await lab.exec('entry', ['/usr/bin/python3', '-c', script], { input, timeout: 300_000 })).stdout,
    );
  };
  const names = ['off', '1:20', '2026-12-23', '1_000', '=', '<<', '0o7', '1e3', 'a\u2028b', 'a\u0085b'];
  const changes = names.map((name, priority) => ({
    kind: 'create_service',
    name,
    target_peer_id: member(1).identity.peer_id,
    routes: [{ priority, dest_cidr: '192.0.2.0/24' }],
  }));
  await call('POST', '/v1/changes', { changes });
  for (const command of ['services list -o yaml', 'events list -o yaml', 'compose export', 'replay']) {
    const { stdout } = await lab.cli('entry', [...command.split(' '), '--token', token]);
    t.strictSame(await byPython(stdout), parse(stdout), command);
  }
  const text = fc.string({
    unit: fc.constantFrom(...'019:._-+eExbo ,~=<nNy#?\t\n\u0085\u00a0\u2029'),
    maxLength: 5,
  });
  const values = [
    1e-7,
    1e21,
    ...(await fc.sample(text, { numRuns: 5_000, seed: 1 })).map((one) => ({ [one]: one })),
  ];
  t.strictSame(await byPython(toYaml(values)), values);
  t.strictSame(parse(toYaml(values)), values);
});
