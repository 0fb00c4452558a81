/** The agent's decisions check a plan and tell its effect. */
import t from 'tap';
import { EMPTY_STATE } from '../../../cli/compose/cluster-state.ts';
import { readSpec } from '../../../cli/compose/load.ts';
import { withEffect } from '../../../cli/compose/plan-effect.ts';
import { planChanges } from '../../../cli/compose/planner.ts';
import { cluster } from './played-cluster.ts';

const HQ = { name: 'hq', hub: true, networks: ['10.0.0.0/24'] };

async function firstPlan(content: object) {
  const spec = readSpec('cluster.yaml', JSON.stringify({ version: 'v1', ...content }), {});
  const plan = planChanges({
    ...spec,
    access: undefined,
    state: EMPTY_STATE,
    contacts: new Map(),
    removable: () => false,
  });
  return withEffect(undefined, EMPTY_STATE, plan, Date.now());
}

function chain(shops: number) {
  const sites = [
    HQ,
    ...Array.from({ length: shops }, (_, at) => ({ name: `shop${at}`, networks: [`10.1.${at}.0/24`] })),
  ];
  return { sites, peers: sites.map(({ name }) => ({ name, address: `${name}.example:8080` })) };
}

t.test('a first plan counts each pair of sites, or says how many branches it leaves out', async (t) => {
  const few = (await firstPlan(chain(3))).effect;
  t.match(few, { complete: true, counts: { carried: 4 * 3 }, omitted_gateways: undefined });
  const hop = { service: { id: 'shop0-hq' }, route: null, exits: [{ id: 'hq' }] };
  t.match(
    few?.changes.find(({ entry }) => entry.id === 'shop0')?.after.hops[0],
    hop,
    'a new thing has no ID yet',
  );
  t.match((await firstPlan(chain(99))).effect, {
    complete: true,
    counts: { carried: (1 + 20) * 99, unencrypted: 0 },
    between_sites: [{ kind: 'carried', site_count: 100, common_site: null }],
    omitted_gateways: 79,
  });
});

t.test('a plan has the routes that need a second request', async (t) => {
  const routes = Array.from({ length: 2_001 }, (_, at) => ({
    dest_cidr: `172.16.${at >> 8}.${at & 255}/32`,
  }));
  const services = [{ name: 'web', source_peer: 'shop0', target_peer: 'hq', routes }];
  t.equal((await firstPlan({ peers: chain(1).peers, services })).effect?.counts.carried, 2_001);
});

t.test('a reader can plan during a lock, and a refused plan changes nothing', async (t) => {
  const { agent, good, run, write } = await cluster(t);
  const tokenWith = async (scopes: string) => {
    const { client_id, client_secret } = JSON.parse(
      await good(`credentials create --scopes ${scopes} --json`),
    );
    return agent.token(client_id, client_secret);
  };
  const [reader, admin] = [await tokenWith('peers.read,services.read'), await tokenWith('admin')];
  const token = await tokenWith('services.read');
  t.equal((await agent.send('POST', '/v1/plan', { token, body: { changes: [] } })).status, 403);

  const services = [
    {
      name: 'web',
      source_peer: 'rome',
      target_peer: 'hq',
      keep_source: true,
      routes: [{ dest_cidr: '10.0.0.0/24' }],
    },
  ];
  const refused = write({ services });
  const diff = await run(`compose diff ${refused} --json`);
  t.match(diff, {
    code: 7,
    stderr: /the agent would refuse this plan: keep_source needs the client networks of rome/,
  });
  t.equal(JSON.parse(diff.stdout).effect, undefined, 'so the check of a pipeline fails');
  const { head } = agent.log;
  t.match(await run(`compose apply ${refused} --yes`), { code: 2, stderr: /Nothing was changed/ });
  t.equal(agent.log.head, head, 'it has not even taken the lock');

  const lock = await agent.send('POST', '/v1/cluster/lock', {
    token: admin,
    body: { holder: 'a colleague', purpose: 'apply' },
  });
  t.ok(lock.status < 300, JSON.stringify(lock.body));
  const file = write({ services, peers: { rome: { client_networks: ['10.2.0.0/24'] } } });
  const { stdout } = await run(`compose diff ${file} --json --token ${reader}`);
  t.match(JSON.parse(stdout).effect, { complete: true, counts: { carried: 1 } });
});
