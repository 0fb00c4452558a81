import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { evaluate } from '../../../src/health/evaluate.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

interface Report {
  readonly status: string;
  readonly areas: readonly { readonly area: string; readonly state: string }[];
  readonly findings: readonly {
    readonly code: string;
    readonly subject: string | null;
    readonly text: string;
    readonly remedy: string;
    readonly steps: readonly { readonly command: string | null }[];
  }[];
  readonly not_checked: readonly string[];
}

const NODE_IS_OLD =
  evaluate({ now: Date.now(), node: { version: process.version, isBundled: false } }).findings.length > 0;

const cluster = await createCluster();
t.teardown(() => cluster.lab.destroy());
const [entry, exit] = [cluster.member(0), cluster.member(1)];

t.test('a debug bundle has what the troubleshooting page asks for, and no secret', async (t) => {
  const { lab } = cluster;
  const { agent, identity, token } = exit;
  const run = operator(cluster, 1);
  const seed = readFileSync(join(agent.dataDir, 'peer.key'), 'utf8').split('\n')[2] ?? '';
  const recovery = readFileSync(join(agent.configDir, 'recovery.token'), 'utf8').trim();
  t.ok(seed.length > 40 && recovery.length > 40);
  // The last two under names that say nothing: they are known by what they are.
  writeFileSync(
    join(agent.configDir, 'arctic.env'),
    `LOG_LEVEL=info\nSOME_PASSWORD=hunter2hunter2\n# was: ${seed}\nNOTE=${recovery}\n`,
  );
  const configDir = join(agent.host.directory, 'home', '.config', 'arctic');
  mkdirSync(configDir, { recursive: true });
  writeFileSync(
    join(configDir, 'config.yaml'),
    `current_cluster: ${identity.cluster_id}
clusters:
  ${identity.cluster_id}:
    cluster_id: ${identity.cluster_id}
    customer_id: cust_lab
    client_id: ${identity.client_id}
    client_secret: ${identity.client_secret}
    peers: [{ peer_id: ${identity.peer_id}, name: exit, endpoints: ['http://localhost:8080'] }]
`,
    { mode: 0o600 },
  );

  const file = join(lab.directory, 'bundle.tar.gz');
  const made = await run('debug', 'bundle', '--file', file, '--for', '1s', '--json');
  t.equal(made.code, 0, made.stderr);
  t.equal(statSync(file).mode & 0o777, 0o600);
  await t.resolves(agent.process.prints(/level=info .* log_level=debug /));
  await t.resolves(agent.process.prints(/level=debug /), 'what happened meanwhile is in the log in full');

  const unpacked = join(lab.directory, 'bundle');
  mkdirSync(unpacked);
  execFileSync('tar', ['xzf', file, '-C', unpacked, '--strip-components=1']);
  const text = (name: string) => readFileSync(join(unpacked, name), 'utf8');
  for (const [name, holds] of [
    ['version.txt', /^arctic v\d/],
    ['systemctl-status.txt', /^\$ systemctl status arctic/],
    ['journal.txt', /^\$ journalctl -u arctic/],
    ['ip-addr.txt', /10\.91\.2\.2/],
    ['ip-route.txt', / via 10\.91\.2\.1 /],
    ['nft-arctic.txt', /^\$ nft list table inet arctic\n/],
    ['nft-arctic_guard.txt', /^\$ nft list table inet arctic_guard\n/],
    ['nft-arctic_iptun.txt', /^\$ nft list table inet arctic_iptun\n/],
    ['peers.json', /"name": "entry"/],
    ['services.json', /"services"/],
    ['routes.json', /\{/],
    ['events.json', /agent\.started/],
    ['metrics.txt', /^arctic_condition\{/m],
    ['readyz.json', /"checks"/],
    ['cluster-status.json', /"conditions"/],
    ['drift.json', /"reconcilers"/],
    ['doctor.txt', /^kernel /m],
    ['arctic.env', /LOG_LEVEL=info/],
  ] as const)
    t.match(text(name), holds, name);

  const everything = readdirSync(unpacked).map(text).join('\n');
  for (const secret of [seed, recovery, identity.client_secret, token, 'hunter2hunter2'])
    t.notOk(everything.includes(secret), 'a secret of this host');
  t.notMatch(
    everything,
    /\bsec_[A-Za-z0-9_-]{43}|\beyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\./,
    'nor what looks like one',
  );
});

t.test('doctor finds what is the matter, with the agent up and with it down', async (t) => {
  const run = operator(cluster, 0);
  const examine = async (...flags: string[]): Promise<Report & { exit: number | null }> => {
    const { code, stdout, stderr } = await run('doctor', '--json', ...flags);
    t.match(stdout, /^\{/, stderr);
    const report = JSON.parse(stdout) as Report;
    const isOfNode = (finding: { code: string }) => finding.code === 'node-end-of-life';
    t.equal(report.findings.some(isOfNode), NODE_IS_OLD, "the note on the tests' own Node");
    return { ...report, findings: report.findings.filter((one) => !isOfNode(one)), exit: code };
  };
  const codes = ({ findings }: Report) => findings.map(({ code }) => code);
  const areaOf = ({ areas }: Report, name: string) => areas.find(({ area }) => area === name)?.state;

  const well = await examine();
  t.equal(well.exit, 0);
  t.same(codes(well), []);
  t.same(well.not_checked, []);
  const states: Record<string, string> = { installation: NODE_IS_OLD ? 'info' : 'ok' };
  for (const { area, state } of well.areas) t.equal(state, states[area] ?? 'ok', area);

  const status = await entry.agent.request('GET', '/v1/cluster/status', { token: entry.token });
  t.same(
    status.json<{ conditions: { code: string }[] }>().conditions.map(({ code }) => code),
    [],
    'the agent knows the same table',
  );
  const metrics = (await entry.agent.request('GET', '/metrics')).text;
  t.match(metrics, /^arctic_condition\{code="peer-unreachable",severity="critical"\} 0$/m);

  const created = await entry.agent.request('POST', '/v1/services', {
    body: { name: 'idle', target_peer_id: exit.identity.peer_id, bandwidth_limit_mbps: 7 },
    token: entry.token,
  });
  t.equal(created.status, 201);
  const idle = await examine();
  t.ok(codes(idle).includes('service-without-route') && codes(idle).includes('service-limited'));

  await exit.agent.stop();
  await eventually(
    'the entry misses the exit',
    async () =>
      (await entry.agent.request('GET', '/v1/cluster/status', { token: entry.token })).text.includes(
        '"peer-unreachable"',
      ),
    60_000,
  );
  const alone = await examine();
  t.equal(alone.exit, 1);
  t.match(
    alone.findings.find(({ code }) => code === 'peer-unreachable'),
    { subject: 'exit', steps: [{ command: /^(systemctl start arctic|curl)/ }] },
  );
  t.notOk(codes(alone).includes('peer-carrier-closed'), 'no consequence beside its cause');

  const removed = await entry.agent.request('DELETE', `/v1/peers/${exit.identity.peer_id}`, {
    token: entry.token,
  });
  t.equal(removed.status, 200);
  const widowed = await examine();
  t.match(
    widowed.findings.find(({ code }) => code === 'service-without-peer'),
    { subject: 'idle' },
  );
  t.match(
    (await entry.agent.request('GET', '/v1/cluster/status', { token: entry.token })).text,
    /service-without-peer/,
    'the agent says so, too',
  );

  await entry.agent.stop();
  const down = await examine('--full');
  t.equal(down.exit, 1);
  t.ok(codes(down).includes('agent-silent'), down.findings.map(({ text }) => text).join('\n'));
  t.equal(areaOf(down, 'database'), 'ok', 'the log is verified offline');
  t.equal(areaOf(down, 'kernel'), 'ok', 'so is the kernel');

  const bundle = await run('debug', 'bundle', '--file', join(cluster.lab.directory, 'dead.tar.gz'));
  t.equal(bundle.code, 0, `a debug bundle needs no agent: ${bundle.stderr}`);

  // Another program on the port is the cause; that nothing answers only follows.
  const squatter = cluster.lab.spawn('entry', [
    process.execPath,
    '-e',
    "require('node:net').createServer((s) => s.destroy()).listen(8080, '::', () => console.log('ready'))",
  ]);
  await eventually('the squatter listens', async () => squatter.output().includes('ready'));
  const taken = await examine();
  t.ok(codes(taken).includes('port-taken'));
  t.match(
    taken.findings.find(({ code }) => code === 'port-taken')?.text,
    new RegExp(`\\b${squatter.pid}\\b`),
    'it names the process',
  );
  t.notOk(codes(taken).includes('agent-silent'));
  await squatter.stop();

  const key = join(entry.agent.dataDir, 'peer.key');
  chmodSync(key, 0o644);
  chmodSync(join(entry.agent.configDir, 'trust-roots', 'root.pub'), 0o666);
  writeFileSync(join(entry.agent.configDir, 'arctic.env'), 'RESYNC_SECONDS=never\n');
  const careless = codes(await examine());
  for (const code of ['private-file-exposed', 'trust-root-refused', 'settings-invalid'])
    t.ok(careless.includes(code), code);
  chmodSync(key, 0o600);
  writeFileSync(join(entry.agent.configDir, 'arctic.env'), '');

  const database = join(entry.agent.dataDir, 'arctic.db');
  t.ok(existsSync(database));
  writeFileSync(database, readFileSync(database, 'latin1').replaceAll('SIGTERM', 'SIGKILL'), 'latin1');
  const damaged = await examine('--full');
  t.ok(codes(damaged).includes('database-damaged'), codes(damaged).join(' '));

  const text = await run('doctor');
  t.match(text, { code: 1, stdout: 'database-damaged' });
  const commands = damaged.findings.flatMap(({ steps }) => steps.map(({ command }) => command));
  t.ok(commands.some((command) => command?.startsWith('arctic restore')));
  // Longer than the terminal may only be what is to be pasted, or cannot be broken.
  for (const line of text.stdout.split('\n'))
    t.ok(line.length <= 80 || !line.trim().includes(' ') || commands.includes(line.trim()), line);
});
