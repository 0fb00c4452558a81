import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { verifyLicense } from '../../../src/identity/license.ts';
import { loadTrustRoots } from '../../../src/identity/trust-roots.ts';
import { ERRORS } from '../../../src/vocabulary/errors.ts';
import { TOKEN } from './fake-api.ts';
import { createHome } from './run-cli.ts';
import {
  CLUSTER,
  LOCAL,
  OTHER,
  peer,
  peers,
  SECRET,
  SERVICE,
  scene,
  service,
  ULID,
  writeConfig,
} from './scene.ts';

t.setTimeout(180_000);

t.test('bootstrap prints its seven fields, saves the cluster and never shows the secret', async (t) => {
  const [home, api] = await scene(t, {
    'POST /v1/bootstrap': {
      status: 201,
      body: {
        peer_id: LOCAL,
        peer_public_key: `${'A'.repeat(43)}=`,
        client_id: `cli_${ULID}`,
        client_secret: SECRET,
        license_id: 'lic_1',
        cluster_id: CLUSTER,
        expires_at: '2027-01-01T00:00:00.000Z',
        max_nodes: 10,
        max_services: 100,
      },
    },
    [`GET /v1/peers/${LOCAL}`]: { body: { ...peers[0], endpoints: ['http://london.example:8080'] } },
  });
  const file = join(home.directory, 'license.json');
  writeFileSync(file, `\uFEFF${JSON.stringify({ customer_id: 'cust_acme' })}\r\n`);
  const result = await home.spawn(['bootstrap', '--url', api.url, '--license-file', file, '--trace']);
  t.equal(result.code, 0, result.stderr);
  t.same(
    result.stdout.split('\n').map((line) => line.replace(/: .*/, '')),
    ['Peer ID', 'Cluster ID', 'Client ID', 'License ID', 'Expires', 'Max Nodes', 'Max Services', ''],
  );
  t.notMatch(result.stdout + result.stderr, SECRET, 'not even in the trace');
  t.notMatch(result.stderr, TOKEN);
  t.match(result.stderr, /> POST .*\/v1\/bootstrap/);
  t.same(JSON.parse(api.asked.find(({ path }) => path === '/v1/bootstrap')?.body ?? ''), {
    license: { customer_id: 'cust_acme' },
  });

  t.equal(statSync(home.configPath).mode & 0o777, 0o600);
  const saved: unknown = parse(readFileSync(home.configPath, 'utf8'));
  t.same(saved, {
    current_cluster: CLUSTER,
    clusters: {
      [CLUSTER]: {
        cluster_id: CLUSTER,
        customer_id: 'cust_acme',
        client_id: `cli_${ULID}`,
        client_secret: SECRET,
        peers: [{ peer_id: LOCAL, name: 'london', endpoints: [api.url, 'http://london.example:8080'] }],
        default_peer: LOCAL,
        name: 'london',
      },
    },
    preferences: {},
  });
});

