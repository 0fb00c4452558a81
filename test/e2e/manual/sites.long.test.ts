/** An operator follows the pages about sites, command by command. A client in paris and a server at the head office are the witnesses. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLab } from '../../../ops/lab/lab.ts';
import { eventually } from '../scenes/cluster.ts';
import { blocksOf, bootMachines } from './machines.ts';

t.setTimeout(1_800_000);
const LIMIT = { timeout: 600_000 };

const SERVER = `for (const port of [80, 443]) require('node:http').createServer(({ socket }, answer) => answer.end(socket.remoteAddress)).listen(port, '0.0.0.0')`;
const CLIENT = '10.91.1.2';

const lab = await createLab({ sites: true, agents: ['paris', 'hq', 'rome', 'dr', 'spare'] });
t.teardown(() => lab.destroy());
const { run } = await bootMachines(lab, {});
for (const host of ['server', 'rome-lan']) lab.spawn(host, [process.execPath, '-e', SERVER]);
await lab.exec('core', [
  'nft',
  'table ip provider { chain lans { type filter hook forward priority 0; ip daddr 10.91.0.0/20 drop; }; }',
]);
await run('hq', 'arctic setup --unattended --connect-sites');
const join = (host, flags = '') =>
  run(host, `ssh hq arctic peers invite ${flags} | arctic setup --unattended --join-file -`);
for (const host of ['paris', 'rome', 'dr']) await join(host);

const shown = async (what) => JSON.parse((await run('hq', `arctic ${what} --json`)).stdout);
const siteNamed = async (name) => (await shown('sites list')).find((site) => site.name === name);
const gets = (url, wanted) =>
  eventually(
    `${url} gives '${wanted}'`,
    async () =>
      (await run('client', `curl -sm 3 ${url}`, { check: false }).finally(() => sleep(500))).stdout ===
      wanted,
    90_000,
  );
const [reaches, isDenied] = [CLIENT, ''].map((wanted) => (url) => gets(url, wanted));

/** Runs the commands of a section, with the lab's values in place of the page's. Every confirmation is given. */
async function follow(page, section, places = {}, host = 'hq') {
  const lines = blocksOf(page, section).lines();
  if (lines.length === 0) throw new Error(`${page} has no commands in: ${section}`);
  for (const line of lines) {
    const filled = Object.entries(places).reduce((done, [from, to]) => done.replaceAll(from, to), line);
    await run(host, `arctic() { command arctic "$@" --yes; }\n${filled}`);
  }
}
async function deleteRules() {
  for (const { id } of await shown('access list')) await run('hq', `arctic access delete ${id} --yes`);
}

t.test('add a VLAN', LIMIT, async (t) => {
  await run('hq', 'arctic sites update paris --add-networks 10.1.9.0/24');
  await follow('sites.md', "Change a site's networks", { '10.1.0.0/24': '10.91.1.0/24' });
  t.match((await siteNamed('rome')).networks.join(), '10.1.20.0/24');
  await follow('sites.md', 'Keep a network local');
  await follow('reject.md', 'Protected networks');
  for (const section of ['Explain an outage', 'Record the reason'])
    await follow('history.md', section, { '--at 09:02': '--at now' });
  t.match((await run('hq', 'arctic history --site rome')).stdout, /10\.7\.0\.0\/24\s+--\s+CHG-4712/);
  await reaches('10.91.3.2');
});

t.test('restrict access', LIMIT, async (t) => {
  const places = {
    '10.1.5.0/24': '10.91.1.0/24',
    '10.0.0.9': '10.91.3.2',
    '10.1.5.7': CLIENT,
    '--at 1d': '--at now',
  };
  await follow('access-rules.md', 'Let the tills', places);
  await isDenied('10.91.3.2');
  await reaches('10.91.3.2:443');
  await follow('access-rules.md', 'Find out who', places);
  await deleteRules();
  await follow('access-rules.md', 'Deny by default');
  for (const section of ['Restrict internet', 'Grant access', 'Cut off a host'])
    await follow('access-rules.md', section);
  await isDenied('10.91.5.2:443');
  await reaches('10.91.3.2:443');
  await deleteRules();
  await follow('sites.md', 'Keep branches apart', { 5060: '443' });
  await isDenied('10.91.5.2');
  await reaches('10.91.5.2:443');
  await deleteRules().catch(() => {});
  await run('hq', 'arctic sites connect --branches-reach all --yes');
  await t.resolves(reaches('10.91.5.2'));
});

