/**
 * A plainly routed network is the oracle. A seed draws some offices, which are built twice: with a routed VPN, and as connected sites.
 * Every pair of hosts must see the same addresses and ports in both, or `status` must name the difference.
 */
import t, { type Test } from 'tap';
import type { Lab } from '../../../ops/lab/lab.ts';
import { seeds } from '../../seeds.ts';
import { read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import {
  bootstrap,
  callerOf,
  createIssuer,
  eventually,
  joinThrough,
  type Member,
} from '../scenes/cluster.ts';
import { type Company, drawCompany, type Host, networkOf, networksOf, type Office } from './offices.ts';
import { type Seen, startTraffic } from './traffic.ts';
import { buildOffices } from './wiring.ts';

type Traffic = Awaited<ReturnType<typeof startTraffic>>;

/** Twice the time between two reviews of the flows. */
const SETTLE_MS = 30_000;

t.setTimeout(0);

/** Repeats the probes that are not right yet. The result has the last that each saw. */
async function settle(
  traffic: Traffic,
  names: readonly string[],
  isRight: (name: string, seen: Seen) => boolean,
) {
  const seen: Seen = {};
  const deadline = Date.now() + SETTLE_MS;
  for (let open = names; open.length > 0 && Date.now() < deadline;) {
    Object.assign(seen, await traffic.look(open));
    open = open.filter((name) => !isRight(name, seen));
  }
  return seen;
}

function observeRouted(t: Test, company: Company): Promise<Seen> {
  return new Promise((resolve, reject) => {
    t.test('routed', async (t) => {
      const traffic = await startTraffic(t, await buildOffices(t, company, 'routed'), company);
      const seen = await settle(traffic, [...traffic.pairs.keys()], (name, now) => now[name] !== null);
      t.same(
        Object.keys(seen).filter((name) => seen[name] === null),
        [],
        'all hosts reach each other',
      );
      resolve(seen);
    }).then(() => reject(new Error('the routed offices could not be built')));
  });
}

async function joinGateways(lab: Lab, { offices }: Company): Promise<Map<Office, Member>> {
  const issuer = createIssuer(`${lab.directory}/issuer`);
  const agents = await Promise.all(
    offices.map(({ name }) => {
      issuer.trustOn(`${lab.host(name).directory}/config`);
      return lab.startAgent(name);
    }),
  );
  const members: Member[] = [];
  for (const agent of agents) members.push(await bootstrap(agent, issuer.issue(), agent.host.name));
  for (const branch of members.slice(1)) await joinThrough(branch, members[0]);
  await applied(members);
  return new Map(offices.map((office, at) => [office, members[at]]));
}

async function compare(t: Test, company: Company): Promise<void> {
  const { offices, families, late } = company;
  const routed = await observeRouted(t, company);
  const lab = await buildOffices(t, company, 'none');
  // The streams begin long before the sites are connected.
  const traffic = await startTraffic(t, lab, company);
  const members = await joinGateways(lab, company);
  const hub = offices[0];
  const idOf = (office: Office) => members.get(office).identity.peer_id;
  const call = async (method: string, path: string, body?: unknown) =>
    JSON.parse((await callerOf(members.get(hub))(method, path, body)) || 'null');
  const barrier = () => applied([...members.values()]);
  const conditions = async () =>
    (await Promise.all(Array.from(members.values(), (one) => read(one, '/v1/cluster/status')))).flatMap(
      (status) => status.conditions,
    );
  const namesOf = (isChosen: (hosts: readonly Host[]) => boolean) =>
    [...traffic.pairs].flatMap(([name, hosts]) => (isChosen(hosts) ? name : []));
  const differences = (seen: Seen) =>
    Object.keys(seen).flatMap((name) =>
      seen[name] === routed[name] ? [] : `${name}: ${seen[name]}, routed ${routed[name]}`,
    );
  async function agrees(when: string, names = namesOf(() => true)): Promise<void> {
    const seen = await settle(traffic, names, (name, now) => now[name] === routed[name]);
    // Each later step would wait for the same differences.
    if (!t.same(differences(seen), [], when)) throw new Error(`the offices differ after: ${when}`);
  }
  /** No datagram of these streams has another source meanwhile. */
  async function undisturbed(what: string, names: readonly string[], change: () => Promise<unknown>) {
    await traffic.heard();
    await change();
    await barrier();
    const heard = Object.entries(await traffic.heard()).filter(
      ([name, from]) => from && names.includes(name),
    );
    t.same(differences(Object.fromEntries(heard)), [], `${what}: the other streams keep their sources`);
    await agrees(what);
  }

  const sites = new Map<Office, string>();
  for (const office of offices) {
    const networks = networksOf(office, families, office === late ? 'vlan' : undefined);
    const site = await call('POST', '/v1/sites', {
      name: office.name,
      gateway_ids: [idOf(office)],
      networks,
    });
    sites.set(office, `/v1/sites/${site.id}`);
  }
  await call('POST', '/v1/sites/connect');
  await barrier();
  const declare = (office: Office, without?: 'vlan') =>
    call('PUT', sites.get(office), { networks: networksOf(office, families, without) });

  const isLate = (hosts: readonly Host[]) =>
    hosts.some((one) => one.office === late && one.segment === 'vlan');
  const others = namesOf((hosts) => !isLate(hosts));
  await agrees('the sites are connected', others);
  const refused = await traffic.look(namesOf(isLate));
  t.same(Object.values(refused).filter(Boolean), [], 'an undeclared network is not carried');
  const named = eventually('status names it', async () =>
    (await conditions()).some(
      ({ severity, text }) =>
        severity !== 'info' && families.some((family) => text.includes(networkOf(late, 'vlan', family))),
    ),
  );
  await t.resolves(named, 'status names the undeclared network');
  await undisturbed('the network is declared', others, () => declare(late));

  /** The streams run for a moment between the two steps. */
  const andBack = (step: () => Promise<unknown>, back: () => Promise<unknown>) => async () => {
    await step();
    await barrier();
    await traffic.look([]);
    await back();
  };
  const all = namesOf(() => true);
  for (const [change, office] of company.changes) {
    const what = `${change} (${office.name})`;
    const exit = office === hub ? offices[1] : hub;
    const ends = { source_peer_id: idOf(office), target_peer_id: idOf(exit) };
    const keep = async (keep_source: boolean) => {
      const { services } = await call('GET', '/v1/services');
      const { id } = services.find(({ name }) => name === `${office.name}-${exit.name}`);
      await call('PUT', `/v1/services/${id}`, { keep_source });
    };
    const reach = (branches_reach: string) => call('POST', '/v1/sites/connect', { branches_reach });
    const steps: Record<typeof change, () => Promise<unknown>> = {
      'a network leaves and returns': () =>
        undisturbed(
          change,
          others,
          andBack(
            () => declare(late, 'vlan'),
            () => declare(late),
          ),
        ),
      'a narrower route': () =>
        undisturbed(what, all, async () => {
          const { id } = await call('POST', '/v1/services', {
            ...ends,
            keep_source: true,
            on_failure: 'reject',
          });
          const routes = [{ priority: 100, dest_cidr: networkOf(exit, 'lan', 4).replace('/24', '/28') }];
          await call('POST', `/v1/services/${id}/routes`, { routes });
        }),
      'a restart': () =>
        undisturbed(what, all, async () => {
          members.set(office, { ...members.get(office), agent: await lab.restartAgent(office.name) });
        }),
      'addresses are hidden and kept again': () =>
        undisturbed(
          what,
          // The hub's service also carries the other branches' traffic to its exit.
          namesOf((hosts) =>
            hosts.every((one) => one.office !== office && (office !== hub || one.office !== exit)),
          ),
          andBack(
            () => keep(false),
            () => keep(true),
          ),
        ),
      'the branches are parted and joined': () =>
        undisturbed(
          change,
          all,
          andBack(
            () => reach('hub'),
            () => reach('all'),
          ),
        ),
    };
    await steps[change]();
  }
  t.same(
    (await conditions()).filter(({ text }) => /172\.17\.|fd17:/.test(text) && text.includes('--networks')),
    [],
    'no remedy declares a container network',
  );
}

for (const seed of seeds(process.env['ARCTIC_LONG'] ? '7,13' : '7')) {
  const company = drawCompany(seed);
  t.test(`seed ${seed}`, { timeout: 550_000 }, async (t) => {
    t.comment(
      JSON.stringify({ offices: company.offices, families: company.families, late: company.late.name }),
    );
    await compare(t, company);
  });
}