t.test('lists have the columns of the contract and fit 80 columns', async (t) => {
  const [home, api] = await scene(t, {
    'GET /v1/peers': { body: { peers, next_cursor: null } },
    'GET /v1/services': ({ query }) =>
      query.get('cursor') === null
        ? { body: { services: [service], next_cursor: 'more' } }
        : { body: { services: [{ ...service, name: 'a-rather-long-service-name' }], next_cursor: null } },
    [`GET /v1/services/${SERVICE}`]: { body: service },
    'GET /v1/cluster/identity': { body: { peer_id: LOCAL } },
    'GET /v1/hubs': { body: { uses: [], periods: [], transits: [] } },
  });
  writeConfig(home, [api.url]);

  const listed = await home.run(['peers', 'list']);
  t.match(listed.stdout, /^ID +NAME +ADDRESS +STATE +LAST SEEN +VERSION\n/);
  t.match(listed.stdout, /active +local +v1.7.0\n/);
  const config = readFileSync(home.configPath, 'utf8');
  t.match(config, /# kept comment/, 'a rewritten configuration keeps its comments');
  t.match(config, /paris/, 'the peers of the cluster are learnt from the list');

  const services = await home.run(['service', 'list'], { env: { COLUMNS: '80' } });
  t.match(services.stdout, /^NAME +SOURCE +TARGET +TRANSPORT +FLAGS +STATUS\n/);
  t.match(services.stdout, /^web +london +paris +tcp +ITQ +pending\n/m);
  t.match(services.stdout, 'a-rather-long-service-name', 'the names are what tells services apart');
  t.ok(services.stdout.split('\n').every((line) => [...line].length <= 80));
  const piped = await home.run(['services', 'list']);
  t.match(piped.stdout, /^ID +NAME +SOURCE +TARGET +TRANSPORT +FLAGS +STATUS\n/);
  t.match(piped.stdout, 'a-rather-long-service-name', 'nothing is cut in a pipe');

  const json = await home.run(['services', 'list', '--json']);
  const [{ entry, ...first }] = JSON.parse(json.stdout);
  t.same(first, service, 'the pages as one array');
  t.match(entry, { name: 'london', is_local: true, state: { status: service.status } });
  const routes = await home.run(['routes', 'list', '--service', SERVICE, '-o', 'yaml']);
  t.same(parse(routes.stdout), service.routes);
  t.equal(api.asked.filter((one) => one.path === '/v1/oauth/token').length, 1, 'one token for all of them');

  const long = { ...service, name: 'a-rather-long-service-name' };
  api.replies['GET /v1/services'] = { body: { services: [long, long], next_cursor: null } };
  const alike = await home.run(['services', 'list'], { env: { COLUMNS: '80' } });
  t.match(alike.stdout, /^ID +NAME/, 'where two have one name, it takes the ids');
  t.notMatch(listed.stderr + services.stderr, /Warning/);
});

t.test('services get shows a line for each reconciler', async (t) => {
  const [home, api] = await scene(t, {
    'GET /v1/peers': { body: { peers, next_cursor: null } },
    'GET /v1/services': { body: { services: [service], next_cursor: null } },
    [`GET /v1/services/${SERVICE}`]: { body: service },
  });
  writeConfig(home, [api.url]);
  const result = await home.run(['services', 'get', 'web']);
  t.match(result.stdout, /\n {2}network: applied\n {2}firewall: applied\n {2}tproxy: applied\n/);
  t.match(result.stdout, '  iptun: pending (waiting for a handshake)\n');
  t.match(result.stdout, /Source: +london \(peer_/);
  t.match(result.stdout, /192\.168\.7\.0\/24/);
});

t.test('a refusal is one line on stderr with the exit code of its code', async (t) => {
  let refusal = { status: 422, body: { error: '', code: '' } };
  const [home, api] = await scene(t, {
    'POST /v1/peers/preview': () => ({ status: 200, body: { brings: [], digest: 'empty' } }),
    'POST /v1/peers': () => refusal,
  });
  const add = async (status: number, code: string, error: string, how: 'run' | 'spawn' = 'run') => {
    refusal = { status, body: { error, code } };
    return home[how](['peers', 'add', '10.0.0.2:8080', '--token', 'x', '--url', api.url]);
  };
  const failed = await add(422, 'HANDSHAKE_FAILED', 'handshake failed: connection refused', 'spawn');
  t.equal(failed.stderr, 'Error: handshake failed: connection refused\n');
  t.equal(failed.code, ERRORS.HANDSHAKE_FAILED.exit);
  t.equal(failed.stdout, '');
  t.equal(
    (await add(409, 'ALREADY_EXISTS', 'peer already exists in cluster')).stderr,
    'Error: peer already exists in cluster\n',
  );
  for (const [code, row] of Object.entries(ERRORS)) {
    const result = await add(row.status, code, `${code} it is.`);
    t.equal(result.code, row.exit, code);
    t.match(result.stderr, new RegExp(`^Error: ${code} it is\\..*\\n$`));
  }
  t.equal((await add(400, 'A_CODE_OF_A_NEWER_AGENT', 'no')).code, 2);
});

t.test('credentials list names the host to which a credential is bound', async (t) => {
  const credential = { client_id: `cli_${ULID}`, name: 'till', scopes: ['admin'], site: OTHER };
  const [home, api] = await scene(t, {
    'GET /v1/peers': { body: { peers } },
    'GET /v1/credentials': { body: { credentials: [credential, { ...credential, site: null }] } },
  });
  const line = ['credentials', 'list', '--token', 'x', '--url', api.url];
  t.match((await home.run(line, { env: { COLUMNS: '80' } })).stdout, /ONLY ON\n.* paris\n.* -\n$/);
});

t.test('services top compares two looks, and ends after one where nobody watches', async (t) => {
  let looks = 0;
  const [home, api] = await scene(t, {
    'GET /v1/traffic/clients': {
      body: {
        clients_kept: 'kept',
        clients: [],
        services: [{ service_id: SERVICE, side: 'entry', download_mbps: 10, upload_mbps: 0.008 }],
      },
    },
    'GET /v1/traffic': () => {
      looks += 1;
      const side = { service_id: SERVICE, name: 'web', side: 'entry', active: 2, refused: 4, failed: 3 };
      return {
        body: {
          at: new Date(1_700_000_000_000 + looks * 1_000).toISOString(),
          implementation: 'native',
          services: [
            {
              ...side,
              connections: 10 * looks,
              bytes_in: 1_000 * looks,
              bytes_out: 1_250_000 * looks,
              limiter_waits: 3,
              // The first connection took 10 ms, all after it 101.2 ms.
              opened: 10 * looks,
              mean_open_ms: 101.2 - 91.2 / (10 * looks),
            },
          ],
          links: [
            { peer_id: 'p', transport: 'tcp', idle: 8, leased: 2, rtt_ms: 100, loss: 0.01 },
            { peer_id: 'p', transport: 'kcp', idle: 0, leased: 5, rtt_ms: 9, loss: 0 },
          ],
        },
      };
    },
  });
  const top = ['services', 'top', '--interval', '1', '--token', 'x', '--url', api.url];
  const { stdout, code } = await home.run(top);
  t.equal(code, 0);
  t.match(stdout, /^SERVICE +SIDE +DOWNLOAD +UPLOAD +CONNECTIONS +NEW\/S +CONNECT TIME/);
  t.match(stdout, /web +entry +10 Mbit\/s +8.0 kbit\/s +2 +10 +101 ms +3 +7/);
  t.match(stdout, /p +tcp +2 +8 +100 ms +1\.00 %/);
  t.match(stdout, /p +kcp +5 +- +9\.0 ms +0\.00 %/);
  t.notOk(stdout.includes('\u001b'));
  const json = await home.run([...top, '--json']);
  const [rates] = JSON.parse(json.stdout).services;
  t.match(rates, { out_bits_per_second: 10_000_000, connections_per_second: 10 });
  t.equal(rates.open_ms.toFixed(3), '101.200', 'of the last second, not of all');
  t.equal((await home.run(['services', 'top', '--interval', '99'])).code, 2);
});

t.test('services flows on a host that does not carry the service asks its entry', async (t) => {
  const third = 'peer_01JD0000000000000000000002';
  const end = { address: '10.1.0.5', port: 40_000 };
  const [home, api] = await scene(t, {
    'GET /v1/cluster/identity': { body: { peer_id: third } },
    'GET /v1/peers': { body: { peers } },
    [`GET /v1/services/${SERVICE}`]: { body: service },
    [`GET /v1/services/${SERVICE}/flows`]: ({ headers }) => ({
      body: {
        flows: headers['x-arctic-peer'] === LOCAL ? [{ client: end, destination: end, state: 'open' }] : [],
      },
    }),
  });
  const line = ['services', 'flows', SERVICE, '--token', 'x', '--url', api.url];
  t.match(await home.run(line), { code: 0, stdout: '10.1.0.5:40000', stderr: 'at its entry london' });
  t.match(await home.run([...line, '--peer', third]), { code: 0, stdout: /^$/, stderr: '--peer london' });
});

t.test('services flows lists the connections of a service', async (t) => {
  const flow = {
    side: 'exit',
    client: { address: 'fd00::9', port: 40_000 },
    destination: { address: '10.0.1.1', port: 443 },
    state: 'open',
    age_ms: 61_000,
    bytes_in: 1_234_567,
    bytes_out: 12,
    open_ms: 1.25,
    limiter_waits: 0,
    path: { transport: 'tcp', rtt_ms: 100.4, loss: 0.02, congestion_control: 'bbr' },
  };
  const path = { transport: 'kcp', rtt_ms: 9, loss: 0.1, congestion_control: null };
  const [home, api] = await scene(t, {
    'GET /v1/services': { body: { services: [service], next_cursor: null } },
    [`GET /v1/services/${SERVICE}/flows`]: {
      body: { service_id: SERVICE, flows: [flow, { ...flow, path }, { ...flow, path: null }] },
    },
  });
  const { stdout } = await home.run(['services', 'flows', 'web', '--token', 'x', '--url', api.url]);
  t.match(
    stdout,
    /\[fd00::9\]:40000 +10\.0\.1\.1:443 +exit +open +61 s +1\.2 MB +12 B +1\.3 ms +100 ms +2\.00 % +bbr +0/,
  );
  t.match(stdout, /1\.3 ms +9\.0 ms +10\.00 % +kcp +0/);
  t.match(stdout, /1\.3 ms +- +- +- +0/, 'without a link');
});

t.test('on a terminal an error is folded between words, and a command in it is not', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const refused = await home.run(['health', '--url', 'http://127.0.0.1:9'], { answers: [] });
  const lines = refused.stderr.trimEnd().split('\n');
  t.ok(lines.length > 1 && lines.every((line) => line.length <= 80 && !line.endsWith(' ')), refused.stderr);
  t.match(refused.stderr, "'systemctl status arctic'");
});

t.test('usage errors are one line and exit code 2', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  for (const [args, text] of [
    [['peer', 'lst'], "Error: unknown command 'peer lst'. Did you mean 'arctic peer list'?"],
    [['peers', 'list', '--loca'], "unknown flag '--loca' for 'arctic peers list'. Did you mean '--local'?"],
    [['services', 'create'], 'needs --target-peer'],
    [['services', 'get'], 'needs SERVICE'],
    [['peers', 'list', '-o', 'xml'], '--output must be one of table, json, yaml'],
    [['peers', 'list', '--timeout', 'soon'], '--timeout must be a time'],
  ] as const) {
    const result = await home.run(args);
    t.equal(result.code, 2, args.join(' '));
    t.match(result.stderr, text);
    t.equal(result.stderr.split('\n').length, 2, 'one line');
  }
});

