/**
 * Plays a week of four connected sites, and stores its audit bundle as `fixtures/audit/bundle-VERSION.tar.gz` and as the manual's sample. Run it
 * when the report has changed. The bundle of a released version is never written again: it stands for the archives of auditors.
 *
 *   node --import=tsx test/simulation/cluster/sample-bundle.ts
 */
import { copyFileSync, rmSync } from 'node:fs';
import { register } from 'node:module';
import { join } from 'node:path';
import { RELEASES } from '../../../ops/lab/release.ts';
import { readBuild } from '../../../src/version.ts';
import { HUB, linesOf, vlanOf } from '../../cluster/plan.ts';
import { call, run } from '../../cluster/world.ts';
import { SITES_PLAN } from './plans.ts';

// A quiet day takes minutes to simulate. The script sets all clocks forward instead, and these agents do not record that as a step.
const script = (text: string): string => `data:text/javascript,${encodeURIComponent(text)}`;
const NO_WATCH = script('export const createTimeWatch = () => ({ start() {}, stop() {} });');
register(
  script(`export const resolve = (name, context, next) =>
    name === './time-watch.ts' && context.parentURL.endsWith('/agent.ts') ? { url: ${JSON.stringify(NO_WATCH)}, shortCircuit: true } : next(name, context);`),
);
const { withSimulatedCluster } = await import('./cluster.ts');

const [MINUTE, DAY] = [60_000, 86_400_000];
const { version } = readBuild();
const sample = join(import.meta.dirname, '../../../ops/docs/audit-sample/audit.tar.gz');
const plan = {
  ...SITES_PLAN,
  sites: [...SITES_PLAN.sites, 'oslo'],
  lan: { ...SITES_PLAN.lan, oslo: 4 },
  lines: [...SITES_PLAN.lines, 'oslo/wan0'],
  behindNat: [...SITES_PLAN.behindNat, 'oslo'],
  vlans: { hq: 'listed' } as const,
  workloads: SITES_PLAN.workloads.filter(({ fromVlan, toVlan }) => !fromVlan && !toVlan),
};
const PAYMENTS = vlanOf(plan, HUB).join();
/** It leaves its site, and is released by mistake. */
const SERVERS = '198.51.100.0/24';

await withSimulatedCluster(plan, 1, async (cluster, world) => {
  const { acts, sleep } = cluster;
  const now = () => cluster.now() + world.host(HUB).skewMs;
  const monday = (Math.floor(now() / (7 * DAY)) * 7 + 11) * DAY;
  /** Day 0 is Monday. */
  async function on(day: number, time: string): Promise<void> {
    await sleep(MINUTE);
    const step = monday + day * DAY + Date.parse(`1970-01-01T${time}Z`) - MINUTE - now();
    for (const host of world.hosts) host.skewMs += step;
    await sleep(MINUTE);
  }
  /** Gives the function that makes a change with a new credential. */
  async function operator(name: string) {
    const { client_id, client_secret } = await call(cluster, HUB, 'POST', '/v1/credentials', { name });
    const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
    return async (line: string, reason: string) => {
      const token = JSON.parse((await cluster.request(HUB, 'POST', '/v1/oauth/token', { body })).text);
      await run(cluster, HUB, ...line.split(' '), '--yes', '--reason', reason, '--token', token.access_token);
    };
  }
  async function lineFails(site: string, ms: number): Promise<void> {
    const mend = await acts.cut(linesOf(plan, site));
    await sleep(ms);
    await mend();
    await sleep(30_000);
  }

  const [security, netops] = [await operator('security'), await operator('netops')];
  await netops(`sites update rome --add-networks ${SERVERS}`, 'CHG-4690: servers in Rome');
  await security(`access deny --from branches --to ${PAYMENTS}`, 'SEC-12: payment network');
  await security(
    `access allow --from rome --to ${PAYMENTS} --protocol tcp --ports 443`,
    'SEC-13: card terminals',
  );

  await on(0, '09:14:20');
  for (const ms of [8_000, 8_000, 150_000]) await lineFails('rome', ms);
  await on(1, '06:41:05');
  await acts.reboot('paris');
  await sleep(6 * MINUTE);
  await acts.start('paris');
  await on(2, '14:02:31');
  await netops(`sites update rome --remove-networks ${SERVERS}`, 'CHG-4711: tidy up the networks');
  await netops(`sites release ${SERVERS}`, 'CHG-4711: tidy up the networks');
  await sleep(95_000);
  await netops(`sites update rome --add-networks ${SERVERS}`, 'CHG-4711: the servers are still in use');
  await on(3, '10:30:12');
  await security(
    `access allow --from paris --to ${PAYMENTS} --protocol tcp --ports 22`,
    'SEC-19: maintenance',
  );
  await on(3, '16:05:47');
  await security('access delete 3', 'SEC-19: finished');
  await on(4, '11:20:09');
  await acts.deleteRoutingRules('rome');
  await on(5, '22:00:03');
  await acts.stop(HUB, 'stop');
  await sleep(50_000);
  await acts.start(HUB);
  await on(6, '17:45:26');
  await netops('sites delete paris', 'CHG-4720: the office has closed');
  await netops('peers delete paris', 'CHG-4720: the office has closed');
  await on(6, '23:57:00');
  await acts.stop('oslo', 'kill');
  await sleep(5 * MINUTE);

  rmSync(sample, { force: true });
  const [since, until] = [monday, monday + 7 * DAY].map((ms) => new Date(ms).toISOString());
  // The command line reads the clock of this process.
  Date.now = now;
  const line = `audit export --all --since ${since} --until ${until} --file ${sample}`;
  const { stderr } = await cluster.arctic(HUB, ...line.split(' '));
  const { public_key } = await call<{ public_key: string }>(cluster, HUB, 'GET', '/v1/cluster/identity');
  process.stdout.write(`${stderr}The collector's key, for audit-format.md: ${public_key}\n`);
});
if (!RELEASES.some((release) => release === version))
  copyFileSync(sample, join(import.meta.dirname, `../../../fixtures/audit/bundle-${version}.tar.gz`));
