/**
 * A seed draws outages, flaps, crashes, power cuts and changes of networks. The history and each figure of the audit report must agree
 * with the test's own probes and capture. `AUDIT_RELEASE=1.11.0` runs that release.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import type { Span } from '../../cluster/contract.ts';
import { common, moved, type Spans, union, without } from '../../cluster/spans.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { lanOf, publicNetwork, SITES, type Site, watchSites } from './watched-sites.ts';

/** The manual's accuracy for each end of an outage. */
const TOLERANCE_MS = 2_000;
const BRANCHES = ['paris', 'rome'] as const;
const release = process.env['AUDIT_RELEASE'] as Release | undefined;

const iso = (ms: number): string => new Date(ms).toISOString();
const lengthOf = (spans: Spans): number => spans.reduce((ms, { from, until }) => ms + until - from, 0);
const inner = (spans: Spans): Spans => moved(spans, TOLERANCE_MS, -TOLERANCE_MS);

type Sites = Awaited<ReturnType<typeof watchSites>>;

/** Gives the outages, each with the earliest and the latest time of both ends, and the owner of each public network. */
async function stage(sites: Sites, seed: number) {
  const random = seededRandom(seed);
  const lasts = (least: number, most: number) => sleep(least + random.fraction() * (most - least));
  const outages: { site: Site; isCrash: boolean; time: number[]; until: number[] }[] = [];
  const networks = { paris: [lanOf('paris')], rome: [lanOf('rome')] };
  const owners = new Map<string, Site>();

  async function timed(act: () => Promise<unknown>) {
    const before = Date.now();
    await act();
    return [before, Date.now()];
  }
  async function outage(site: Site, end?: 'crash' | 'power cut') {
    const time = await timed(() => sites.cut(site));
    if (end) await sites.kill(site, end === 'power cut');
    await lasts(5_000, 10_000);
    if (end) await sites.start(site);
    const until = await timed(() => sites.mend().then(() => sites.untilAnswered(site)));
    outages.push({ site, isCrash: end !== undefined, time, until });
    await lasts(4_000, 7_000);
  }
  async function change(site: keyof typeof networks, add: readonly string[], remove: readonly string[] = []) {
    networks[site] = [...networks[site].filter((one) => !remove.includes(one)), ...add];
    await sites.setNetworks(site, networks[site]);
    await sleep(TOLERANCE_MS);
  }
  function use(site: Site, cidr: string) {
    owners.set(cidr, site);
    return sites.use(site, cidr);
  }
  async function addUsed(site: keyof typeof networks, cidr: string) {
    await change(site, [cidr]);
    await use(site, cidr);
  }
  const branch = () => BRANCHES[Math.floor(random.fraction() * BRANCHES.length)] ?? 'paris';

  const steps = [
    () => outage(branch()),
    () => outage(branch(), 'crash'),
    () => outage(branch(), 'power cut'),
    async function flap() {
      const site = branch();
      for (let count = 0; count < 3; count += 1) await outage(site);
    },
    async function dropAndReturn() {
      const [site, cidr] = [branch(), publicNetwork(10)];
      await addUsed(site, cidr);
      await change(site, [], [cidr]);
      await lasts(6_000, 10_000);
      await change(site, [cidr]);
    },
    async function correctTypo() {
      const [site, typo, intended] = [branch(), publicNetwork(30), publicNetwork(20)];
      await use(site, intended);
      await change(site, [typo]);
      await lasts(6_000, 10_000);
      await change(site, [intended], [typo]);
    },
  ].map((step) => ({ step, order: random.fraction() }));
  for (const { step } of steps.sort((a, b) => a.order - b.order)) await step();
  // The last network leaves for good.
  const [site, cidr] = [branch(), publicNetwork(50)];
  await addUsed(site, cidr);
  await change(site, [], [cidr]);
  await sleep(5_000);
  return { outages, owners };
}

async function checkHistory(
  t: Test,
  sites: Sites,
  since: number,
  truth: Awaited<ReturnType<typeof stage>>['outages'],
) {
  const { entries } = JSON.parse((await sites.arctic('history', '--since', iso(since), '--json')).stdout);
  const outages = entries.filter(({ cause }) => ['peer-unreachable', 'agent_crashed'].includes(cause));
  const said = entries.map(({ time, until, text }) => `${time} ${until} ${text}`);
  t.same(
    outages.map(({ cause, sites }) => [sites.map(({ name }) => name).join(), cause === 'agent_crashed']),
    truth.map(({ site, isCrash }) => [site, isCrash]),
    'each failure is one outage',
    { said },
  );
  t.notMatch(said.join('\n'), / port \d+ is/, 'no port is blamed');
  for (const [at, bounds] of truth.entries())
    for (const field of ['time', 'until'] as const) {
      const [ms, [earliest = 0, latest = 0]] = [Date.parse(outages[at]?.[field]), bounds[field]];
      const error = Math.max(earliest - ms, ms - latest, 0);
      t.ok(error <= TOLERANCE_MS, `${field} of outage ${at} is off by ${error} ms`, { said });
    }
}

