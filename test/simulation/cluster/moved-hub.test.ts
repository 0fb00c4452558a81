/** The head office gets a new address, and its branch is behind NAT. */
import t, { type Test } from 'tap';
import type { Cluster, Plan } from '../../cluster/contract.ts';
import { RECONNECT, SILENCE } from '../../cluster/manual.ts';
import { call, run } from '../../cluster/world.ts';
import { matchSnapshot } from '../../snapshot.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

const BRANCH = 'branch-1';
const PLAN: Plan = { ...star(1), lines: ['hq/wan0', `${BRANCH}/wan0`] };
const [OLD, NEW, PUBLIC, PRIVATE] = ['198.18.0.2', '198.18.0.3', '203.0.113.9', '192.168.5.2'].map(
  (host) => `${host}:8080`,
);

const hubAt = (cluster: Cluster, site: string) => call(cluster, site, 'GET', `/v1/peers/${cluster.peers.hq}`);
const invite = async (cluster: Cluster, ...flags: string[]): Promise<string> =>
  JSON.parse(await run(cluster, 'hq', 'peers', 'invite', '--json', ...flags)).token;
const update = (cluster: Cluster, site: string, address: string) =>
  cluster.arctic(site, 'peers', 'update', 'hq', '--address', address);

/** By the code of each condition. */
async function commandsAt(cluster: Cluster, site: string): Promise<Record<string, string[]>> {
  const { conditions } = await call(cluster, site, 'GET', '/v1/cluster/status');
  return Object.fromEntries(conditions.map(({ code, steps }) => [code, steps.map(({ command }) => command)]));
}

async function carries(t: Test, cluster: Cluster, why: string, fate = 'carried'): Promise<void> {
  await cluster.sleep(SILENCE);
  const { tcp, udp } = cluster.witnessed(PLAN.workloads[0]).fates;
  t.equal(
    [tcp, udp].every((spans) => spans.at(-1).fate === 'carried'),
    fate === 'carried',
    why,
  );
}

await t.test('one command on the branch brings it back, and the head office records its address', (t) =>
  withSimulatedCluster(PLAN, 1, async (cluster, world) => {
    world.host('hq').env.ADVERTISE_ADDRESS = '';
    await cluster.acts.restart('hq');
    await cluster.sleep(RECONNECT);
    await cluster.acts.renumber('hq');
    await cluster.sleep(RECONNECT);
    await carries(t, cluster, 'the branch is cut off', 'not carried');
    t.equal((await invite(cluster)).split('@')[1], NEW, 'an invitation has the new address');
    const command = 'arctic peers update hq --address';
    for (const site of PLAN.sites)
      t.ok((await commandsAt(cluster, site))['peer-unreachable'].includes(`${command} HOST:PORT`), site);
    t.equal((await commandsAt(cluster, 'hq'))['own-address-lost'][0], `${command} ${NEW}`);

    const [wrong, right] = [await update(cluster, BRANCH, PUBLIC), await update(cluster, BRANCH, NEW)];
    t.same([wrong.code, right.code], [0, 0]);
    matchSnapshot(t, 'moved-hub', wrong.stderr + right.stderr);
    await carries(t, cluster, 'both transports follow');
    for (const site of PLAN.sites)
      t.hasStrict(await hubAt(cluster, site), {
        address: NEW,
        endpoints: [`https://${NEW}`],
        address_hints: undefined,
      });
    t.notOk((await commandsAt(cluster, 'hq'))['own-address-lost']);
  }),
);

await t.test('a hint outlives a restart and wrong hints, and never changes a declared address', (t) =>
  withSimulatedCluster(PLAN, 1, async (cluster, world) => {
    const join = async (token: string) => (await cluster.arctic(BRANCH, 'peers', 'add', token)).code;
    // The simulation has no port forwarding. To the agents, the new address is that of a router.
    await update(cluster, 'hq', PRIVATE);
    await cluster.sleep(RECONNECT);
    await cluster.acts.renumber('hq');
    world.host('hq').env.ADVERTISE_ADDRESS = OLD;
    t.equal(await join((await invite(cluster)).replace(PRIVATE, NEW)), 0, 'an invitation gives the hint too');
    for (const last of [1, 2, 3]) await update(cluster, BRANCH, `203.0.113.${last}:8080`);
    await cluster.acts.restart(BRANCH);
    await carries(t, cluster, 'the proved hint is still in use');
    t.match(await hubAt(cluster, BRANCH), { address: PRIVATE, dialed_at: { host: '198.18.0.3' } });
    t.same((await commandsAt(cluster, 'hq'))['own-address-unused'], [
      `arctic peers update hq --address ${NEW}`,
    ]);

    await update(cluster, 'hq', NEW);
    await cluster.sleep(RECONNECT);
    t.notOk((await commandsAt(cluster, 'hq'))['own-address-unused']);
    await update(cluster, 'hq', PUBLIC);
    await carries(t, cluster, 'a wrong record does not cut the branch off');
    const rename = await cluster.arctic(BRANCH, 'peers', 'update', 'hq', '--address', OLD, '--name', 'mine');
    t.match(rename.stderr, 'may change only its own', 'the branch has gained no right');
  }),
);

for (const declared of [PUBLIC, 'hq.example:8080'])
  await t.test(`a full member that joins through another address leaves ${declared}`, (t) =>
    withSimulatedCluster(
      PLAN,
      1,
      async (cluster) => {
        await update(cluster, 'hq', declared);
        const token = await invite(cluster, '--replace', BRANCH);
        await cluster.acts.destroy(BRANCH);
        await cluster.acts.replace(BRANCH, token.replace(declared, OLD));
        for (const site of PLAN.sites) t.equal((await hubAt(cluster, site)).address, declared, site);
        await carries(t, cluster, 'its traffic takes the address that it reaches');
        t.equal((await invite(cluster)).split('@')[1], declared);
      },
      'full',
    ),
  );
