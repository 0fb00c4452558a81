/** Every command of the pages about one-way services runs, in the order of its page, on a cluster of three. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createLab, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { eventually } from '../scenes/cluster.ts';
import { blocksOf, bootMachines } from './machines.ts';

t.setTimeout(1_200_000);
const LIMIT = { timeout: 400_000 };

const SERVER = `require('node:http').createServer(({ socket }, answer) => answer.end(socket.remoteAddress)).listen(80, '0.0.0.0')`;
const [CLIENT, EXIT] = ['10.91.1.2', '10.91.3.1'];

const lab = await createLab({ sites: true, agents: ['sydney', 'london', 'paris'] });
t.teardown(() => lab.destroy());
const { run } = await bootMachines(lab, {});
lab.spawn('server', [process.execPath, '-e', SERVER]);
await run('london', 'arctic setup --unattended');
for (const host of ['sydney', 'paris'])
  await run(host, 'ssh london arctic peers invite | arctic setup --unattended --join-file - --no-service');

const shown = async (what: string) => JSON.parse((await run('sydney', `arctic ${what} --json`)).stdout);
const serverSees = (address: string) =>
  eventually(
    `the server sees ${address}`,
    async () =>
      (await run('client', 'curl -sm 3 http://10.91.3.2/').finally(() => sleep(500))).stdout === address,
    60_000,
  );

/** Runs lines on sydney, with the lab's values in place of the page's. Every confirmation is given. */
async function follow(
  lines: readonly string[],
  places: Readonly<Record<string, string>> = {},
): Promise<void> {
  if (lines.length === 0) throw new Error('the page has no commands');
  const all = Object.entries({ '10.2.0.0/16': SERVER_NETWORK.ipv4, ...places });
  for (const line of lines) {
    const filled = all.reduce((done, [from, to]) => done.replaceAll(from, to), line);
    await run('sydney', `arctic() { command arctic "$@" --yes; }\n${filled}`);
  }
}

t.test('services.md', LIMIT, async (t) => {
  for (const name of ['erp', 'backup'])
    await run('sydney', `arctic services create --name ${name} --target-peer london`);
  // sites.long.test.ts runs the commands for connected sites.
  await follow(
    blocksOf('services.md')
      .lines()
      .filter((line) => !line.includes(' calls-')),
    {
      'rome,oslo': 'paris',
      'test web': 'test web --seconds 1 --megabytes 4',
      'sydney-london': 'web',
      '10.1.0.5/24': '10.91.1.5/24',
    },
  );
  t.match(await shown('services get web'), {
    bandwidth_limit_mbps: 50,
    route_count: 2,
    requires_interface: true,
  });
  t.match(
    [await shown('services get erp'), await shown('services get backup')],
    [{ traffic_class: 'high' }, { traffic_class: 'low' }],
  );
  await serverSees(EXIT);
  await run(
    'sydney',
    'arctic services delete internet --yes; arctic services delete erp --yes; arctic services delete backup --yes; arctic services update web --no-requires-interface --desired-ipv4 ""',
  );
});

t.test('reject.md', LIMIT, async (t) => {
  await follow(blocksOf('reject.md', 'Protect a one-way service').lines());
  const hasGuard = async () => (await run('sydney', 'nft list tables')).stdout.includes('arctic_guard');
  await eventually('the guard is loaded', hasGuard);
  await follow(blocksOf('reject.md', 'How the guard works').lines());
  t.notOk(await hasGuard(), 'the command lifts the guard');
  await run('sydney', 'systemctl start arctic');
  await serverSees(EXIT);
});

t.test('history.md', LIMIT, async (t) => {
  await run('sydney', 'arctic backup sydney.tar.gz --yes; cp /opt/tillered/arctic.db* .');
  // sites.long.test.ts runs the commands for connected sites.
  const lines = blocksOf('history.md')
    .lines()
    .filter((line) => !line.includes(' rome'));
  await follow(lines, {
    '2026-12-03': 'today',
    '--until yesterday': '--until now',
    '250 --diff-with 200': '25 --diff-with 20',
    'get 4711': 'get 1',
    'tail -f': 'tail',
    // Exit code 7 stands for a difference, which this young cluster may have.
    'arctic drift': 'drift() { arctic drift "$@" || [ $? = 7 ]; }; drift',
  });
  t.match((await run('sydney', 'arctic history web')).stdout, /service web\b/);
});

t.test('compose.md', LIMIT, async (t) => {
  const page = blocksOf('compose.md');
  await follow(page.lines(), { '10:56': 'now' });
  t.match(await shown('compose diff'), { effect: { complete: true } });
});

t.test('the client addresses of one-way.md', LIMIT, async (t) => {
  await run('sydney', 'arctic services delete web-reverse --yes; arctic services delete web --yes');
  await follow(blocksOf('one-way.md', 'Keep client addresses').lines(), {
    'test office': 'test office --seconds 1 --megabytes 4',
  });
  await t.resolves(serverSees(CLIENT));
});

t.test('a limited entry of one-way.md', LIMIT, async (t) => {
  await follow(blocksOf('one-way.md', 'Limit an entry').lines());
  t.match(await shown('peers get paris'), { role: 'limited' });
});
