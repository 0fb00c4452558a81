/**
 * A seed draws outages, flaps, crashes, power cuts, lost LANs, closed firewalls, a bypass at the hub and changes of networks. The history
 * and each figure of the audit report must agree with the test's own probes and capture, also after a restore of the hub.
 * `AUDIT_RELEASE=1.11.0` runs that release, which fails.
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
import { networksOf, publicNetwork, SERVERS, SITES, type Site, watchSites } from './watched-sites.ts';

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
  const outages: { site: Site; cause: string; time: number[]; until: number[] }[] = [];
  const networks = { paris: networksOf('paris'), rome: networksOf('rome') };
  const owners = new Map<string, Site>();
  const alarms: { site: Site; cause: string; shown: object }[] = [];
  const [first, startedAt] = [Date.now(), new Map<Site, number>()];

  async function timed(act: () => Promise<unknown>) {
    const before = Date.now();
    await act();
    return [before, Date.now()];
  }
  async function outage(site: Site, end?: 'crash' | 'power cut', leastMs = 5_000) {
    const time = await timed(() => sites.cut(site));
    if (end) await sites.kill(site, end === 'power cut');
    await lasts(leastMs, leastMs + 5_000);
    if (end) await sites.start(site).then(() => startedAt.set(site, Date.now()));
    const until = await timed(() => sites.mend().then(() => sites.untilAnswered(site)));
    outages.push({ site, cause: end ? 'agent_crashed' : 'peer-unreachable', time, until });
    await lasts(4_000, 7_000);
  }
  /** An agent records a condition only from 30 s after its start, and only if it lasts for 5 s. */
  async function blackout(site: Site, cause: string, begin: (site: Site) => Promise<() => Promise<unknown>>) {
    await sleep(Math.max(0, (startedAt.get(site) ?? first) + 30_000 - Date.now()));
    let undo = async (): Promise<unknown> => undefined;
    const time = await timed(async () => {
      undo = await begin(site);
    });
    await lasts(8_000, 12_000);
    alarms.push({ site, cause, shown: await sites.alarms() });
    outages.push({
      site,
      cause,
      time,
      until: await timed(() => undo().then(() => sites.untilAnswered(site))),
    });
    await lasts(4_000, 7_000);
  }
  async function bypassAtHub() {
    const set = async (value: string) => {
      for (const name of ['hq-rome', 'paris-hq'])
        await sites.arctic('services', 'update', name, '--on-failure', value, '--yes');
      await sites.applied();
    };
    await set('direct');
    await outage('rome', undefined, 15_000);
    await set('reject');
    for (const site of ['hq', 'paris'] as const) await sites.connect(site, 'rome');
    await sleep(TOLERANCE_MS);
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
    await sites.applied();
    await use(site, cidr);
  }
  const branch = () => BRANCHES[Math.floor(random.fraction() * BRANCHES.length)] ?? 'paris';

  const steps = [
    () => outage(branch()),
    () => outage(branch(), 'crash'),
    () => outage(branch(), 'power cut'),
    ...(['hq', branch()] as const).map((site) => () => blackout(site, 'site-lan-unreachable', sites.loseLan)),
    () => blackout(branch(), 'host-firewall-obstructs', sites.closeFirewall),
    () => outage('hq'),
    bypassAtHub,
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
      const stop = await use(site, intended);
      await change(site, [typo]);
      await lasts(6_000, 10_000);
      // A gateway counts from the moment at which it has the route. The capture cannot tell which packets came after that.
      await stop();
      await change(site, [intended], [typo]);
    },
  ].map((step) => ({ step, order: random.fraction() }));
  for (const { step } of steps.sort((a, b) => a.order - b.order)) await step();
  // The last network leaves for good, and is released. 1.11 blocks no such network.
  const [site, cidr] = [branch(), publicNetwork(50)];
  await addUsed(site, cidr);
  await change(site, [], [cidr]);
  if (!release) await sites.arctic('sites', 'release', cidr, '--yes');
  await sleep(5_000);
  return { outages, owners, alarms };
}

