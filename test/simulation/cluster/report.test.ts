/** The figures of the audit report by site, beside the test's own record of the outages and the changes that it has staged. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { iso } from '../../cluster/ask-past.ts';
import { linesOf, vlanOf } from '../../cluster/plan.ts';
import { run } from '../../cluster/world.ts';
import { temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { SITES_PLAN } from './plans.ts';

t.setTimeout(300_000);
const directory = temporaryDirectory(t);
const pathOf = (name: string): string => join(directory, `${name}.tar.gz`);
const fileOf = (bundle: string, name: string): string =>
  spawnSync('tar', ['-xzOf', pathOf(bundle), `arctic-audit/${name}`], { encoding: 'utf8' }).stdout;
const reportOf = (bundle: string) => JSON.parse(fileOf(bundle, 'report.json'));
const REASON = '=CHG-1 <b>';
/** The manual's accuracy for one outage of a site in use. */
const ACCURACY_MS = 2_000;

const staged = await withSimulatedCluster(SITES_PLAN, 1, async (cluster) => {
  const { acts, sleep, now } = cluster;
  const hq = (line: string, ...more: string[]) => run(cluster, 'hq', ...line.split(' '), ...more);
  const outages: { site: string; ms: number }[] = [];
  /** The ends of the adjacent ranges. Most lie in the middle of a fault. */
  const cuts: number[] = [];
  async function lasts(ms: number) {
    await sleep(ms / 2);
    cuts.push(now());
    await sleep(ms / 2);
  }
  async function outage(site: string, ms: number, begin: () => Promise<() => Promise<unknown>>) {
    const from = now();
    const end = await begin();
    await (ms > 10_000 ? lasts(ms) : sleep(ms));
    await end();
    outages.push({ site, ms: now() - from });
    await sleep(40_000);
  }
  const cut = (site: string) => () => acts.cut(linesOf(SITES_PLAN, site));
  const stop = (site: string, how: 'stop' | 'kill') => async () => {
    await acts.stop(site, how);
    return () => acts.start(site);
  };

  await lasts(40_000);
  await hq('access deny --from paris --to rome --ports 22 --yes --reason', REASON);
  for (const ms of [8_000, 8_000, 60_000]) await outage('rome', ms, cut('rome'));
  await hq('access delete 1 --yes --reason over');
  await outage('paris', 50_000, stop('paris', 'kill'));
  await outage('hq', 30_000, stop('hq', 'stop'));
  await hq('sites update rome --yes --remove-networks', vlanOf(SITES_PLAN, 'rome')[0]);
  await hq('services update hq-rome --on-failure direct --yes');
  await sleep(5_000);
  await outage('rome', 40_000, stop('rome', 'stop'));
  cuts.push(now());
  await sleep(5_000);
  await hq('sites connect --branches-reach hub --yes --reason apart');
  await sleep(5_000);

  const bundle = (name: string, from: number, until: number) =>
    hq(`audit export --all --file ${pathOf(name)} --since ${iso(from)} --until ${iso(until)}`);
  await bundle('apart', cuts.at(-1), now());
  await bundle('whole', cuts[0], cuts.at(-1));
  for (const [at, until] of cuts.slice(1).entries()) await bundle(`part-${at}`, cuts[at], until);
  return { outages, cuts, verified: JSON.parse(await hq(`audit verify ${pathOf('whole')} --json`)) };
});

const whole = reportOf('whole').opening;
const parts = staged.cuts.slice(1).map((_, at) => reportOf(`part-${at}`).opening);
const sum = (all: readonly object[], field: string): number => all.reduce((ms, one) => ms + one[field], 0);

t.test('each site was down for as long as the test had cut it off or stopped it', async (t) => {
  t.match(staged.verified, { sound: true, report_check: 'exact' });
  t.strictSame(
    whole.sites.map(({ name }) => name),
    SITES_PLAN.sites,
  );
  for (const { name, outages, down_ms, possibly_down_ms, unknown_ms, available_ms } of whole.sites) {
    const own = staged.outages.filter(({ site }) => site === name);
    t.strictSame([outages, unknown_ms], [own.length, 0], name);
    for (const ms of [down_ms, down_ms + possibly_down_ms])
      t.ok(
        Math.abs(ms - sum(own, 'ms')) <= ACCURACY_MS * own.length,
        `${name}: ${ms} of ${sum(own, 'ms')} ms`,
      );
    t.equal(available_ms + down_ms + possibly_down_ms, staged.cuts.at(-1) - staged.cuts[0]);
  }
});

