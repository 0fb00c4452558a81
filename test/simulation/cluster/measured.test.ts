/** The measured figures of `history` and the audit report, beside the staged faults and the clients' own record. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { iso } from '../../cluster/ask-past.ts';
import { linesOf } from '../../cluster/plan.ts';
import { run } from '../../cluster/world.ts';
import { seeds } from '../../seeds.ts';
import { temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { LAYOUT_PLAN } from './plans.ts';
import { PACKETS_PER_MS } from './traffic.ts';

t.setTimeout(3_600_000);
const ACCURACY_MS = 2_000;
const FAULTS = ['cut', 'kill', 'stop', 'part', 'bypass'] as const;
/** With `ARCTIC_LONG=1` the faults spread over a week. */
const [ROUNDS, PAUSE_MS] = process.env['ARCTIC_LONG'] ? [8, (7 * 86_400_000) / 40] : [1, 45_000];
const { sites, workloads } = LAYOUT_PLAN;
const sum = (all: readonly number[]): number => all.reduce((a, b) => a + b, 0);

async function stage(cluster, seed: number, directory: string) {
  const { acts, sleep, now } = cluster;
  let state = seed;
  const draw = (count: number): number => {
    state = (state * 48_271 + 11) % 2_147_483_647;
    return state % count;
  };
  const at = (site: string, line: string) => run(cluster, site, ...line.split(' '));
  const outages: { site: string; from: number; until: number }[] = [];
  async function down(site: string, begin: () => Promise<() => Promise<unknown>>) {
    const from = now();
    const end = await begin();
    await sleep(15_000 + draw(45_000));
    await end();
    outages.push({ site, from, until: now() });
  }
  const ended = (site: string, how: string) => () => acts.stop(site, how).then(() => () => acts.start(site));
  async function report(name: string, from: number, until: number) {
    const file = join(directory, `${name}.tar.gz`);
    await at('hq', `audit export --all --file ${file} --since ${iso(from)} --until ${iso(until)}`);
    const { stdout } = spawnSync('tar', ['-xzOf', file, 'arctic-audit/report.json'], { encoding: 'utf8' });
    const history = JSON.parse(await at('hq', `history 10.91.3.0/24 --until ${iso(until)} --json`));
    const path = `/v1/history/cluster?since=${iso(from)}&until=${iso(until)}`;
    const page = spawnSync('tar', ['-xzOf', file, 'arctic-audit/report.html'], { encoding: 'utf8' }).stdout;
    const download = await cluster.request('dr', 'GET', path.replace('cluster', 'report'));
    return {
      // The entries of the timeline name the collector first.
      pages: [download.text, page].map((html) => /<h2>.*<h2>Timeline/s.exec(html)?.[0].split('\n')),
      ...JSON.parse(stdout).opening,
      access: history.access.map(({ source_peer, opened }) => [
        source_peer,
        opened.effective_at ?? opened.time,
      ]),
      atStandby: JSON.parse((await cluster.request('dr', 'GET', path)).text).sites,
      atHub: JSON.parse((await cluster.request('hq', 'GET', path)).text).sites,
    };
  }

  await sleep(20_000);
  const [from, copy] = [now(), await acts.copy('hq')];
  for (let round = 0; round < ROUNDS; round += 1)
    for (const left = [...FAULTS]; left.length > 0; await sleep(PAUSE_MS)) {
      const [[fault], site] = [left.splice(draw(left.length), 1), sites[draw(sites.length)]];
      // One member adds a rule and another withdraws it, so a restore fetches them out of order.
      await at('dr', `access deny --from paris --to rome --ports ${20 + left.length} --yes`);
      await sleep(3_000);
      const [{ id }] = JSON.parse(await at('hq', 'access list --json'));
      await at('hq', `access delete ${id} --yes --reason done`);
      if (fault === 'cut') await down(site, () => acts.cut(linesOf(LAYOUT_PLAN, site)));
      else if (fault === 'part') await acts.part('paris', 'rome').then((heal) => sleep(30_000).then(heal));
      else if (fault !== 'bypass') await down(site, ended(site, fault));
      else {
        await at('hq', 'services update hq-dr --on-failure direct --yes');
        await sleep(5_000);
        await down('dr', ended('dr', 'stop'));
        await sleep(20_000);
        await at('hq', 'services update hq-dr --on-failure reject --yes');
      }
    }
  const until = now();
  const before = await report('before', from, until);
  await sleep(30_000);
  await acts.destroy('hq');
  await acts.restore('hq', copy);
  await acts.start('hq');
  await sleep(90_000);
  const witnessed = workloads.map((one) => ({ name: one.name, ...cluster.witnessed(one) }));
  const after = await report('after', from, until);

  // The asked host gets this rule half a minute after the client's gateway.
  const start = await ended('hq', 'stop')();
  await sleep(10_000);
  await at('dr', 'access deny --from paris --to rome --ports 9 --yes');
  const deniedAt = now();
  await sleep(30_000).then(start);
  await sleep(45_000);
  const flow = await at('hq', `which 10.91.3.10 --from 10.91.2.10 --port 9 --since ${iso(until)} --json`);
  const denial = JSON.parse(flow).periods.find(({ outcome }) => outcome === 'denied');
  return { outages, from, until, before, after, witnessed, lateMs: Date.parse(denial.from) - deniedAt };
}

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, async (t) => {
    const directory = temporaryDirectory(t);
    const { outages, from, until, before, after, witnessed, lateMs } = await withSimulatedCluster(
      LAYOUT_PLAN,
      seed,
      (cluster) => stage(cluster, seed, directory),
    );
    for (const site of sites) {
      const own = outages.filter((one) => one.site === site);
      const truth = sum(own.map((one) => one.until - one.from));
      const calls = witnessed.flatMap(({ name, fates }) => (name.includes(site) ? fates.udp : []));
      for (const one of own)
        t.notOk(
          calls.some(
            (call) => call.fate === 'carried' && call.from < one.until - 1 && call.until > one.from + 1_000,
          ),
          `no call of ${site} was carried in its outage`,
        );
      for (const [source, rows] of Object.entries({
        report: before.sites,
        restored: after.sites,
        'history of the standby': after.atStandby,
        'history of the restored hub': after.atHub,
      })) {
        const {
          outages: times,
          outage_count = times,
          down_ms,
          possibly_down_ms,
          unknown_ms,
        } = rows.find(({ name }) => name === site);
        t.equal(outage_count, own.length, `${source}: the outages of ${site}`);
        t.equal(unknown_ms, 0, `${source}: no time of ${site} is unknown`);
        for (const ms of [down_ms, down_ms + possibly_down_ms])
          t.ok(
            Math.abs(ms - truth) <= ACCURACY_MS * own.length,
            `${source}: ${site} was down for ${ms} of ${truth} ms`,
          );
      }
    }

    // Each client sends in both families. The simulated kernel rounds each of its four counters up.
    // The hub's guard drops the IPv4 of other sites, because their services have `reject` and the destination is private.
    const sent = sum(
      witnessed.flatMap(({ name, fates }) =>
        Object.entries(fates).flatMap(([plane, spans]) =>
          spans
            .filter((one) => one.fate === 'direct' && one.from >= from && one.until <= until)
            .map((one) => (name.startsWith('hq') ? 2 : 1) * (one.until - one.from) * PACKETS_PER_MS[plane]),
        ),
      ),
    );
    t.notOk(before.readable.some(({ packets, unwatched_ms }) => packets > 0 && unwatched_ms > 0));
    const counted = sum(before.readable.map(({ packets }) => packets));
    t.ok(
      sent > 100 && counted >= sent - 1e-6 && counted < sent + 4 * ROUNDS,
      `${counted} of ${sent} packets`,
    );

    t.equal(
      before.rules.filter(({ withdrawn }) => withdrawn?.reason === 'done').length,
      ROUNDS * FAULTS.length,
    );
    t.ok(Math.abs(lateMs) <= ACCURACY_MS, `which dates a rule ${lateMs} ms after it took effect`);
    for (const { pages } of [before, after])
      t.strictSame(pages[0], pages[1] ?? [], "the download has the bundle's figures");
    for (const part of ['sites', 'readable', 'matrix', 'rules', 'routes', 'access', 'atStandby', 'atHub'])
      t.strictSame(after[part], before[part], `the restore has changed nothing in ${part}`);
  });