async function checkHistory(
  t: Test,
  sites: Sites,
  since: number,
  truth: Awaited<ReturnType<typeof stage>>['outages'],
) {
  const { entries } = JSON.parse((await sites.arctic('history', '--since', iso(since), '--json')).stdout);
  const outages = entries.filter(({ cause }) => truth.some((one) => one.cause === cause));
  const said = entries.map(({ time, until, text }) => `${time} ${until} ${text}`);
  t.same(
    outages.map(({ cause, sites }) => [sites.map(({ name }) => name).join(), cause]),
    truth.map(({ site, cause }) => [site, cause]),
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

async function checkReport(
  t: Test,
  sites: Sites,
  range: Span,
  { owners, outages }: Awaited<ReturnType<typeof stage>>,
) {
  const cuts = outages
    .filter(({ cause }) => ['peer-unreachable', 'agent_crashed'].includes(cause))
    .map(({ site, time: [, from = 0], until: [until = 0] }) => ({ site, from, until }));
  const file = join(sites.lab.directory, `${Date.now()}.tar.gz`);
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
  const lostBy = (site: Site): Spans => without([range], sites.connected(site));
  const path = `/v1/history/cluster?since=${iso(range.from)}&until=${iso(range.until)}`;
  const live = await Promise.all(SITES.map((site) => sites.get(site, path).catch(() => undefined)));
  function captured(from: Site, to: Site): Spans {
    const prefixes = [...owners].flatMap(([cidr, owner]) => (owner === to ? cidr.replace('0/24', '') : []));
    // The report lists under the hub what the hub has sent on for paris.
    const ofHub =
      from === 'hq' && to === 'rome'
        ? SITES.map((one) => sites.readable(one, SERVERS.replace('0/24', '')))
        : [];
    return common(
      [range],
      union(...ofHub, ...[sites.lanPrefixOf(to), ...prefixes].map((one) => sites.readable(from, one))),
    );
  }

  for (const site of SITES) {
    const [lost, row] = [lostBy(site), opening?.sites.find(({ name }) => name === site)];
    t.same([row?.outages, row?.unknown_ms], [lost.length, 0], `the outages of ${site}`);
    for (const [at, answer] of live.entries()) {
      const { down_ms, unknown_ms } = answer?.sites.find(({ name }) => name === site) ?? {};
      isNear(down_ms, lost, `${site} was down, by the history at ${SITES[at]}`);
      t.equal(unknown_ms, 0, `${SITES[at]} has all of the record of ${site}`);
    }
    isNear(row?.down_ms, lost, `${site} was down at least`);
    isNear(range.until - range.from - row?.available_ms, lost, `${site} was down at most`);
    for (const to of SITES.filter((one) => one !== site)) {
      const pair = opening?.readable.find(
        (one) => one.from.name === site && one.to.some(({ name }) => name === to),
      );
      // No counter watches after a crash.
      const unknown = lengthOf(periodsOf(`${site}-${to}`, 'unknown'));
      isNear(opening && (pair?.ms ?? 0) - unknown, captured(site, to), `readable from ${site} to ${to}`);
      t.ok((pair?.counted_ms ?? 0) <= lengthOf(captured(site, to)), 'no more is counted than was captured');
    }
  }
  const leaked = sites.leaked().filter((ms) => ms >= range.from && ms <= range.until).length;
  t.equal(
    opening?.readable.reduce((sum, { packets }) => sum + packets, 0),
    leaked,
    `the report counts the ${leaked} packets that the provider has captured`,
  );
  for (const site of BRANCHES) {
    // The service itself works while a LAN is lost.
    const [service, lost] = [
      `hq-${site}`,
      common(
        [range],
        cuts.filter((one) => [site, 'hq'].includes(one.site)),
      ),
    ];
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
    await sites.use('rome', SERVERS, true);
    await sites.backUp();
    await sleep(3_000);
    const from = Date.now();
    const staged = await stage(sites, seed);
    const later = Date.now();
    await sleep(8_000);
    const until = Date.now();
    await sleep(TOLERANCE_MS);

    for (const { site, cause, shown } of staged.alarms)
      t.strictSame(
        shown,
        { status: [site], list: [site], doctor: [cause] },
        `the alarms of ${cause} at ${site}`,
      );
    await t.test('the history', (t) => checkHistory(t, sites, from, staged.outages));
    await t.test('the report on all of it', (t) => checkReport(t, sites, { from, until }, staged));
    await t.test('a later report', (t) => checkReport(t, sites, { from: later, until }, staged));
    await t.test('a later history has the lasting leak', async (t) => {
      const { entries } = JSON.parse((await sites.arctic('history', '--since', iso(later), '--json')).stdout);
      t.match(entries, [{ kind: 'plaintext', until: null }]);
    });
    await sites.restore();
    await t.test('the same report after a restore', (t) => checkReport(t, sites, { from, until }, staged));
  });
