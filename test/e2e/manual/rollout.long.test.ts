/** "Set up many sites" of install.md and the Prometheus of monitoring.md, word for word: ten limited branches behind NAT. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { parse } from 'yaml';
import { createLab, ROOT } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { unpackPrometheus } from '../clients/programs.ts';
import { eventually } from '../scenes/cluster.ts';
import { blocksOf, bootMachines } from './machines.ts';

t.setTimeout(1_500_000);
const LIMIT = { timeout: 600_000 };

const BRANCHES = ['paris', 'rome', 'oslo', 'bern', 'riga', 'graz', 'cork', 'gent', 'linz', 'brno'];
const [BY_SSH, BY_CLOUD_INIT] = [BRANCHES.slice(0, -1), 'brno'];
// The host `server` is behind the second agent.
const agents = ['paris', 'london', ...BRANCHES.slice(1)];
const SERVER = `require('node:http').createServer(({ socket }, answer) => answer.end(socket.remoteAddress)).listen(80, '0.0.0.0')`;

const lab = await createLab({ sites: true, agents });
t.teardown(() => lab.destroy());
await createNat(lab, agents).setLines(Object.fromEntries(BRANCHES.map((name) => [name, 'cgnat'])));
const { run, start } = await bootMachines(lab, { prometheus: join(unpackPrometheus(), 'prometheus') });
lab.spawn('server', [process.execPath, '-e', SERVER]);

const until = (what: string, probe: () => Promise<boolean>) =>
  eventually(what, () => probe().finally(() => sleep(2_000)), 300_000);
const listed = async (what: string) => JSON.parse((await run('london', `arctic ${what} --json`)).stdout);

t.test('install.md', LIMIT, async (t) => {
  const page = blocksOf('install.md', 'Set up many sites');
  const first = await run('server', page.take('ssh root@london arctic setup'));
  t.notMatch(first.stdout + first.stderr, 'sec_', 'its output has no secret');

  const loop = page.take('for branch');
  const roll = (branches: readonly string[], text = loop) =>
    run('server', text.replace('paris rome oslo', branches.join(' ')), { timeout: 500_000 });
  const { stdout, stderr } = await roll(BY_SSH.slice(1));
  t.equal(stdout.match(/^Ready:/gm)?.length, BY_SSH.length - 1, 'all are ready', { stdout, stderr });
  t.notMatch(stdout, 'failed');
  t.match((await roll(['rome'])).stdout, /^Ready:/m, 'the loop runs again');
  const bare = await roll(['paris'], loop.replace(/ --name \S+/, ''));
  t.match(bare.stdout, 'Ready: site paris', 'the defaults give the same');
  await run('london', 'arctic setup --unattended');

  const { token } = await listed('peers invite --expires 7d');
  const userData = parse(page.take('#cloud-config', { TOKEN: token }));
  for (const { path, permissions, content } of userData.write_files)
    await run(BY_CLOUD_INIT, `mkdir -p /etc/arctic; cat >${path}; chmod ${permissions} ${path}`, {
      input: content,
    });
  // These machines have no package, and so lack the unit that runs this command (test/e2e/package/shops.long.test.ts).
  await run(BY_CLOUD_INIT, `arctic setup --unattended --join-file ${userData.write_files[0].path}`);
  t.strictSame(page.commands(), []);

  const peers: { name: string; role: string; endpoints: string[] }[] = await listed('peers list');
  t.strictSame(
    peers.map(({ name, role, endpoints }) => `${name} ${role} ${endpoints[0]?.split(':')[0]}`).sort(),
    ['london full https', ...BRANCHES.map((name) => `${name} limited https`)].sort(),
  );
  t.strictSame(
    (await listed('services list --all')).map(
      ({ transport_type }: { transport_type: string }) => transport_type,
    ),
    BRANCHES.flatMap(() => ['auto', 'auto']),
  );
  for (const name of BRANCHES)
    t.equal(
      (await run(name, 'curl -sm 20 http://10.91.3.2/')).stdout,
      lab.host(name).interfaces.at(-1)?.ipv4,
      `${name} is carried`,
    );
});

t.test('one Prometheus job sees every site, and reports a silent one', LIMIT, async (t) => {
  const page = blocksOf('monitoring.md');
  await run(
    'server',
    'mkdir -p /etc/prometheus; id prometheus || echo prometheus:x:987:987::/:/bin/false >>/etc/passwd',
  );
  const { stdout } = await run('server', page.take('arctic.crt\nssh', { '/usr/lib/arctic': ROOT }));
  const config = page.take('scrape_configs', { 'cli_...': /cli_\w+/.exec(stdout)?.[0] ?? '' });
  await run('server', 'cat >/etc/prometheus/prometheus.yml', {
    input: `global: {scrape_interval: 15s, evaluation_interval: 15s}\n${config}`,
  });
  start('server', 'exec prometheus --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path=tsdb');
  async function series(query: string): Promise<Record<string, string>[]> {
    const answer = await run('server', 'curl -s localhost:9090/api/v1/query --data-urlencode query@-', {
      input: query,
    });
    return JSON.parse(answer.stdout).data.result.map(({ metric }: { metric: object }) => metric);
  }
  await until('all targets are up', async () => (await series('up == 1')).length === agents.length);

  const peers: { id: string; name: string }[] = await listed('peers list');
  t.strictSame(
    (await series('arctic_info')).map(({ instance, peer_id }) => `${instance} ${peer_id}`).sort(),
    peers.map(({ id, name }) => `${name} ${id}`).sort(),
  );
  t.strictSame(
    (await series('arctic_tproxy_connections_total{side="entry",instance!="london"} > 0'))
      .map(({ instance, name }) => `${instance} ${name}`)
      .sort(),
    BRANCHES.map((name) => `${name} ${name}-london`).sort(),
  );
  t.strictSame(await series('ALERTS{severity="critical"}'), []);

  // Connected sites reject their traffic, so the alert about a bypass needs a one-way service.
  await run(
    'london',
    `arctic sites delete oslo --yes
    arctic services create --name one-way --source-peer oslo --target-peer london --on-failure direct
    arctic routes add --service one-way --dest-site london`,
  );
  await until('oslo has it', async () => (await series('arctic_services_fail_open > 0')).length > 0);
  await run('oslo', 'systemctl stop arctic');
  const silent = () => series('ALERTS{alertname="ArcticAgentDown",alertstate="firing"}');
  await until('the alert fires', async () => (await silent()).length > 0);
  t.strictSame(
    (await silent()).map(({ instance }) => instance),
    ['oslo'],
  );
  const exposed = () => series('ALERTS{alertname="ArcticSilentSiteUnencrypted",alertstate="firing"}');
  await until('the bypass is reported', async () => (await exposed()).length > 0);
  t.strictSame(
    (await exposed()).map(({ site }) => site),
    ['oslo'],
  );
  const others = await series(
    'ALERTS{alertname!~"ArcticAgentDown|ArcticSilentSiteUnencrypted",alertstate="firing"}',
  );
  t.strictSame(
    others.filter(({ instance, code }) => instance !== 'london' || code !== 'peer-unreachable'),
    [],
  );
});
