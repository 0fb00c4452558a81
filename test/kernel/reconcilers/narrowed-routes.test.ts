import ipaddr from 'ipaddr.js';
import t, { type Test } from 'tap';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { effectOf } from '../../../projections/effect/effect.ts';
import { routingOf } from '../../../projections/effect/routing.ts';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { choiceData } from '../../../src/commands/route-choice.ts';
import { marksOfServices } from '../../../src/rules/tunnel/desired.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import type { Fate } from '../../../src/vocabulary/effect.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import {
  checkChoice,
  destinationOf,
  isNarrowed,
  isWithin,
} from '../../../src/vocabulary/net/route-choice.ts';
import fc from '../../properties.ts';
import { hasOtherSeeds, seeds } from '../../seeds.ts';
import { changesOf, UNLIMITED } from '../../unit/projections/effect-flows.ts';
import { id, peer } from '../../unit/projections/history.ts';
import { WORLD } from './lab.ts';
import { errorAboutAnswer, type Flow, firstPacket, numberOf, UNTRACKED_HOPS } from './packets.ts';
import { HERE, type Host, makeHost, PROBE, SERVICES, send } from './probed-host.ts';

const SEEDS = seeds('1');
const [ROUNDS, CHANGES, PACKETS] = [3, 12, 400];
/** Addresses and networks differ in their last 10 bits, so that routes overlap. */
const addressIn = (v6: boolean, side: 'sources' | 'dests', n: number): string => {
  const bytes = ipaddr.parseCIDR(WORLD[v6 ? 'ipv6' : 'ipv4'][side])[0].toByteArray();
  return ipaddr.fromByteArray([...bytes.slice(0, -2), n >> 8, n & 255]).toString();
};
const network = (v6: boolean, side: 'sources' | 'dests', [n, free]: readonly [number, number]) =>
  `${addressIn(v6, side, (n >> free) << free)}/${(v6 ? 128 : 32) - free}`;

const anyHost = fc.noBias(fc.integer({ min: 0, max: 1_023 }));
const anyNetwork = (...free: number[]) => fc.tuple(anyHost, fc.constantFrom(...free));
const EDGES = [1, 22, 255, 256, 445, 4_095, 4_096, 8_000, 8_100, 40_000, 65_535];
const anyPort = fc
  .tuple(fc.constantFrom(...EDGES), fc.constantFrom(-1, 0, 0, 1, 17))
  .map(([port, near]) => Math.min(65_535, Math.max(1, port + near)));
const anyChange = fc.record({
  verb: fc.constantFrom('add', 'add', 'add', 'add', 'choose', 'move', 'delete'),
  victim: fc.nat(),
  v6: fc.boolean(),
  service: fc.constantFrom(...SERVICES),
  priority: fc.integer({ min: 1, max: 3 }),
  source: fc.oneof(fc.constant(null), fc.constant(null), anyNetwork(9)),
  dest: fc.option(anyNetwork(10, 10, 9, 7), { freq: 8 }),
  protocol: fc.constantFrom(null, null, null, 'tcp', 'udp', 'icmp'),
  ports: fc.option(
    fc.array(fc.array(anyPort, { minLength: 1, maxLength: 2 }), { minLength: 1, maxLength: 3 }),
    { freq: 2 },
  ),
  except: fc.option(fc.array(anyNetwork(0, 3, 5, 6, 7, 8, 9), { maxLength: 5 }), { freq: 2 }),
  local: fc.boolean(),
});
const anyPacket = fc.record({
  v6: fc.boolean(),
  source: anyHost,
  dest: anyHost,
  protocol: fc.constantFrom('tcp', 'udp', 'icmp'),
  port: anyPort,
  kind: fc.constantFrom('first', 'first', 'untracked', 'error', 'hidden error', 'later fragment'),
});
type Sample<A> = A extends fc.Arbitrary<infer Value> ? Value : never;

