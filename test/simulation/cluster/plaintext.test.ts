/** The audit report's counted and possible plaintext, beside the test's own record of the changes that it has staged. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { iso } from '../../cluster/ask-past.ts';
import { call, run } from '../../cluster/world.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom, temporaryDirectory } from '../../unit/events/given-log.ts';
import { withSimulatedCluster } from './cluster.ts';
import { SITES_PLAN } from './plans.ts';

t.setTimeout(300_000);
const file = join(temporaryDirectory(t), 'audit.tar.gz');
const STATES = ['encrypted', 'rejected', 'failed', 'plaintext', 'unknown'];
const [TYPO_MS, OUTAGE_MS, LEAK_MS] = [30_000, 40_000, 60_000];
const [TYPO, INTENDED] = ['198.18.30.0/24', '198.18.20.0/24'];
const BLOCKED = '10.99.0.0/24';
const [LEAKING, DELETED] = ['198.18.50.0/24', '198.18.60.0/24'];

for (const seed of seeds('1')) {
  const { whole, parts, last, length, later, entries } = await withSimulatedCluster(
    SITES_PLAN,
    seed,
    async (cluster) => {
      const { acts, sleep, now } = cluster;
      const hq = (line: string) => run(cluster, 'hq', ...line.split(' '));
      await hq(`sites update rome --yes --add-networks ${LEAKING}`);
      await sleep(40_000);
      const from = now();
      await sleep(5_000);
      await hq(`sites update paris --yes --add-networks ${TYPO}`);
      await sleep(TYPO_MS);
      await hq(`sites update paris --yes --remove-networks ${TYPO} --add-networks ${INTENDED}`);
      await sleep(10_000);
      await hq(`sites update rome --yes --remove-networks ${LEAKING}`);
      await hq(`sites release ${LEAKING} --yes`);
      const leaked = now();
      await sleep(5_000);
      await acts.stop('rome', 'stop');
      await sleep(OUTAGE_MS);
      await acts.start('rome');
      await sleep(leaked + LEAK_MS - now());
      const until = now();
      await sleep(20_000);

      async function report(since: number, end: number) {
        await hq(`audit export --all --yes --file ${file} --since ${iso(since)} --until ${iso(end)}`);
        return JSON.parse(String(spawnSync('tar', ['-xzOf', file, 'arctic-audit/report.json']).stdout));
      }
      const random = seededRandom(seed);
      const drawn = Array.from({ length: 3 }, () => from + Math.floor(random.fraction() * (until - from)));
      const cuts = [from, ...drawn, until - 1_000, until].sort((a, b) => a - b);
      const parts = [];
      for (const [at, end] of cuts.slice(1).entries()) parts.push(await report(cuts[at], end));
      const whole = await report(from, until);

      const { id } = await call(cluster, 'hq', 'POST', '/v1/services', {
        ...{
          name: 'old',
          source_peer_id: cluster.peers['rome'],
          target_peer_id: cluster.peers['paris'],
          on_failure: 'direct',
        },
      });
      await call(cluster, 'hq', 'POST', `/v1/services/${id}/routes`, {
        routes: [{ priority: 1, dest_cidr: DELETED }],
      });
      await hq(`sites update hq --yes --add-networks ${BLOCKED}`);
      await sleep(5_000);
      await hq(`sites update hq --yes --remove-networks ${BLOCKED}`);
      await hq('services delete old --yes');
      await sleep(10_000);
      const since = now() - 5_000;
      const { entries } = JSON.parse(await hq(`history --since ${iso(since)} --json`));
      const later = await report(since, since + 3_000);
      return { whole, parts, last: parts.at(-1), length: until - from, later, entries };
    },
  );
  const serviceIn = ({ services }, name: string) => services.find((one) => one.name === name);
  const pairsIn = ({ opening }) =>
    opening.readable.map(({ from, to }) => `${from.name} to ${to.map(({ name }) => name)}`);
  const seconds = ({ ms }) => Math.round(ms / 1_000);

  t.test(`seed ${seed}: a corrected typo counts only while the intended network had no route`, async (t) => {
    const { encrypted, plaintext, counted, possible } = serviceIn(whole, 'hq-paris');
    t.strictSame([encrypted.ms, plaintext.ms], [length, 0]);
    t.strictSame([counted.ms, seconds(possible)], [0, TYPO_MS / 1_000]);
  });

  t.test(`seed ${seed}: a lasting leak hides no outage, and is in every later report`, async (t) => {
    const { rejected, possible } = serviceIn(whole, 'hq-rome');
    t.ok(rejected.ms - rejected.partial_ms > OUTAGE_MS - 10_000, `rejected for ${rejected.ms} ms`);
    t.equal(seconds(possible), LEAK_MS / 1_000);
    t.strictSame(pairsIn(last), ['hq to rome', 'paris to rome']);
  });

  t.test(
    `seed ${seed}: a later timeline has the leaks, also that of a deleted service, and no blocked network`,
    async (t) => {
      t.strictSame(pairsIn(later), ['hq to rome', 'paris to rome', 'rome to paris']);
      t.match(serviceIn(later, 'old'), { is_deleted: true, possible: { ms: 3_000 } });
      for (const timeline of [entries, later.timeline])
        t.strictSame(
          timeline.map(({ kind, text }) => `${kind} ${/[\d.]+\/24/.exec(text)}`),
          [LEAKING, DELETED].map((cidr) => `plaintext ${cidr}`),
        );
    },
  );

  t.test(`seed ${seed}: the times of adjacent ranges add up`, async (t) => {
    for (const service of whole.services) {
      const figures = [...STATES, 'counted', 'possible'];
      t.strictSame(
        figures.map((one) =>
          parts.reduce((ms, part) => ms + (serviceIn(part, service.name)[one]?.ms ?? 0), 0),
        ),
        figures.map((one) => service[one]?.ms ?? 0),
        service.name,
      );
      t.equal(
        STATES.reduce((ms, one) => ms + (service[one]?.ms ?? 0), 0),
        length,
      );
    }
  });
}
