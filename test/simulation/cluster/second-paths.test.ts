/** Draws the standby hub, direct links and partial partitions, and compares the way of every packet with the model. */
import t from 'tap';
import type { Plan, Workload } from '../../cluster/contract.ts';
import { addressesAt, service } from '../../cluster/plan.ts';
import { pairOf, pairsAmong, wayOf } from '../../cluster/second-path-model.ts';
import { call, run } from '../../cluster/world.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../virtual-clock.ts';
import { withSimulatedCluster } from './cluster.ts';
import { LAYOUT_PLAN } from './plans.ts';
import { traceOf } from './trace.ts';

const lan = { hq: 1, dr: 2, paris: 3, rome: 4, oslo: 5 };
const SITES = Object.keys(lan);
const PLAN: Plan = {
  sites: SITES,
  lan,
  vlans: {},
  lines: SITES.map((site) => `${site}/wan0`),
  standby: [],
  behindNat: ['rome', 'oslo'],
  workloads: pairsAmong(SITES)
    .flatMap((pair) => [pair, pair.toReversed()])
    .map(
      ([from, to], at): Workload => ({
        name: `${from} to ${to}`,
        port: 7001 + at,
        from: addressesAt({ lan }, from, 10),
        to: addressesAt({ lan }, to, 10),
        servers: [to],
        services: [service('', from, 'reject', to)],
      }),
    ),
};
const ROUNDS = 4;
/** failover.md: traffic leaves a dead path within seconds, and returns to one that has flapped within five minutes. */
const [LEAVES_MS, RETURNS_MS] = [10_000, 340_000];

for (const seed of seeds('1'))
  await t.test(`seed ${seed}`, (t) =>
    withSimulatedCluster(PLAN, seed, async (cluster, world) => {
      const { fraction } = seededRandom(seed);
      const pick = <T>(list: readonly T[]) => list[Math.floor(fraction() * list.length)];
      const layout = { hub: 'hq', standby: undefined, links: new Set<string>() };
      let cuts = new Set<string>();
      const isCut = (a: string, b: string) =>
        cuts.has(pairOf(a, b)) || [a, b].every((site) => PLAN.behindNat.includes(site));

      const traces = () =>
        PLAN.workloads.flatMap((workload) =>
          (['tcp', 'udp'] as const).map((protocol) => {
            const { from, to, port, services, name } = workload;
            const packet = { protocol, source: from[0], destination: to[0], port, arrival: '' };
            const { fate, hops } = traceOf(world.host(services[0].entry), workload, packet);
            const sites = [services[0].entry, ...hops.map(({ exit }) => exit.site)];
            return { what: `${name} over ${protocol}`, workload, fate, sites };
          }),
        );
      const wrongWays = () =>
        traces().flatMap(({ what, workload, fate, sites }) => {
          const wanted = wayOf(layout, isCut, sites[0], workload.servers[0])?.join(' ') ?? 'blocked';
          const found = fate === 'carried' ? sites.join(' ') : fate;
          return found === wanted ? [] : `${what}: ${found}, not ${wanted}`;
        });
      const loops = new Set<string>();
      /** Also looks for loops while the hosts disagree. */
      async function pass(): Promise<void> {
        for (let waited = 0; waited < LEAVES_MS; waited += 1_000) {
          await cluster.sleep(1_000);
          for (const { sites } of traces())
            if (new Set(sites).size < sites.length) loops.add(sites.join(' '));
        }
      }

      await run(cluster, 'hq', 'peers', 'update', 'dr', '--role', 'full', '--yes');
      await cluster.sleep(LEAVES_MS);
      const began = world.time.now;
      for (let round = 0; round < ROUNDS; round += 1) {
        if (round === 1)
          await run(
            cluster,
            'hq',
            'sites',
            'update',
            'hq',
            '--networks',
            '10.91.0.0/16',
            '--covers',
            SITES.slice(1).join(),
            '--yes',
          );
        const standby = round === 0 || fraction() < 0.8 ? { hq: 'dr', dr: 'hq' }[layout.hub] : undefined;
        const hub = layout.standby && standby && fraction() < 0.25 ? standby : layout.hub;
        // A standby that becomes the hub changes places with it.
        await call(
          cluster,
          'hq',
          'POST',
          '/v1/sites/connect',
          hub === layout.hub ? { standby_hub: standby ?? null } : { hub },
        );
        Object.assign(layout, { hub, standby: hub === layout.hub ? standby : layout.hub });
        for (const link of layout.links) if (link.split(' ').includes(hub)) layout.links.delete(link);
        const sites = pick(pairsAmong(SITES.filter((site) => site !== hub)));
        const wasLinked = layout.links.delete(pairOf(...sites));
        if (!wasLinked) layout.links.add(pairOf(...sites));
        await call(cluster, 'hq', 'POST', `/v1/sites/${wasLinked ? 'unlink' : 'link'}`, { sites });
        for (const end = world.time.now + RETURNS_MS; world.time.now < end;) {
          await pass();
          if (wrongWays().length === 0) break;
        }
        // An exit is trusted at once only if it has worked for a while.
        await cluster.sleep(2 * LEAVES_MS);
        const state = `hub ${hub}, standby ${layout.standby}, links ${[...layout.links]}`;
        t.strictSame(wrongWays(), [], state);

        const drawn = pairsAmong(SITES).filter((pair) => fraction() < (pair.includes(hub) ? 0.5 : 0.2));
        cuts = new Set(drawn.map((pair) => pairOf(...pair)));
        const heal = world.network.fail([...cuts]);
        await pass();
        t.strictSame(wrongWays(), [], `without ${[...cuts]}`);
        await cluster.sleep(3 * LEAVES_MS);
        t.strictSame(wrongWays(), [], 'and after every timer has run out');
        await heal();
        cuts = new Set();
      }
      t.strictSame([...loops], [], 'no packet passes a site twice');
      t.strictSame(
        PLAN.workloads.flatMap((one) =>
          cluster
            .witnessed(one)
            .readable.filter(({ until }) => until > began)
            .map(() => one.name),
        ),
        [],
        'no packet is readable',
      );
    }),
  );

await t.test("a hub whose route to a branch leads back to the other hub blocks that branch's traffic", (t) =>
  withSimulatedCluster(LAYOUT_PLAN, 1, async (cluster) => {
    await run(cluster, 'hq', ...'routes add --service dr-hq --dest-site paris --priority 9 --yes'.split(' '));
    await cluster.sleep(2_000);
    await cluster.acts.part('hq', 'paris');
    await cluster.sleep(LEAVES_MS);
    for (const from of ['hq', 'dr']) {
      const { ways, readable } = cluster.witnessed(
        LAYOUT_PLAN.workloads.find(({ name }) => name === `${from} to paris`),
      );
      const last = ways.filter(({ until }) => until === cluster.now()).map(({ sites }) => sites);
      t.strictSame(
        { last, readable },
        { last: Array(2).fill(from === 'hq' ? 'hq dr' : 'dr hq'), readable: [] },
      );
    }
  }),
);
