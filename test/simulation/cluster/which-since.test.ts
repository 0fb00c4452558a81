/** `which --since` at the head office, against the records of the clients, through drawn rules and cut lines. */
import t from 'tap';
import { drawRule } from '../../cluster/access-model.ts';
import * as manual from '../../cluster/manual.ts';
import { PLANES } from '../../cluster/model.ts';
import { HUB, linesOf } from '../../cluster/plan.ts';
import { call, retried } from '../../cluster/world.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../virtual-clock.ts';
import { withSimulatedCluster } from './cluster.ts';
import { SITES_PLAN } from './plans.ts';

const PATH = '/v1/access-rules';
const WORKLOADS = SITES_PLAN.workloads.filter(({ toVlan = '' }) => SITES_PLAN.vlans[toVlan] !== 'new');
/** The resolution of the witnesses. */
const EDGE_MS = 2_000;

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, (t) =>
    withSimulatedCluster(SITES_PLAN, seed, async (cluster) => {
      const { plan, sleep, now } = cluster;
      const { fraction } = seededRandom(seed);
      const pick = (list) => list[Math.floor(fraction() * list.length)];
      const fatesOf = (workload, plane) => cluster.witnessed(workload).fates[plane];
      await retried(cluster, 'all traffic is carried', async () =>
        WORKLOADS.every((one) => PLANES.every((plane) => fatesOf(one, plane).at(-1)?.fate === 'carried')),
      );
      await sleep(5_000);
      const [first, keys] = [now(), []];
      for (let step = 0; step < 8; step += 1) {
        if (step % 4 === 1) {
          const heal = await cluster.acts.cut(linesOf(plan, pick(plan.sites)));
          await sleep(20_000 + fraction() * 20_000).then(heal);
          await sleep(manual.GOSSIP);
        } else if (keys.length > 0 && fraction() < 0.4)
          await call(cluster, HUB, 'DELETE', `${PATH}/${keys.pop()}`);
        else {
          const { status, text } = await cluster.request(HUB, 'POST', PATH, {
            body: drawRule(plan, WORKLOADS, pick),
          });
          if (status === 201) keys.push(JSON.parse(text).key);
        }
        await sleep(8_000);
      }
      const last = now();
      await sleep(manual.GOSSIP);

      const [wrong, outcomes] = [[], new Set()];
      for (const workload of WORKLOADS) {
        const [family, protocol] = pick([...PLANES.entries()]);
        const { from, to, port, name } = workload;
        const query = {
          address: to[family],
          from: from[family],
          protocol,
          port,
          since: new Date(first).toISOString(),
        };
        const { periods } = await call(cluster, HUB, 'GET', `/v1/history/flow?${new URLSearchParams(query)}`);
        for (const [at, { outcome, text, change, ...span }] of periods.entries()) {
          outcomes.add(outcome);
          const [begin, end] = [Date.parse(span.from), span.until ? Date.parse(span.until) : last];
          const others = fatesOf(workload, protocol).filter(
            (seen) =>
              (seen.fate === 'carried') !== (outcome === 'allowed') &&
              Math.min(seen.until, end - EDGE_MS) > Math.max(seen.from, begin + EDGE_MS),
          );
          for (const seen of others)
            wrong.push(
              `${name} ${protocol}: '${text}' ${begin - first}-${end - first}, ${seen.fate} ${seen.from - first}-${seen.until - first}`,
            );
          if (outcome === 'down' && workload.services[0].entry !== HUB) {
            const { since: _, ...flow } = {
              ...query,
              at: new Date(Math.round((begin + end) / 2)).toISOString(),
            };
            const { past } = await call(cluster, HUB, 'GET', `/v1/which?${new URLSearchParams(flow)}`);
            if (past.flow.outcome !== outcome)
              wrong.push(`${name}: '${text}', but '${past.flow.text}' at ${flow.at}`);
          }
          const isChange = at > 0 && [outcome, periods[at - 1].outcome].includes('denied');
          if (isChange && !(/access rule/.test(change?.text) && change.author.host === HUB))
            wrong.push(`${name}: '${text}' has no change`);
        }
      }
      t.strictSame(wrong, []);
      t.ok(outcomes.has('allowed') && outcomes.size > 1, [...outcomes].join());
    }),
  );
