/** How the command line reaches an agent: endpoints, time limits, tokens, another cluster. */

import dns from 'node:dns';
import { statSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { openConnector } from '../../../cli/client/connector.ts';
import { Unreachable } from '../../../cli/client/exchange.ts';
import { Distrust } from '../../../cli/client/trust.ts';
import { createHome } from './run-cli.ts';
import { LOCAL, OTHER, scene, writeConfig } from './scene.ts';

t.setTimeout(180_000);

t.test('an agent that does not answer is exit code 4 with a remedy', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const result = await home.run(['health', '--url', 'http://127.0.0.1:9', '--debug']);
  t.equal(result.code, 4);
  t.match(result.stderr, /^debug: GET http:\/\/127\.0\.0\.1:9\/livez failed \(connection refused\) \d+ ms\n/);
  t.match(
    result.stderr,
    /Error: cannot reach the agent .*connection refused\. Check .*systemctl status arctic/,
  );
});

t.test('a name server that is silent is not taken for a silent agent', async (t) => {
  const { lookup } = dns;
  t.teardown(() => {
    dns.lookup = lookup;
  });
  const connector = openConnector(50, () => 'unknown');
  t.teardown(() => connector.close());
  const ask = (host: string) =>
    connector.request({
      method: 'GET',
      base: `http://${host}:9`,
      path: '/',
      headers: {},
      body: undefined,
      signal: undefined,
      headersTimeoutMs: 1_000,
    });
  dns.lookup = (() => {}) as unknown as typeof lookup;
  await t.rejects(ask('london.example'), { code: 'EAI_AGAIN' });
  await t.rejects(ask('[::1]'), { code: 'ECONNREFUSED' });
});

t.test('an agent that is alive and slow is not called unreachable', async (t) => {
  const [home] = await scene(t, {});
  const busy = createHttpServer(({ url }, response) => url === '/livez' && response.end('{}'));
  await new Promise<void>((resolve) => {
    busy.listen(0, '127.0.0.1', resolve);
  });
  t.teardown(() => busy.close().closeAllConnections());
  const url = `http://127.0.0.1:${(busy.address() as AddressInfo).port}`;
  t.match(await home.run(['history', '--url', url, '--token', 'any', '--timeout', '200ms']), {
    code: 4,
    stderr: /^Error: the agent at \S+ is running, but it did not finish .* 200 ms\. Raise --timeout\./m,
  });
});

t.test('a silent server and a foreign one are exit code 4', async (t) => {
  const [home, api] = await scene(t, { 'GET /livez': { text: '<html>', type: 'text/html' } });
  const silent = createServer((socket) => socket.resume());
  await new Promise<void>((resolve) => {
    silent.listen(0, '127.0.0.1', resolve);
  });
  const { port } = silent.address() as AddressInfo;
  t.teardown(() => silent.close());
  const waited = await home.run(['health', '--url', `http://127.0.0.1:${port}`, '--timeout', '200ms']);
  t.equal(waited.code, 4);
  t.match(waited.stderr, 'no response within 200 ms');
  const foreign = await home.run(['health', '--url', api.url, '--debug']);
  t.equal(foreign.code, 4);
  t.match(
    foreign.stderr,
    /\nError: .* does not respond as an Arctic agent \(HTTP 200, text\/html\)\. Check the address\.\n$/,
  );
});

t.test('without a configuration the agent of this host is asked where its settings have it', async (t) => {
  const [home, api] = await scene(t, { 'GET /livez': { body: {} } });
  const result = await home.run(['health'], { env: { API_PORT: new URL(api.url).port } });
  t.match(result, { code: 0, stdout: /^http:\/\/localhost:\d+: / });
});

t.test('endpoints are tried in order, and the last good one is remembered', async (t) => {
  const [home, api] = await scene(t, { 'GET /v1/cluster/identity': { body: { peer_id: LOCAL } } });
  writeConfig(home, ['http://127.0.0.1:9', api.url]);
  const first = await home.run(['cluster', 'identity', '--debug']);
  t.equal(first.code, 0);
  t.match(first.stderr, '127.0.0.1:9');
  const second = await home.run(['cluster', 'identity', '--debug']);
  t.notMatch(second.stderr, '127.0.0.1:9');
  t.equal(statSync(join(home.directory, 'arctic', 'cache.json')).mode & 0o777, 0o600);
});

t.test('a certificate that is not trusted is said to be that, with the remedy', (t) => {
  const shown = { base: 'https://h2:8080', fingerprint: '', fault: 'DEPTH_ZERO_SELF_SIGNED_CERT' };
  const cause = new Distrust(shown, 'unknown');
  const { message } = new Unreachable('https://h2:8080', cause.message, true, { cause }).toFailure();
  t.match(message, /is self-signed\. Run 'arctic login https:\/\/h2:8080'.* NODE_EXTRA_CA_CERTS=FILE/);
  t.end();
});

