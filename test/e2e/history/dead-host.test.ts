/** The database and the backup of a killed agent give the answers that the agent gave. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { operatorEnvironment } from '../../../ops/lab/agent.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const { lab, member } = await createCluster({ agents: ['sydney', 'london'] });
t.teardown(() => lab.destroy());
const { agent, token } = member(0);
const call = async (method: string, path: string, body?: unknown) =>
  JSON.parse(await callerOf(member(0))(method, path, body));
const scratch = join(lab.directory, 'scratch');
await lab.exec('sydney', ['mkdir', scratch]);
const env = {
  ...operatorEnvironment(lab.host('sydney')),
  DATA_DIR: agent.dataDir,
  CONFIG_DIR: agent.configDir,
  TMPDIR: scratch,
};
const arctic = (line: string) => lab.cli('sydney', line.split(' '), { env, check: false });

const { id } = await call('POST', '/v1/services', {
  name: 'web',
  target_peer_id: member(1).identity.peer_id,
});
await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr: '10.2.0.0/16' }] });
await eventually(
  'applied',
  async () => !/pending/.test(await callerOf(member(0))('GET', `/v1/services/${id}`)),
);
await lab.exec('sydney', ['ip', 'rule', 'del', 'pref', '92']);
await eventually('repaired', async () => (await call('GET', '/v1/drift')).repaired_count > 0, 60_000);
const { log_head: head } = await call('GET', '/v1/cluster/status');

const QUESTIONS = [
  `drift --at ${head}`,
  `history web --until ${head}`,
  `history 10.2.0.0/16 --at ${head}`,
  `which 10.2.0.10 --at ${head}`,
  `events list --entity web --origin sydney --until ${head}`,
  `events get ${head}`,
  `replay --until ${head} --projection routes`,
];
const answers = async (source: string) => {
  const texts = [];
  for (const line of QUESTIONS) texts.push((await arctic(`${line} ${source}`)).stdout);
  return texts.map((text) => text.replaceAll(/^(Now:| {2}until| {2}The state at the exit) .*\n/gm, ''));
};
const live = await answers(`--url http://127.0.0.1:8080 --token ${token}`);
const [backup, database] = [join(lab.directory, 'sydney.tar.gz'), join(agent.dataDir, 'arctic.db')];
await arctic(`backup ${backup}`);
agent.kill();
await agent.process.ended;

t.test('both files answer as the agent did, and stay as they are', async (t) => {
  const bytes = () =>
    [database, `${database}-wal`, backup].map((file) => readFileSync(file).toString('base64'));
  const before = bytes();
  for (const text of live) t.match(text, /\w/);
  for (const file of [database, backup]) t.strictSame(await answers(`--db ${file}`), live, file);
  t.ok(bytes().every((one, at) => one === before[at]));
  t.strictSame(readdirSync(scratch), [], 'the unpacked key is removed');
});

t.test('the present of a file is its end, and later times are unknown', async (t) => {
  const { stdout, stderr } = await arctic(`drift --db ${backup}`);
  t.match(stderr, /^Note: this is the log of sydney\. It ends at /);
  t.match(stdout, /\nRepaired since .*\n.*ip rule 92/);
  t.match(
    (await arctic(`which 10.2.0.10 --db ${backup}`)).stdout,
    /^10\.2\.0\.10 on sydney at position .*of web/,
  );
  t.match(await arctic(`drift --at now --db ${database}`), {
    code: 7,
    stdout: /firewall: unknown\n.*the log ends/,
  });
  t.match((await arctic(`which 10.2.0.10 --at now --db ${database}`)).stdout, 'Then: unknown: the log ends');
});

t.test("a backup's export is sealed", async (t) => {
  const file = join(lab.directory, 'audit.jsonl');
  await arctic(`audit export --db ${backup} --file ${file}`);
  t.match(JSON.parse((await arctic(`audit verify ${file} --json`)).stdout), { sound: true, sealed: true });
});

t.test('a wrong file or flag is named', async (t) => {
  const cut = join(lab.directory, 'cut.tar.gz');
  writeFileSync(cut, readFileSync(backup).subarray(0, 2_000));
  t.match(await arctic(`history web --db ${cut}`), { code: 1, stderr: `${cut} is not a backup` });
  t.match(await arctic(`history web --db ${scratch}/none.db`), { code: 3, stderr: /none\.db/ });
  for (const flag of ['--peer london', '--all', '--watch'])
    t.match(await arctic(`drift --db ${backup} ${flag}`), { code: 2, stderr: /--db reads a file/ }, flag);
  t.strictSame(readdirSync(scratch), []);
});
