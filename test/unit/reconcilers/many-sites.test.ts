/** A hub's state is linear in its sites, and gives each branch what a copy of the routes would. */
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { routingWithBlocked, stillProtected } from '../../../projections/effect/blocked.ts';
import { effectOf } from '../../../projections/effect/effect.ts';
import { dryRunOf } from '../../../src/commands/dry-run.ts';
import { stageViews } from '../../../src/commands/staged-views.ts';
import { changedRules, relayService } from '../../../src/engines/tproxy/native-commands.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { createIds } from '../../../src/vocabulary/ids.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import { closedBranch, networkOfBranch } from '../../closed-branches.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { History, peer } from '../projections/history.ts';
import { makeHost, policiesOf } from './following-host.ts';

const HUB = peer(1);

/** The host under test is the first of `hubs`, or their standby. */
async function hubWith(count: number, hubs: readonly [PeerId, PeerId?] = [HUB]) {
  const host = await makeHost();
  const history = new History();
  const random = seededRandom(1);
  const ids = createIds({ clock: { now: () => 0 }, random });
  let followed = 0;
  /** Gives the differences of each reconciler. */
  function follow(...events: readonly AnyNewEvent[]) {
    for (const { type, entity, data } of events) history.add(HUB, type, entity, data);
    const added = history.events.slice(followed);
    followed = history.events.length;
    return host.follow(added, []);
  }
  history.member(1);
  history.license(HUB, 1_000);
  if (hubs.length > 1) history.member(2);
  const branches = Array.from({ length: count }, (_, at) => closedBranch(at, hubs, ids, random));
  await follow(...branches.flat());
  return { ...host, history, follow, gateways: branches.map(([admitted]) => admitted?.entity as PeerId) };
}
type Hub = Awaited<ReturnType<typeof hubWith>>;

const setNetworks = (gateway: PeerId | undefined, ...client_networks: string[]): AnyNewEvent => ({
  type: 'peer.client_networks_set',
  entity: gateway as PeerId,
  data: { client_networks },
});

async function countsOf({ kernel, engines, views, gateways, follow }: Hub) {
  const tables = await Promise.all(
    ['arctic', 'arctic_guard', 'arctic_iptun'].map((name) => kernel.nft.readTable('inet', name)),
  );
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);
  const classes = changedRules([], engines.relay.exits).flatMap(({ rules }) => rules);
  const change = setNetworks(gateways[0], networkOfBranch(0), '10.99.0.0/24');
  const { before, after } = atOnce(dryRunOf(views, [change]));
  const differences = (await follow(change)).flat();
  return {
    linear: {
      elements: sum(tables.flatMap(({ table }) => table?.sets.map(({ elements }) => elements.length) ?? [])),
      relayKeys: sum(
        [...new Set(classes.flatMap(({ keys, list }) => [keys, list]))].map(({ length }) => length),
      ),
      relaySources: sum(
        [
          ...new Set(
            [...engines.relay.entries, ...engines.relay.exits].map((one) => relayService(one).sources),
          ),
        ].map(({ length }) => length),
      ),
      reportedBytes: JSON.stringify(differences).length,
      policyBytes: policiesOf(engines.tunnel).length,
      previewRoutes: sum(after.map(({ routes }) => routes.length)),
      previewSteps: [...effectOf(before, after, new Map())].length,
    },
    constant: {
      rules: sum(tables.flatMap(({ table }) => table?.chains.map(({ rules }) => rules.length) ?? [])),
      changedElements: differences.filter(({ item }) => !/^(exit|tunnel to) /.test(item)).length,
    },
  };
}

const ROLES = { hub: [HUB], 'hub with a standby': [HUB, peer(2)], standby: [peer(2), HUB] } as const;

for (const [role, hubs] of Object.entries(ROLES))
  t.test(`four times the sites cost a ${role} four times the state, and no further rule`, async (t) => {
    const [few, many] = [await countsOf(await hubWith(20, hubs)), await countsOf(await hubWith(80, hubs))];
    for (const [name, count] of Object.entries(many.linear)) {
      const base = few.linear[name as keyof typeof few.linear];
      t.ok(base > 0 && count <= 4.2 * base, `${name}: ${base}, then ${count}`);
    }
    t.strictSame(many.constant, few.constant);
  });

t.test("a route to all sites leaves out its entry's networks, and yields to a higher priority", async (t) => {
  const hub = await hubWith(3);
  const [shop, depot] = hub.gateways as [PeerId, PeerId];
  const serviceTo = (number: number, from = shop) => {
    const classes = hub.part('tproxy').routes.get(from) ?? [];
    const route = findRoute(classes, '0a000001', addressHex(networkOfBranch(number)), {
      protocol: 17,
      port: 1,
    });
    return route && hub.views.services.get(route.service_id)?.name;
  };
  t.strictSame(
    [0, 1, 2, 3].map((number) => serviceTo(number)),
    [undefined, 'shop0-hq', 'shop0-hq', undefined],
  );
  t.strictSame([serviceTo(0, depot), serviceTo(1, depot)], ['shop1-hq', undefined]);

  const voice = hub.history.service(HUB, 1, shop, HUB, { name: 'voice' });
  hub.history.route(HUB, 1, voice, null, networkOfBranch(1), { number: 1, priority: 5 });
  hub.history.route(HUB, 2, voice, null, networkOfBranch(2), { number: 2, priority: 0 });
  await hub.follow();
  t.strictSame([serviceTo(1), serviceTo(2)], ['voice', 'shop0-hq']);

  await hub.follow(setNetworks(shop, networkOfBranch(3)), setNetworks(depot, networkOfBranch(0)));
  t.strictSame([serviceTo(0), serviceTo(3), serviceTo(3, depot)], ['shop0-hq', undefined, 'shop1-hq']);
  const fresh = await makeHost();
  await fresh.follow(hub.history.events, []);
  t.strictSame(hub.digests(), fresh.digests(), 'as after a start');
});

t.test('the preview of a change to networks is that of all routes', async (t) => {
  const hub = await hubWith(4);
  const [shop, depot] = hub.gateways;
  await hub.follow(setNetworks(depot, networkOfBranch(1), '10.0.0.0/8'));
  for (const networks of [[], [networkOfBranch(0), '10.99.0.0/24'], ['10.100.0.0/25', '172.16.0.0/12']]) {
    const change = [setNetworks(shop, ...networks)];
    const { before, after } = atOnce(dryRunOf(hub.views, change));
    const staged = stageViews(hub.views);
    atOnce(staged.staging(change));
    const all = atOnce(routingWithBlocked(hub.views));
    const whole = atOnce(
      effectOf(all, stillProtected(all, atOnce(routingWithBlocked(staged.views))), new Map()),
    );
    const near = atOnce(effectOf(before, after, new Map()));
    t.ok(whole.changes.length > 0);
    t.strictSame([near.counts, near.changes], [whole.counts, whole.changes], networks.join());
  }
});
