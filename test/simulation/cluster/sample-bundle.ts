/**
 * Plays a day on a simulated cluster, and stores its audit bundle as `fixtures/audit/bundle-VERSION.tar.gz` and as the manual's sample. Run it when
 * the report has changed. The bundle of a released version is never written again: it stands for the archives of auditors.
 *
 *   node --import=tsx test/simulation/cluster/sample-bundle.ts
 */
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASES } from '../../../ops/lab/release.ts';
import { readBuild } from '../../../src/version.ts';
import { HUB, service, workload } from '../../cluster/plan.ts';
import { call, run } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';

const MINUTE = 60_000;
const { version } = readBuild();
const sample = join(import.meta.dirname, '../../../ops/docs/audit-sample/audit.tar.gz');
const branches = ['paris', 'rome', 'oslo'];
const lan = { hq: 1, paris: 2, rome: 3, oslo: 4 };
const plan = {
  sites: [HUB, ...branches],
  lan,
  lines: [`${HUB}/wan0`, `${HUB}/wan1`, ...branches.map((site) => `${site}/wan0`)],
  standby: [],
  behindNat: branches,
  workloads: [
    service('pay', 'paris', 'reject', HUB),
    service('stock', 'rome', 'reject', HUB),
    service('web', 'oslo', 'direct', HUB),
  ].map((one, at) => workload({ lan }, 10 + at, 7001 + at, one)),
};

await withSimulatedCluster(plan, 1, async (cluster) => {
  const { acts, sleep } = cluster;
  const arctic = (line: string, reason: string) =>
    run(cluster, HUB, ...line.split(' '), '--yes', '--reason', reason);
  const [{ dest_cidr }] = JSON.parse(await run(cluster, HUB, 'routes', 'list', '--service', 'pay', '--json'));
  await arctic('access deny --from all --to 10.91.1.0/24 --ports 22', 'SEC-12: no SSH from the branches');
  await sleep(MINUTE);
  const since = new Date(cluster.now() - (cluster.now() % MINUTE)).toISOString();
  await sleep(MINUTE);
  await arctic('routes update 1 --service pay --dest-cidr 10.99.0.0/24', 'CHG-4711: new payment network');
  await sleep(95_000);
  await arctic(`routes update 1 --service pay --dest-cidr ${dest_cidr}`, 'CHG-4711: undo a typo');
  await sleep(MINUTE);
  await acts.deleteRoutingRules?.('rome');
  await sleep(MINUTE);
  await acts.stop?.(HUB, 'stop');
  await sleep(50_000);
  await acts.start?.(HUB);
  await sleep(2 * MINUTE);
  await arctic('peers delete paris', 'the office has closed');
  await sleep(MINUTE);
  await acts.stop?.('oslo', 'kill');
  await sleep(2 * MINUTE);
  rmSync(sample, { force: true });
  const { stderr } = await cluster.arctic(
    HUB,
    'audit',
    'export',
    '--all',
    '--without-license',
    '--since',
    since,
    '--file',
    sample,
  );
  const { public_key } = await call<{ public_key: string }>(cluster, HUB, 'GET', '/v1/cluster/identity');
  process.stdout.write(`${stderr}The collector's key, for audit-format.md: ${public_key}\n`);
});
if (!RELEASES.some((release) => release === version))
  copyFileSync(sample, join(import.meta.dirname, `../../../fixtures/audit/bundle-${version}.tar.gz`));