t.test('what destroys needs --yes without a terminal', async (t) => {
  const [home, api] = await scene(t, {
    [`DELETE /v1/peers/${OTHER}`]: {
      body: { deleted: OTHER, revoked_credentials: [], kept_credential: null },
    },
  });
  writeConfig(home, [api.url]);
  const refused = await home.run(['peers', 'delete', OTHER]);
  t.equal(refused.code, 2);
  t.match(refused.stderr, /--yes/);
  t.equal(api.asked.filter((one) => one.method === 'DELETE').length, 0);
  const done = await home.run(['peers', 'delete', OTHER, '--yes']);
  t.equal(done.code, 0, done.stderr);
  t.equal(done.stdout, `Peer ${OTHER} removed.\n`);
  const asked = await home.run(['peers', 'delete', OTHER], { answers: ['n'] });
  t.equal(asked.code, 1);
  t.match(asked.stderr, `Remove peer ${OTHER} from the cluster? [y/N] Error: cancelled`);
  t.equal((await home.run(['peers', 'delete', OTHER], { answers: ['y'] })).code, 0);
});

t.test('a peer that has moved is given its address', async (t) => {
  const [home, api] = await scene(t, { [`PUT /v1/peers/${OTHER}`]: { body: { id: OTHER } } });
  writeConfig(home, [api.url]);
  const moved = await home.run(['peers', 'update', OTHER, '--address', 'http://203.0.113.9:8080/']);
  t.equal(moved.code, 0, moved.stderr);
  const sent = api.asked.find(({ method }) => method === 'PUT')?.body;
  t.same(typeof sent === 'string' ? JSON.parse(sent) : sent, { address: '203.0.113.9:8080' });
  t.equal((await home.run(['peers', 'update', OTHER, '--address', 'no where'])).code, 2);
});

