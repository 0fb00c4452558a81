/** The alerts under promtool, and the dashboard's queries in a Prometheus with default settings. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';
import { recipe, unpackPrometheus } from './programs.ts';

const bin = unpackPrometheus();
const dashboards = join(ROOT, 'ops/dashboards');
const { lab, member } = await createCluster();
t.teardown(() => lab.destroy());
const call = callerOf(member(0));
const carried = await serveSourceEcho(lab);
const routes = [{ priority: 1, dest_cidr: `${lab.host('server').address.ipv4}/32` }];
await call('POST', '/v1/changes', {
  changes: [
    { kind: 'create_service', target_peer_id: member(1).identity.peer_id, transport_type: 'auto', routes },
  ],
});
await carried('tcp');
await carried('udp');

// Some panels need connected sites, a network that has left one, and a spoofed packet.
await call('POST', '/v1/sites', {
  name: 'hq',
  gateway_ids: [member(0).identity.peer_id],
  networks: ['10.77.1.0/24'],
});
await call('POST', '/v1/sites', {
  name: 'shop',
  gateway_ids: [member(1).identity.peer_id],
  networks: ['10.77.2.0/24', '10.77.3.0/24'],
});
await call('POST', '/v1/sites/connect');
await applied([member(0), member(1)]);

const shop = JSON.parse(await call('GET', '/v1/sites')).sites.find(({ name }) => name === 'shop');
await call('PUT', `/v1/sites/${shop.id}`, { networks: ['10.77.2.0/24'] });
await applied([member(0), member(1)]);
await lab.exec('exit', ['ip', 'address', 'add', '10.77.2.1/32', 'dev', 'lo']);
const SPOOF = `import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('10.77.2.1', 0)); s.sendto(b'x', ('10.91.1.10', 9))`;
await lab.exec('exit', ['python3', '-c', SPOOF]);

const targets = JSON.parse(readFileSync(join(dashboards, 'arctic.json'), 'utf8')).panels.flatMap(
  ({ title, targets }) => targets.map(({ expr }) => ({ title, query: expr.replaceAll('$instance', '.*') })),
);
const sitesDown = targets.find(({ query }) => query.includes('state="down"'));

t.test('promtool', async (t) => {
  const promtool = (argv: readonly string[], input = '') =>
    lab.exec('entry', [join(bin, 'promtool'), ...argv], { input, check: false, timeout: 120_000 });
  t.has(await promtool(['test', 'rules', join(ROOT, 'fixtures/clients/alerts.test.yaml')]), {
    code: 0,
    stderr: '',
  });
  const { stderr } = await promtool(['check', 'metrics'], await call('GET', '/metrics'));
  t.same(
    stderr.match(/^\S+/gm),
    [
      'arctic_kcp_bandwidth_bits',
      'nodejs_active_handles_total',
      'nodejs_active_requests_total',
      'nodejs_active_resources_total',
    ],
    'only released names are objected to',
  );
});

/** `settings` precede the configuration of the manual. */
async function startPrometheus(port: number, settings = '') {
  const { client_id, client_secret } = member(0).identity;
  const config = join(lab.directory, `prometheus-${port}.yml`);
  writeFileSync(join(lab.directory, 'arctic.secret'), client_secret);
  writeFileSync(
    config,
    settings +
      recipe('/etc/prometheus/prometheus.yml', {
        'alerts.yaml': join(dashboards, 'alerts.yaml'),
        // manual/recipes has the agents with TLS.
        https: 'http',
        '/etc/prometheus/arctic.crt': join(ROOT, 'test/unit/api/tls/test.crt'),
        '/etc/prometheus/arctic.secret': join(lab.directory, 'arctic.secret'),
        'cli_...': client_id,
        'london:8080': member(0).agent.address,
      }),
  );
  lab.spawn('entry', [
    join(bin, 'prometheus'),
    `--config.file=${config}`,
    `--storage.tsdb.path=${lab.directory}/tsdb-${port}`,
    `--web.listen-address=127.0.0.1:${port}`,
  ]);
  const prometheus = await lab.http('entry', '127.0.0.1', port);
  const ask = async (path: string) =>
    JSON.parse((await prometheus.request('GET', `/api/v1/${path}`)).text).data;
  const series = async (query: string) =>
    (await ask(`query?${new URLSearchParams({ query })}`)).result.length;
  return { ask, series };
}

t.test('every panel has data and every rule evaluates', async (t) => {
  const { ask, series } = await startPrometheus(9090);
  await eventually(
    'two scrapes of both agents',
    () => sleep(1_000).then(async () => (await series('count_over_time(arctic_info[5m]) > 1')) === 2),
    300_000,
  );

  // The lists of active conditions and of lost sites are empty on a healthy cluster.
  for (const { title, query } of targets.filter((one) => one !== sitesDown))
    t.ok(await series(query.replace(/ > 0$/, '')), `${title}: ${query}`);
  for (const { name, health } of (await ask('rules')).groups[0].rules) t.equal(health, 'ok', name);
});

t.test('the alert fires for a branch that has lost its head office', { timeout: 600_000 }, async (t) => {
  const { series } = await startPrometheus(9091, 'global: {scrape_interval: 5s, evaluation_interval: 5s}\n');
  const routes = [{ priority: 1, dest_cidr: '10.99.0.0/24' }];
  const [source_peer_id, target_peer_id] = [1, 0].map((at) => member(at).identity.peer_id);
  await call('POST', '/v1/changes', {
    changes: [
      { kind: 'create_service', name: 'tills', source_peer_id, target_peer_id, on_failure: 'direct', routes },
    ],
  });
  const holds = (query: string) =>
    eventually(
      query,
      () => sleep(1_000).then(async () => (await series(query).catch(() => 0)) === 1),
      300_000,
    );
  await holds('arctic_services_fail_open{instance="exit"} == 1');
  const alert = 'ALERTS{alertname="ArcticSilentSiteUnencrypted",alertstate="firing",site="exit"}';
  t.equal(await series('ALERTS{alertname="ArcticSilentSiteUnencrypted"}'), 0);
  await lab.exec('exit', [
    'nft',
    'table inet cut { chain in { type filter hook input priority 0; iifname wan0 drop; }; }',
  ]);
  await holds('arctic_silent_site_service{instance="entry",site="exit",name="tills",traffic="direct"}');
  await t.resolves(holds(alert));
  await t.resolves(holds(`${sitesDown.query} and on (site) arctic_site_state{site="shop"}`));

  await member(0).agent.kill();
  await holds('absent(arctic_silent_site_service)');
  await holds('ALERTS{alertname="ArcticAgentDown",instance="entry"}');
  t.equal(await series(alert), 1, 'it goes on firing when the head office is down too');
});