function change({ views, history, add }: Host, one: Sample<typeof anyChange>): void {
  const routes = views.services.list().flatMap((service) => views.routes.ofService(service.id));
  const victim = one.verb === 'add' ? undefined : routes[one.victim % routes.length];
  const v6 = victim ? destinationOf(victim).includes(':') : one.v6;
  const dest_cidr = one.dest && network(v6, 'dests', one.dest);
  const source_cidr = one.source || !dest_cidr ? network(v6, 'sources', one.source ?? [0, 10]) : null;
  const destination = destinationOf(victim ?? { source_cidr, dest_cidr });
  const ranges = one.ports?.map((ends) => ends.toSorted((a, b) => a - b).join('-'));
  const except = (one.except ?? []).map((cidr) => network(v6, 'dests', cidr));
  const choice = checkChoice(
    {
      protocol: one.protocol,
      ports: one.protocol === 'icmp' ? null : ranges?.join(),
      except_cidrs: except.filter((cidr) => cidr !== destination && isWithin(cidr, destination)),
    },
    destination,
  );
  if ('fault' in choice) throw new Error(choice.fault);
  if (victim === undefined) {
    const { entity } = add(one.service, one.priority, source_cidr, dest_cidr, choice);
    const data = { service_id: id('svc', one.service), routes: [entity], include_local: one.local };
    history.add(HERE, 'route.include_local_set', 'routes', data);
    return;
  }
  const { key, service_id } = victim;
  // A move leaves exceptions outside of the destination and around it, as concurrent changes do.
  if (one.verb === 'move')
    history.add(HERE, 'route.updated', key, { service_id, priority: one.priority, source_cidr, dest_cidr });
  else if (one.verb === 'choose')
    history.add(HERE, 'route.choice_set', key, { service_id, ...choiceData(choice) });
  else history.add(HERE, 'route.deleted', key, { service_id });
}

const single = (address: string) => `${address}/${address.includes(':') ? 128 : 32}` as Cidr;

/** The packet, and the routes that may take it. `which` cannot ask for hidden ports, so it asks for every edge of a range. */
function prepare(host: Host, { v6, kind, ...one }: Sample<typeof anyPacket>, length: number) {
  const flow: Flow = {
    ...one,
    source: addressIn(v6, 'sources', one.source),
    dest: addressIn(v6, 'dests', one.dest),
  };
  const which = ({ source, dest, protocol, port }: Flow) =>
    atOnce(
      lookUpRoute(
        host.views,
        HERE,
        { source: single(source), destination: single(dest), protocol, port },
        host.state.networks,
      ),
    ).winner?.route;
  const isHidden = kind === 'hidden error' || kind === 'later fragment';
  const ports = isHidden ? EDGES.flatMap((port) => [port - 1, port, port + 1, port + 17]) : [flow.port];
  const found = ports.flatMap((port) => which({ ...flow, port }) ?? []);
  const router = addressIn(v6, 'sources', 1_023 - one.source);
  const isError = kind === 'error' || kind === 'hidden error';
  const own =
    isError && found.length === 0 ? which({ ...flow, source: router, protocol: 'icmp' }) : undefined;
  const shape = { length, offset: isHidden ? (isError ? 0 : 1_480) : undefined };
  const bytes = isError
    ? errorAboutAnswer(flow, router, shape)
    : firstPacket(flow, kind === 'first' ? shape : { ...shape, hops: UNTRACKED_HOPS });
  return {
    flow,
    kind,
    length,
    bytes,
    routes: own ? [own] : found,
    isTcp: flow.protocol === 'tcp' && !isError,
  };
}