t.test('a name is that of the member, not of one that was removed before it', async (t) => {
  const before = { ...peer(`peer_${'0'.repeat(26)}`, 'paris', false), state: 'removed' };
  const [home, api] = await scene(t, {
    'GET /v1/peers': { body: { peers: [before, ...peers], next_cursor: null } },
    [`GET /v1/peers/${OTHER}`]: { body: peers[1] },
  });
  writeConfig(home, [api.url]);
  const found = await home.run(['peers', 'get', 'paris']);
  t.equal(found.code, 0, found.stderr);
  t.match(found.stdout, OTHER);
});

t.test('removing a peer names the credentials that go with it, and the one that should', async (t) => {
  const [first, second] = ['cli_01JD0000000000000000000001', 'cli_01JD0000000000000000000002'];
  const body = { deleted: OTHER, revoked_credentials: [first], kept_credential: second };
  const [home, api] = await scene(t, { [`DELETE /v1/peers/${OTHER}`]: { status: 200, body } });
  writeConfig(home, [api.url]);
  const done = await home.run(['peers', 'delete', OTHER, '--yes']);
  t.equal(done.stdout, `Peer ${OTHER} removed.\nRevoked the credentials created on its host: ${first}\n`);
  t.match(
    done.stderr,
    `Warning: the credential that you are using, ${second}, was created on the removed peer`,
  );
  t.same(JSON.parse((await home.run(['peers', 'delete', OTHER, '--yes', '--json'])).stdout), body);
});

