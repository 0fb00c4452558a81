/** A day of ordinary faults. Each one is one line of `arctic history`, live and from a bundle. */
import { join } from 'node:path';
import t from 'tap';
import { iso } from '../../cluster/ask-past.ts';
import { SILENCE } from '../../cluster/manual.ts';
import { run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

t.setTimeout(600_000);
const CALM_MS = 40_000;

const said = await withSimulatedCluster(star(2), 1, async (cluster, world) => {
  const { acts, sleep } = cluster;
  const arctic = (line: string, site = 'hq') => cluster.arctic(site, ...line.split(' '));
  const must = (line: string, ...more: string[]) => run(cluster, 'hq', ...line.split(' '), ...more);
  const json = async (line: string) => JSON.parse(await must(`${line} --json`));
  await must('services update from-branch-1 --name web');
  await must('services update from-branch-2 --name pay');
  await sleep(CALM_MS);
  const since = `--since ${iso(cluster.now())}`;

  await must(
    'routes update 1 --service web --yes --dest-cidr 10.99.0.0/24 --reason',
    'CHG-1042 move the servers',
  );
  await sleep(20_000);
  await must('routes update 1 --service web --yes --dest-cidr 10.91.1.10/32');
  await sleep(CALM_MS);

  await acts.stop('branch-2', 'kill');
  await sleep(SILENCE + 10_000);
  const whileDead = await json(`history ${since}`);
  await acts.start('branch-2');
  await sleep(CALM_MS);

  await acts.deleteRoutingRules('branch-1');
  await sleep(10_000);
  const status = await must('status');
  await must('routes delete 2 --service web --yes');

  const back = await acts.stepClock('branch-1', 120_000);
  await sleep(CALM_MS);
  await back();
  await sleep(20_000);

  const copy = await acts.copy('hq');
  await sleep(90_000);
  const died = cluster.now();
  await acts.destroy('hq');
  await sleep(43_000);
  await acts.restore('hq', copy);
  await acts.start('hq');
  await sleep(90_000);

  const range = `${since} --until ${iso(cluster.now())}`;
  const before = await json(`history ${range}`);
  await must('peers delete branch-2 --yes --reason', 'office closed');
  await must('services update web --name shop');
  await must(`peers update ${cluster.peers['branch-1']} --name paris`);
  await sleep(20_000);

  const whole = `history ${since} --until ${iso(cluster.now())}`;
  const file = join(world.directory, 'audit.tar.gz');
  await must(`audit export --all --file ${file}`);
  const kindsOf = async (flags: string) =>
    (await json(`${whole} ${flags}`)).entries.map(({ cause }) => cause);
  return {
    ...{ whileDead, status, died, before, after: await json(`history ${range}`) },
    screen: await must(whole),
    details: await must(`${whole} --details`),
    live: await json(whole),
    offline: await json(`${whole} --db ${file}`),
    driftOffline: JSON.parse((await arctic(`drift --all --json --db ${file}`)).stdout),
    dayOffline: await json(`status --at ${iso(died + 40_000)} --db ${file}`),
    ofBranch: (await arctic(whole, 'branch-1')).stdout,
    narrowed: [
      await kindsOf('--service pay'),
      await kindsOf('--network 10.91.1.10'),
      await kindsOf('--site branch-2'),
    ],
    newest: await arctic(`${whole} -n 2 --json`),
    unknown: await arctic('history --service nobody --json'),
    refused: [await arctic('history shop --site hq'), await arctic('history --network 10.1.0.0/33')],
  };
});

t.comment(said.screen);
const faultsIn = ({ entries }) => entries.filter(({ kind }) => kind !== 'change');

t.test('each fault is one line in a pipe', async (t) => {
  const lines = said.screen.trimEnd().split('\n');
  const expected = [
    /change +hq-admin: route 1 of shop changed: destination from \S+ to 10\.99\.0\.0\/24 -- CHG-1042 move the servers$/,
    /incident +on paris: no route for any -> 10\.91\.1\.10\/32.* \(2\d s\); NOT encrypted: shop/,
    /change +hq-admin: route 1 of shop.* 10\.91\.1\.10\/32/,
    /incident +branch-2 was down: agent crashed \(\d+ s\)/,
    /drift +on paris: an unknown program removed ip rule.*\(repaired/,
    /change +hq-admin: route 2 of shop deleted/,
    /plaintext on paris: no route for any -> fd91:1::10\/128/,
    /incident +the clocks of .* differed/,
    /unknown +the state of hq is unknown/,
    /incident +hq was down \((1 min )?\d+ s\); NOT encrypted: shop; rejected: pay/,
    /change +hq-admin: peer branch-2 removed.* -- office closed/,
    /change +hq-admin: service shop changed: name from web to shop/,
    /change +hq-admin: peer paris changed: name from branch-1 to paris/,
    /incident +branch-2 is no longer a member \(ongoing\)/,
  ];
  t.match(lines.slice(2), { ...expected, length: expected.length });
  t.match(said.details, /by hq-admin on hq, from 127\.0\.0\.1\) -- reason: CHG-1042 move the servers/);
  t.match(faultsIn(said.whileDead), { length: 2, 1: { text: 'branch-2 is down', until: null } });
});

t.test('a lost stretch is unknown, and the outage in it has its true length', async (t) => {
  const outage = said.live.entries.find(({ text }) => text === 'hq was down');
  // The outage is dated by the last packet that a branch heard.
  t.ok(Date.parse(outage.time) > said.died - 1_000 && Date.parse(outage.until) < said.died + 60_000);
});

t.test('renames and a removal leave the past as it was', async (t) => {
  const shapeOf = ({ entries }) =>
    entries.map(({ kind, cause, time, until, sites, services }) => [
      ...[kind, cause, time, until],
      ...[...sites, ...services].map(({ id, traffic }) => `${id} ${traffic}`).sort(),
    ]);
  t.strictSame(shapeOf(said.after), shapeOf(said.before));
});

t.test('a bundle gives the same timeline, and a branch its own part', async (t) => {
  t.strictSame(said.offline.entries, said.live.entries);
  t.match(said.driftOffline.members, [{ name: 'hq' }, { name: 'paris', answer: { repaired_count: Number } }]);
  t.match(said.dayOffline.story.incidents.at(-1), { summary: 'hq was down' });
  t.match(said.ofBranch, /those that paris recorded[\s\S]*no route for/);
  t.notMatch(said.ofBranch, 'branch-2 was down');
});

t.test('plain status has the repairs of a branch', async (t) => {
  t.match(said.status, /Drift repaired.*\n.* on branch-1: ip rule/);
});

t.test('a service, network, site or limit narrows it', async (t) => {
  const [service, network, site] = said.narrowed;
  t.same(service, [
    'agent_crashed',
    'log_restored',
    'peer-unreachable',
    'peer.removed',
    'service-without-peer',
  ]);
  t.same(
    network.filter((cause) => /route/.test(cause)),
    ['route.updated', 'no_route', 'route.updated'],
  );
  t.same(site, ['agent_crashed', 'peer-unreachable', 'peer.removed', 'service-without-peer']);
  t.match(said.newest, { code: 0, stderr: /the newest 2 entries/ });
  t.match(said.unknown, {
    code: 0,
    stdout: /"entries": \[\]/,
    stderr: /no service has ever had the name 'nobody'/,
  });
  t.match(said.refused, [{ code: 2 }, { code: 2 }]);
});