t.test('no service counts as encrypted while its exit is down', async (t) => {
  const { encrypted } = reportOf('whole').services.find(({ name }) => name === 'hq-rome');
  const own = staged.outages.filter(({ site }) => site !== 'paris');
  const most = staged.cuts.at(-1) - staged.cuts[0] - sum(own, 'ms');
  t.ok(encrypted.ms <= most + ACCURACY_MS * own.length, `${encrypted.ms} of at most ${most} ms`);
});

t.test('the reports on adjacent ranges add up', async (t) => {
  for (const site of whole.sites) {
    const own = parts.flatMap(({ sites }) => sites.filter(({ id }) => id === site.id));
    for (const field of ['available_ms', 'down_ms', 'possibly_down_ms', 'unknown_ms'])
      t.equal(sum(own, field), site[field], `${field} of ${site.name}`);
  }
  const pairs = parts.flatMap(({ readable }) => readable);
  for (const field of ['ms', 'counted_ms']) t.equal(sum(pairs, field), sum(whole.readable, field), field);
});

t.test('packets were counted only for the bypassed service', async (t) => {
  t.strictSame(
    whole.readable
      .filter(({ packets }) => packets > 0)
      .map(({ from, to }) => `${from.name} to ${to[0].name}`),
    ['hq to rome'],
  );
  t.match(fileOf('part-0', 'report.html'), 'No. The gateways counted no unencrypted packet');
});

t.test('the matrix shows the rules at the end of the period', async (t) => {
  const [all, part, none] = ['all', 'part', 'none'];
  t.strictSame(whole.matrix.groups, [['hq'], ['paris'], ['rome']]);
  t.strictSame(parts[0].matrix.cells[1], [all, null, part], 'one port is denied');
  t.strictSame(whole.matrix.cells[1], [all, null, all]);
  t.strictSame(reportOf('apart').opening.matrix.cells, [
    [null, all, all],
    [all, null, none],
    [all, none, null],
  ]);
});

t.test('rules, routes and networks have their times, and the person who decided', async (t) => {
  const rule = { number: 1, text: /^deny paris -> rome/, until: String, invited: null, reason: REASON };
  t.match(whole.rules, { length: 1, 0: rule });
  t.match(whole.rules[0].withdrawn, { author: whole.rules[0].author, reason: 'over' });
  t.match(parts[0].rules, [{ until: null, withdrawn: null }]);
  t.strictSame(parts.at(-1).rules, []);
  const { author } = whole.rules[0];
  t.match(reportOf('apart').opening.rules, [
    { number: null, text: 'deny branches -> branches', author, reason: 'apart' },
  ]);
  t.match(
    whole.routes.find(({ entry }) => entry === 'paris'),
    { exit: 'hq', flows: ['all sites'], until: null, author, invited: 'paris' },
  );
  const ended = whole.sites.flatMap(({ networks }) => networks.filter(({ from, until }) => from ?? until));
  t.match(ended, { length: 1, 0: { cidr: vlanOf(SITES_PLAN, 'rome')[0], from: null } });
  t.match(fileOf('whole', 'report.html'), '=CHG-1 &#60;b&#62;');
});

t.test('availability.csv has the same figures', async (t) => {
  const rows = fileOf('whole', 'availability.csv').split('\r\n').slice(1, -1);
  t.strictSame(
    rows
      .map((row) => row.slice(1).split('","'))
      .map(([name, , , ...figures]) => [name, ...figures.slice(0, 6).map(Number)]),
    whole.sites.map(({ name, outages, available_ms, unknown_ms, down_ms, possibly_down_ms }) => [
      ...[name, outages, (staged.cuts.at(-1) - staged.cuts[0]) / 1_000],
      ...[available_ms, unknown_ms, down_ms, down_ms + possibly_down_ms].map((ms) => ms / 1_000),
    ]),
  );
});

t.test("only a branch's route to all sites may take a direct path", async (t) => {
  const marked = whole.routes.filter(({ may_be_direct }) => may_be_direct);
  t.ok(marked.length > 0);
  t.strictSame(
    marked,
    whole.routes.filter(({ flows }) => flows.includes('all sites')),
  );
});