t.test(
  'the configuration: a fault names file and line, an open file is warned of, backups are kept',
  async (t) => {
    const [home, api] = await scene(t);
    writeConfig(home, [api.url]);
    chmodSync(home.configPath, 0o644);
    const used = await home.run(['config', 'rename', 'production', 'live']);
    t.equal(used.code, 0, used.stderr);
    t.match(used.stderr, /Warning: .*others can read it \(mode 0644\)/);
    t.equal(statSync(home.configPath).mode & 0o777, 0o600, 'writing closes it');
    t.same(readdirSync(join(home.directory, 'arctic')).sort(), ['config.yaml', 'config.yaml.1', 'names']);
    const view = await home.run(['config', 'view']);
    t.match(view.stdout, /name: live/);
    t.notMatch(view.stdout, SECRET);
    t.notMatch((await home.run(['config', 'view', '--json'])).stdout, SECRET);

    writeFileSync(home.configPath, 'current_cluster: x\nclusters:\n  x: [1, 2\n');
    const broken = await home.spawn(['peers', 'list']);
    t.equal(broken.code, 3);
    t.match(broken.stderr, /^Error: .*config\.yaml:\d+: the configuration is not valid YAML/m);
    writeFileSync(home.configPath, 'clusters:\n  x:\n    client_id: 1\n', { mode: 0o600 });
    const missing = await home.run(['peers', 'list']);
    t.match(missing.stderr, /^Error: .*config\.yaml:3: clusters\.x\.client_secret is missing\.\n$/);
    t.equal((await home.run(['version'])).code, 0, 'version works whatever state the file is in');
  },
);

t.test('a license root is made and issues a license that verifies', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const out = join(home.directory, 'root');
  t.equal((await home.run(['license', 'root', 'create', '--out', out])).code, 0);
  t.equal(statSync(join(out, 'root.key')).mode & 0o777, 0o600);
  t.not((await home.run(['license', 'root', 'create', '--out', out])).code, 0, 'never replaced');
  const issue = (...more: string[]) =>
    home.run(['license', 'issue', '--root', join(out, 'root.key'), '--customer', 'acme', ...more]);
  const issued = await issue('--max-nodes', '3', '--features', 'kcp,tunnel', '--expires', '90d');
  t.equal(issued.code, 0, issued.stderr);
  const license = verifyLicense(JSON.parse(issued.stdout), loadTrustRoots(out));
  t.match(license, { customer_id: 'cust_acme', max_nodes: 3, features: ['kcp', 'tunnel'] });
  t.equal((await issue('--expires', 'tomorrow')).code, 2);
  const publicHalf = await home.run([
    'license',
    'issue',
    '--root',
    join(out, 'root.pub'),
    '--customer',
    'acme',
  ]);
  t.match(publicHalf, {
    code: 2,
    stdout: '',
    stderr: /^Error: \S+root\.pub is the public half .* root\.key\.\n$/,
  });
});

t.test(
  'a request that an agent of another major version does not understand names both versions',
  async (t) => {
    const [home, api] = await scene(t, { 'GET /v1/cluster/identity': { body: { version: 'v1.9.0' } } });
    writeConfig(home, [api.url]);
    t.match(await home.run(['sites', 'list']), {
      code: 1,
      stderr: /runs Arctic 1\.x, and this CLI is version 2\.x/,
    });
    api.replies['GET /v1/cluster/identity'] = { body: { version: 'v2.9.0' } };
    t.notMatch((await home.run(['sites', 'list'])).stderr, 'runs Arctic');
  },
);