t.test('what belongs to one host is asked of that host alone, however well another answers', async (t) => {
  const [home, paris] = await scene(t, {
    'GET /v1/services': { body: { services: [], next_cursor: null } },
    'GET /v1/drift': { body: { host: 'london', drift: false, traffic: [], reconcilers: [] } },
  });
  writeConfig(home, ['http://127.0.0.1:9'], '', [paris.url]);
  const shared = await home.run(['services', 'list']);
  t.match(shared, { code: 0, stderr: /127\.0\.0\.1:9: connection refused; asked paris instead/ });
  paris.asked.length = 0;
  // The member that answered last is remembered, which must not make it answer for the other.
  for (const command of [
    'events list --after 7',
    'events get 7',
    'events tail',
    'replay --until 7',
    'status --since 7',
    'drift',
    'audit export --since 7',
    `services create --target-peer ${OTHER}`,
    'health',
    'peers remove-self --yes',
    'compose rollback --to 120 --dry-run',
  ]) {
    const result = await home.run(command.split(' '));
    t.match(
      result,
      { code: 4, stdout: '', stderr: /cannot reach the agent at http:\/\/127\.0\.0\.1:9/ },
      command,
    );
  }
  t.same(paris.asked, []);
  // Any member sends on what names the host.
  t.equal((await home.run(['drift', '--peer', 'london'])).code, 0);
  t.match(paris.asked.at(-1), { path: '/v1/drift', headers: { 'x-arctic-peer': LOCAL } });
  for (const command of [
    'status',
    'history',
    'console',
    'audit export',
    'events list',
    'replay',
    'drift --all',
  ])
    t.match((await home.run(command.split(' '))).stderr, /asked paris instead/, command);
});

t.test('the default peer is asked again as soon as it answers', async (t) => {
  const services = { 'GET /v1/services': { body: { services: [], next_cursor: null } } };
  const [home, paris] = await scene(t, services);
  const [, london] = await scene(t, services);
  const list = () => home.run(['services', 'list']);
  writeConfig(home, ['http://127.0.0.1:9'], '', [paris.url]);
  t.match(await list(), { code: 0, stderr: /asked paris instead/ });
  writeConfig(home, [london.url], '', [paris.url]);
  paris.asked.length = 0;
  t.match(await list(), { code: 0, stderr: 'No services.\n' });
  t.same(paris.asked, [], 'nothing had to be waited for');

  const silent = createServer((socket) => socket.resume());
  await new Promise<void>((resolve) => {
    silent.listen(0, '127.0.0.1', resolve);
  });
  t.teardown(() => silent.close());
  writeConfig(home, [`http://127.0.0.1:${(silent.address() as AddressInfo).port}`], '', [paris.url]);
  const waited = await home.run(['services', 'list', '--timeout', '1200ms']);
  t.match(waited, { code: 0, stderr: /no response within 1200 ms; asked paris instead/ });
  t.match(await list(), {
    code: 0,
    stderr: /Note: london did not respond a moment ago; asked paris instead/,
  });
});

t.test('who has no credentials for an agent is told where to get them', async (t) => {
  const [home, api] = await scene(t, {
    'GET /v1/services': { status: 401, body: { error: 'this needs a token.', code: 'UNAUTHORIZED' } },
  });
  const refused = await home.run(['services', 'list', '--url', api.url]);
  t.match(refused, { code: 5, stderr: /requires credentials.* --recovery-token-file.*arctic login/ });
});

t.test('a remembered token that is refused is replaced once', async (t) => {
  let taken = 'old';
  const [home, api] = await scene(t, {
    'POST /v1/oauth/token': () => ({ body: { access_token: taken, expires_in: 3600 } }),
    'POST /v1/cluster/sync': ({ headers }) =>
      headers.authorization === `Bearer ${taken}`
        ? { body: { triggered: true } }
        : { status: 401, body: { error: 'the token is not valid.', code: 'UNAUTHORIZED' } },
  });
  writeConfig(home, [api.url]);
  t.equal((await home.run(['cluster', 'sync'])).code, 0);
  taken = 'new';
  const again = await home.run(['cluster', 'sync', '--peer', OTHER]);
  t.equal(again.code, 0, again.stderr);
  t.equal(api.asked.at(-1)?.headers['x-arctic-peer'], OTHER);
});

t.test('the recovery token is sent as it is and masked in the trace', async (t) => {
  const [home, api] = await scene(t, {
    'GET /v1/cluster/lock': { body: { locked: false, lock: null } },
  });
  const file = join(home.directory, 'recovery.token');
  writeFileSync(file, 'recovery-secret\n', { mode: 0o600 });
  const result = await home.run([
    'cluster',
    'lock',
    '--url',
    api.url,
    '--recovery-token-file',
    file,
    '--trace',
  ]);
  t.equal(result.stdout, 'The cluster is not locked.\n');
  t.equal(api.asked[0]?.headers['x-arctic-recovery'], 'recovery-secret');
  t.notMatch(result.stderr, 'recovery-secret');
});

t.test('another cluster shows its public identity and gets no credentials of ours', async (t) => {
  const [home, api] = await scene(t, {
    'GET /v1/license': { status: 401, body: { error: 'no token.', code: 'UNAUTHORIZED' } },
    'GET /v1/cluster/identity': {
      body: { peer_id: OTHER, license_id: 'lic_other', cluster_id: 'clu_other' },
    },
  });
  writeConfig(home, ['http://127.0.0.1:9']);
  const result = await home.run(['license', 'status', '--url', api.url]);
  t.equal(result.code, 0, result.stderr);
  t.match(result.stdout, /License ID: +lic_other/);
  t.notOk(api.asked.some((one) => one.path === '/v1/oauth/token'));
});