for (const seed of SEEDS)
  t.test(
    `which, findRoute, both captures and the guard agree, seed ${seed}`,
    { timeout: 300_000 },
    async (t) => {
      const host = await makeHost(t);
      const { router, client } = host.lab;
      await router.exec('nft', PROBE);
      await client.exec('ip', 'link', 'set', 'uplink', 'mtu', '9000');
      for (const device of ['lan0', 'wan0']) await router.exec('ip', 'link', 'set', device, 'mtu', '9000');
      // The neighbours are resolved first, because only a few packets can wait for that.
      for (const ends of Object.values(WORLD))
        t.equal(await host.lab.ask(client, ends.client, ends.server), 'direct');
      const winners = { narrowed: 0, plain: 0, none: 0 };
      for (let round = 0; round < ROUNDS; round += 1) {
        const sample = <Value>(of: fc.Arbitrary<Value>, numRuns: number) =>
          fc.sample(fc.noBias(of), { seed: seed * 100 + round, numRuns });
        for (const one of await sample(anyChange, CHANGES)) change(host, one);
        if (round % 3 === 1)
          host.state.networks = (await sample(anyNetwork(6, 7, 9), 2)).map((cidr, at) => ({
            interface: 'lan1',
            address: '',
            cidr: network(at === 0, 'dests', cidr),
            leads_to: [],
          }));
        t.strictSame(await host.apply(), [], 'the kernel holds the desired tables');
        const wanted = host.parts();
        const tunnels = marksOfServices(wanted);
        // The TCP engine takes a connection by its SYN, which is no later fragment.
        const packets = (await sample(anyPacket, PACKETS))
          .map((one, at) => prepare(host, one, 200 + round * PACKETS + at))
          .filter(({ kind, isTcp }) => kind !== 'later fragment' || !isTcp);
        // A SYN keeps its mark only if the engine listens, and can leave only if it does not.
        const engine = await host.lab.startEngine();
        const { marked } = await send(host, packets);
        await engine.close();
        const { passed } = await send(
          host,
          packets.filter(({ isTcp }) => isTcp),
          '0x00000000',
        );
        const wrong = packets.flatMap(({ flow, kind, length, routes, isTcp }) => {
          const outcomes = routes.map(({ service_id }) => {
            const service = wanted.firewall.services.find((one) => one.service_id === service_id);
            return `${isTcp ? service?.mark : tunnels.get(service_id)} ${service?.on_failure === 'direct'}`;
          });
          const seen = `${marked.get(length)} ${passed.has(length)}`;
          const [route] = routes;
          winners[route ? (isNarrowed(route) ? 'narrowed' : 'plain') : 'none'] += 1;
          const [source, dest] = [addressHex(single(flow.source)), addressHex(single(flow.dest))];
          const found = findRoute(wanted.firewall.classes, source, dest, {
            protocol: numberOf(flow),
            port: flow.port,
          });
          const isRight =
            (route ? outcomes.includes(seen) : seen === '0 true') &&
            (kind !== 'first' || found?.key === route?.key);
          return isRight ? [] : [{ flow, kind, seen, outcomes: [...new Set(outcomes)], route, found }];
        });
        t.strictSame(wrong.slice(0, 3), [], `round ${round}`);
      }
      t.ok(hasOtherSeeds || Math.min(...Object.values(winners)) > 20, JSON.stringify(winners));
      for (const chain of ['sel4', 'sel6', 'quote4', 'quote6'])
        t.match(
          await router.exec('nft', `list chain inet arctic_guard ${chain}`),
          '_port16',
          `nft reads ${chain}`,
        );
    },
  );

/** The kernel's handling of each flow: its exit, and whether the guard would let TCP pass without an agent. */
async function fatesIn(
  t: Test,
  host: Host,
  flows: readonly Flow[],
  firstLength: number,
): Promise<readonly string[]> {
  t.strictSame(await host.apply(), [], 'the kernel holds the desired tables');
  const { tproxy, iptun } = host.parts();
  const exits = new Map([...tproxy.entries, ...iptun.peers].map(({ mark, peer_id }) => [mark, peer_id]));
  const packets = flows.map((flow, at) => {
    const length = firstLength + at;
    return { flow, length, bytes: firstPacket(flow, { length, offset: undefined }) };
  });
  const engine = await host.lab.startEngine();
  const { marked } = await send(host, packets);
  await engine.close();
  const { passed } = await send(
    host,
    packets.filter(({ flow }) => flow.protocol === 'tcp'),
    '0x00000000',
  );
  return packets.map(({ length }) => {
    const exit = exits.get(marked.get(length) ?? 0);
    if (exit === undefined) return passed.has(length) ? 'direct' : 'refused';
    return `${exit} ${passed.has(length) ? 'direct' : 'reject'}`;
  });
}

