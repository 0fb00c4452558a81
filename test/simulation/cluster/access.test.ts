/**
 * The head office and a branch that is a full member change access rules while that branch is cut off. Each side follows the rules
 * that it knows, and afterwards all members follow the merged ones.
 */
import t from 'tap';
import { drawRule, isDenied, type Rule } from '../../cluster/access-model.ts';
import type { Site } from '../../cluster/contract.ts';
import * as manual from '../../cluster/manual.ts';
import { PLANES } from '../../cluster/model.ts';
import { HUB, linesOf, sitesOf } from '../../cluster/plan.ts';
import { call, retried, run } from '../../cluster/world.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../virtual-clock.ts';
import { withSimulatedCluster } from './cluster.ts';
import { SITES_PLAN } from './plans.ts';

const PATH = '/v1/access-rules';
const CUT_OFF: Site = 'paris';
/** access-rules.md: a change is in force within this time. */
const IN_FORCE_MS = 2_000;
/** These have a route, and a source that the exits accept. */
const WORKLOADS = SITES_PLAN.workloads.filter(({ toVlan = '' }) => SITES_PLAN.vlans[toVlan] !== 'new');

/** By key. */
type Rules = Map<string, Rule>;

const textOf = ({ action, from, to, protocol, ports }: Rule) => [action, from, to, protocol, ports].join(' ');

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, (t) =>
    withSimulatedCluster(SITES_PLAN, seed, async (cluster) => {
      const { plan, sleep, now, request } = cluster;
      const { fraction } = seededRandom(seed);
      const pick = <T>(list: readonly T[]) => list[Math.floor(fraction() * list.length)];
      const deleted = new Set<string>();

      /** Adds a rule or deletes one, at a site and in the model of that site. @param known rules that it may add again */
      async function change(site: Site, rules: Rules, known: readonly Rule[] = []): Promise<void> {
        const [key, old] = pick([...rules]) ?? [];
        if (old && fraction() < 0.35) {
          await call(cluster, site, 'DELETE', `${PATH}/${key}`);
          for (const [one, rule] of rules)
            if (textOf(rule) === textOf(old) && rules.delete(one)) deleted.add(one);
          return;
        }
        const rule = (fraction() < 0.25 && pick(known)) || drawRule(plan, WORKLOADS, pick);
        const isRepeat = [...rules.values()].some((one) => textOf(one) === textOf(rule));
        const { status, text } = await request(site, 'POST', PATH, { body: rule });
        if (status === 400 && /would change nothing/.test(text)) {
          const fates = (all) =>
            WORKLOADS.flatMap((one) => PLANES.map((plane) => isDenied(plan, all, one, plane)));
          t.same(
            fates([...rules.values(), rule]),
            fates([...rules.values()]),
            `${textOf(rule)} changes nothing`,
          );
          return;
        }
        t.equal(status, isRepeat ? 409 : 201, `${textOf(rule)} on ${site}`);
        if (!isRepeat) rules.set(JSON.parse(text).key, rule);
      }

      /** The answers of `which` at each entry that differ from the model. */
      async function wrongAnswers(rulesAt: (site: Site) => Rules, at?: string): Promise<string[]> {
        const wrong: string[] = [];
        for (const workload of WORKLOADS)
          for (const [family, protocol] of PLANES.entries()) {
            const { from, to, port, services } = workload;
            const [{ entry }] = services;
            const query = new URLSearchParams({
              address: to[family],
              from: from[family],
              protocol,
              port,
              ...(at && { at }),
            });
            const answer = await call(cluster, entry, 'GET', `/v1/which?${query}`);
            const denied = isDenied(plan, [...rulesAt(entry).values()], workload, protocol);
            if (
              ((answer.past ?? answer.now).access?.denied ?? false) !== denied ||
              (denied && answer.verdict.traffic !== 'refused')
            )
              wrong.push(`${workload.name} over ${protocol}`);
          }
        return wrong;
      }

      /** The workloads whose present fate differs from the model. */
      const wrongFates = (rules: Rules, workloads = WORKLOADS): string[] =>
        workloads.flatMap((workload) =>
          PLANES.flatMap((plane) => {
            const { fate } = cluster.witnessed(workload).fates[plane].at(-1);
            const wanted = isDenied(plan, [...rules.values()], workload, plane) ? 'blocked' : 'carried';
            return fate === wanted ? [] : `${workload.name} over ${plane} is ${fate}`;
          }),
        );

      await run(cluster, HUB, 'peers', 'update', CUT_OFF, '--role', 'full', '--yes');
      const hub: Rules = new Map();
      await retried(cluster, 'all traffic is carried', async () => wrongFates(hub).length === 0);
      for (let n = 0; n < 3; n += 1) await change(HUB, hub);
      await sleep(IN_FORCE_MS);
      t.strictSame(wrongFates(hub), [], 'before the partition');

      const branch: Rules = new Map(hub);
      const heal = await cluster.acts.cut(linesOf(plan, CUT_OFF));
      const connected = WORKLOADS.filter((one) => !sitesOf(one).includes(CUT_OFF));
      for (let n = 0; n < 4; n += 1) {
        await change(HUB, hub, [...branch.values()]);
        await change(CUT_OFF, branch, [...hub.values()]);
        await sleep(IN_FORCE_MS);
        t.strictSame(wrongFates(hub, connected), [], 'during the partition');
      }
      const rulesAt = (site: Site) => (site === CUT_OFF ? branch : hub);
      const during = new Date(now()).toISOString();
      t.strictSame(await wrongAnswers(rulesAt), [], 'each side answers from its own rules');
      t.equal((await request('rome', 'POST', PATH, { body: drawRule(plan, WORKLOADS, pick) })).status, 403);

      await sleep(1_000).then(heal);
      await sleep(manual.GOSSIP + IN_FORCE_MS);
      const merged: Rules = new Map([...hub, ...branch].filter(([key]) => !deleted.has(key)));
      const [listed, ...others] = await Promise.all(
        plan.sites.map((site) => call(cluster, site, 'GET', PATH)),
      );
      t.strictSame(others, [listed, listed], 'all members have the same rules and numbers');
      t.strictSame(listed.rules.map(({ key }) => key).sort(), [...merged.keys()].sort());
      t.equal(new Set(listed.rules.map(({ id }) => id)).size, merged.size, 'no number is shared');
      t.strictSame(await wrongAnswers(() => merged), [], 'after the partition');
      t.strictSame(await wrongAnswers(rulesAt, during), [], 'each host remembers the rules that it had');
      t.strictSame(wrongFates(merged), [], 'after the partition');
      t.strictSame(
        WORKLOADS.flatMap((one) =>
          cluster.witnessed(one).readable.filter(({ until }) => until > Date.parse(during)),
        ),
        [],
      );
    }),
  );