t.test('tune and limit a branch', LIMIT, async (t) => {
  for (const line of blocksOf('services.md')
    .lines()
    .filter((one) => one.includes(' calls-')))
    await run('hq', line);
  await follow('roles.md', 'Limit a branch');
  await follow('roles.md', 'Lock a service');
  t.match(await shown('services get paris-hq'), { locked: true, bandwidth_limit_mbps: 20 });
  for (const name of ['calls-from-paris', 'calls-to-paris'])
    await run('hq', `arctic services delete ${name} --yes`);
  await follow('failover.md', 'Use multiple uplinks', { wan1: 'wan0' });
  await follow('failover.md', 'Keep a metered', { wan1: 'wan0', backup: 'rome-hq' });
  await follow('failover.md', 'Check the paths');
  await run('hq', `arctic peers update paris --uplinks '' --standby-uplinks ''`);
  await reaches('10.91.3.2');
});

t.test('survive the head office', LIMIT, async (t) => {
  await follow('direct-paths.md', 'Link two branches');
  await follow('sites.md', 'Add a standby hub');
  await reaches('10.91.5.2');
  await eventually('paris has the standby', async () =>
    (await run('paris', 'arctic sites list')).stdout.includes('standby'),
  );
  await run('hq', 'systemctl stop arctic');
  await isDenied('10.91.3.2');
  await t.resolves(reaches('10.91.5.2'));
  await run('hq', 'systemctl start arctic');
  await reaches('10.91.3.2');
});

t.test("change the head office's address", LIMIT, async (t) => {
  await lab.exec('hq', [
    'sh',
    '-ec',
    'ip -4 address flush dev wan0; ip address add 10.91.21.6/24 dev wan0; ip route add default via 10.91.21.254',
  ]);
  await run('rome', 'sed -i s/10.91.21.1/10.91.21.6/ /etc/hosts');
  for (const host of ['paris', 'rome', 'dr', 'hq'])
    await follow('nat.md', 'Change the head office', { '198.51.100.6': '10.91.21.6' }, host);
  t.match(await shown('peers get hq'), { address: '10.91.21.6:8080' });
  await reaches('10.91.3.2');
});

t.test('replace a stolen gateway', LIMIT, async (t) => {
  const { id } = await shown('peers get rome');
  await follow('roles.md', 'Remove a stolen host', { paris: 'rome', PEER_ID: id });
  await isDenied('10.91.5.2');
  await lab.exec('spare', ['ip', 'address', 'add', '10.91.5.1/24', 'dev', 'lan0']);
  await lab.exec('spare-lan', ['sh', '-ec', 'ip address add 10.91.5.2/24 dev eth0']);
  lab.spawn('spare-lan', [process.execPath, '-e', SERVER]);
  await join('spare', '--site rome');
  await t.resolves(reaches('10.91.5.2'));
});

t.test('close a site, and give an auditor the report', LIMIT, async (t) => {
  await follow('sites.md', 'Add or remove a site');
  t.equal(await siteNamed('rome'), undefined);
  await isDenied('10.91.5.2');
  t.match((await run('hq', 'arctic history')).stdout, 'site rome deleted');
  await run(
    'hq',
    `arctic cluster identity --json >identity.json\n${blocksOf('audit.md').take('--all --file')}`,
  );
  await follow('audit.md', 'Read the report');
  t.match((await run('hq', 'cat arctic-audit/availability.csv')).stdout, /hq.*lyon.*rome/s);
});