for (const seed of SEEDS)
  t.test(
    `the effect names exactly the flows whose fate in the kernel differs, seed ${seed}`,
    { timeout: 300_000 },
    async (t) => {
      const host = await makeHost(t);
      const { history, views, lab } = host;
      await lab.router.exec('nft', PROBE);
      await lab.client.exec('ip', 'link', 'set', 'uplink', 'mtu', '9000');
      for (const device of ['lan0', 'wan0'])
        await lab.router.exec('ip', 'link', 'set', device, 'mtu', '9000');
      for (const ends of Object.values(WORLD))
        t.equal(await lab.ask(lab.client, ends.client, ends.server), 'direct');
      const sample = <Value>(of: fc.Arbitrary<Value>, numRuns: number, round: number) =>
        fc.sample(fc.noBias(of), { seed: seed * 100 + round, numRuns });
      host.state.networks = (await sample(anyNetwork(6, 7), 2, 99)).map((cidr, at) => ({
        interface: 'lan1',
        address: '',
        cidr: network(at === 0, 'dests', cidr),
        leads_to: [],
      }));
      const flows = (await sample(anyPacket, PACKETS, 98)).map(({ v6, source, dest, protocol, port }) => ({
        source: addressIn(v6, 'sources', source),
        dest: addressIn(v6, 'dests', dest),
        protocol,
        port,
      }));
      const update = (n: number, data: object) => history.add(HERE, 'service.updated', id('svc', n), data);
      const remove = (n: number) =>
        history.add(HERE, 'peer.removed', peer(n), { peer_id: peer(n), last_seq: 9 });
      const others = [
        () => [],
        () => [],
        () => [update(3, { on_failure: 'direct' }), update(2, { on_failure: 'reject' })],
        () => update(4, { target_peer_id: peer(3) }),
        () => [remove(2), remove(5)],
        () => [remove(3), history.add(HERE, 'service.deleted', id('svc', 5), {})],
      ];
      const told = ({ outcome, hops: [hop] }: Fate) =>
        outcome === 'carried' ? `${hop?.exits[0]?.id} ${hop?.on_failure}` : outcome;
      const kinds = new Set<string>();
      let before = await fatesIn(t, host, flows, 200);
      for (const [round, other] of others.entries()) {
        const earlier = routingOf(views);
        for (const one of await sample(anyChange, round === 0 ? 2 * CHANGES : 4, round)) change(host, one);
        other();
        const after = await fatesIn(t, host, flows, 200 + (round + 1) * PACKETS);
        const effect = atOnce(
          effectOf(earlier, routingOf(views), new Map([[HERE, host.state.networks]]), UNLIMITED),
        );
        const wrong = flows.flatMap((flow, at) => {
          const changes = changesOf(effect, HERE, flow);
          for (const { kind } of changes) kinds.add(kind);
          // A datagram for a tunnel shows its exit, and nothing of `on_failure`.
          const seen = (fate = '') => (flow.protocol === 'tcp' ? fate : fate.split(' ')[0]);
          const differing = (pairs: readonly (readonly (string | undefined)[])[]) =>
            JSON.stringify(pairs.map((pair) => pair.map(seen)).filter(([was, is]) => was !== is));
          const named = differing(changes.map((one) => [told(one.before), told(one.after)]));
          const real = differing([[before[at], after[at]]]);
          return named === real ? [] : { flow, named, real };
        });
        t.strictSame(wrong.slice(0, 3), [], `round ${round}`);
        before = after;
      }
      t.ok(kinds.size >= 4, [...kinds].join());
    },
  );

t.test('the number of rules does not depend on the number of routes', { timeout: 300_000 }, async (t) => {
  const host = await makeHost(t);
  const counts: number[] = [];
  for (const [from, to] of [
    [0, 20],
    [20, 1_000],
  ] as const) {
    for (let n = from; n < to; n += 1) {
      const net = `172.${16 + (n >> 8)}.${n & 255}`;
      host.add(3, 1, null, `${net}.0/24`, { ports: '22,8000-8100', except_cidrs: [`${net}.64/28`] });
      host.add(2, 1, null, '172.16.0.0/12', { protocol: 'tcp', ports: String(n + 1) });
    }
    t.strictSame(await host.apply(), []);
    const { table } = await host.lab.kernel.nft.readTable('inet', 'arctic_guard', { elements: false });
    counts.push(table?.chains.flatMap(({ rules }) => rules).length ?? 0);
  }
  t.strictSame(counts, [counts[0], counts[0]], `${counts[0]} rules`);
});

t.test('the kernel takes the longest rule', { timeout: 300_000 }, async (t) => {
  const host = await makeHost(t);
  const except = Array.from({ length: 16 }, (_, n) => {
    const bytes = Array.from({ length: 16 }, (_, at) => (at === n ? 0x20 : 0));
    return `${ipaddr.fromByteArray(bytes).toString()}/${8 * (n + 1)}`;
  });
  host.add(3, 1, 'fd55::/16', null, { ports: '1-65534', except_cidrs: except });
  t.strictSame(await host.apply(), []);
  t.match(await host.lab.router.exec('nft', 'list', 'ruleset'), '@n6_s16_except128');
});