async function checkReport(t: Test, sites: Sites, range: Span, owners: ReadonlyMap<string, Site>) {
  const file = join(sites.lab.directory, `${range.from}.tar.gz`);
  await sites.arctic(
    'audit',
    'export',
    '--all',
    '--file',
    file,
    '--since',
    iso(range.from),
    '--until',
    iso(range.until),
  );
  const textOf = (name: string) =>
    execFileSync('tar', ['-xzOf', file, `arctic-audit/${name}`], { encoding: 'utf8' });
  const { opening } = JSON.parse(textOf('report.json'));
  const rows = textOf('periods.csv')
    .split('\r\n')
    .map((row) => row.slice(1).split('","'));
  const periodsOf = (service: string, ...kinds: string[]): Spans =>
    union(
      rows
        .filter(([name, , , , , traffic = '']) => name === service && kinds.includes(traffic))
        .map(([, , start, end]) => ({ from: Date.parse(`${start}Z`), until: Date.parse(`${end}Z`) })),
    );
  const isNear = (ms: number | undefined, spans: Spans, what: string) =>
    t.ok(
      Math.abs((ms ?? Number.NaN) - lengthOf(spans)) <= TOLERANCE_MS * spans.length,
      `${what}: ${ms} ms, and the test saw ${lengthOf(spans)} ms in ${spans.length} periods`,
    );
  const lostBy = (site: Site): Spans => (site === 'hq' ? [] : without([range], sites.answered(site)));
  function captured(from: Site, to: Site): Spans {
    const prefixes = [...owners].flatMap(([cidr, owner]) => (owner === to ? cidr.replace('0/24', '') : []));
    return common(
      [range],
      union(...[sites.lanPrefixOf(to), ...prefixes].map((one) => sites.readable(from, one))),
    );
  }

  for (const site of SITES) {
    const [lost, row] = [lostBy(site), opening?.sites.find(({ name }) => name === site)];
    t.same([row?.outages, row?.unknown_ms], [lost.length, 0], `the outages of ${site}`);
    isNear(row?.down_ms, lost, `${site} was down at least`);
    isNear(range.until - range.from - row?.available_ms, lost, `${site} was down at most`);
    for (const to of SITES.filter((one) => one !== site)) {
      const pair = opening?.readable.find(
        (one) => one.from.name === site && one.to.some(({ name }) => name === to),
      );
      isNear(opening && (pair?.ms ?? 0), captured(site, to), `readable from ${site} to ${to}`);
      t.ok((pair?.counted_ms ?? 0) <= lengthOf(captured(site, to)), 'no more is counted than was captured');
    }
  }
  for (const site of BRANCHES) {
    const [service, lost] = [`hq-${site}`, lostBy(site)];
    const encrypted = periodsOf(service, 'encrypted');
    t.same(common(encrypted, inner(lost)), [], `${service} is not encrypted while nothing passes`);
    isNear(
      lengthOf(periodsOf(service, 'plaintext', 'counted', 'possible')),
      captured('hq', site),
      `plaintext of ${service}`,
    );
  }
}

t.setTimeout(0);

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, async (t) => {
    const sites = await watchSites(t, release && (await releaseCommand(release)));
    for (const site of BRANCHES) await sites.untilAnswered(site);
    await sleep(3_000);
    const from = Date.now();
    const { outages, owners } = await stage(sites, seed);
    const later = Date.now();
    await sleep(8_000);
    const until = Date.now();
    await sleep(TOLERANCE_MS);

    await t.test('the history', (t) => checkHistory(t, sites, from, outages));
    await t.test('the report on all of it', (t) => checkReport(t, sites, { from, until }, owners));
    await t.test('a later report', (t) => checkReport(t, sites, { from: later, until }, owners));
    await t.test('a later history has the lasting leak', async (t) => {
      const { entries } = JSON.parse((await sites.arctic('history', '--since', iso(later), '--json')).stdout);
      t.match(entries, [{ kind: 'plaintext', until: null }]);
    });
  });
