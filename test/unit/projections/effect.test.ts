/**
 * The effect of a change. The seeded test compares it with the tables and the hubs' decisions of each host's desired state;
 * test/kernel/reconcilers/narrowed-routes.test.ts compares it with the kernel.
 */

import t from 'tap';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { effectOf, LIMITS, type Networks } from '../../../projections/effect/effect.ts';
import { routingOf } from '../../../projections/effect/routing.ts';
import { Fold } from '../../../projections/fold.ts';
import { createProjections } from '../../../projections/runner.ts';
import { choiceData } from '../../../src/commands/route-choice.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import type { Effect, Fate } from '../../../src/vocabulary/effect.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import { MOST_HUBS } from '../../../src/vocabulary/net/hubs.ts';
import {
  type AnyChoice,
  checkChoice,
  destinationOf,
  isNarrowed,
  isWithin,
} from '../../../src/vocabulary/net/route-choice.ts';
import { EFFECT_WORDS, fateText, subjectText } from '../../../src/vocabulary/text/effect-text.ts';
import fc from '../../properties.ts';
import { seeds } from '../../seeds.ts';
import { desiredIn } from '../reconcilers/kernel-reconcilers.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';
import { changesOf, hostCidr, type SampleFlow, UNLIMITED } from './effect-flows.ts';
import { History, id, peer } from './history.ts';
import { MemoryLog } from './memory-log.ts';

t.setTimeout(300_000);

const HOSTS = [1, 2, 3, 4];
const AUTHOR = peer(1);

function makeCluster() {
  const [history, views] = [new History(), new Fold()];
  for (const n of HOSTS) history.add(history.member(n), 'peer.updated', peer(n), { version: '1.8.0' });
  let [folded, added] = [0, 0];
  const routing = () => {
    for (; folded < history.events.length; folded += 1) views.apply(history.events[folded] as never);
    return routingOf(views);
  };
  const route = (
    service_id: string,
    source_cidr: string | null,
    dest_cidr: string | null,
    more: AnyChoice & { priority?: number; local?: boolean } = {},
  ) => {
    const key = id('rte', ++added);
    const data = { service_id, number: added, priority: more.priority ?? 100, source_cidr, dest_cidr };
    if (isNarrowed(more))
      history.add(AUTHOR, 'route.narrow_added', key, { ...data, ...choiceData(more as never) });
    else history.add(AUTHOR, 'route.added', key, data);
    if (more.local !== undefined)
      history.add(AUTHOR, 'route.include_local_set', 'routes', {
        service_id,
        routes: [key],
        include_local: more.local,
      });
    return () => history.add(AUTHOR, 'route.deleted', key, { service_id });
  };
  const service = (n: number, from: number, to: number, on_failure: 'direct' | 'reject' = 'direct') =>
    history.service(AUTHOR, n, peer(from), peer(to), { on_failure });
  const removePeer = (n: number) =>
    history.add(AUTHOR, 'peer.removed', peer(n), { peer_id: peer(n), last_seq: 99 });
  function effect(change: () => unknown, networks: Networks = new Map(), limits = LIMITS): Effect {
    const before = routing();
    change();
    return atOnce(effectOf(before, routing(), networks, limits));
  }
  const told = (change: () => unknown, networks?: Networks) =>
    effect(change, networks).changes.map(
      (one) =>
        `${EFFECT_WORDS[one.kind]}: ${subjectText(one)}: ${fateText(one.before)} -> ${fateText(one.after)}`,
    );
  return { history, views, routing, route, service, removePeer, effect, told };
}

t.test('each kind of change has its words', async (t) => {
  const { history, route, service, removePeer, told } = makeCluster();
  const [web, files] = [service(1, 1, 2, 'reject'), service(2, 1, 3)];
  let remove = () => history.events[0];
  t.strictSame(
    told(() => (remove = route(web, null, '10.2.0.0/16'))),
    ['newly carried: any -> 10.2.0.0/16 at host-1: bypassed -> to host-2 (service-1, reject)'],
  );
  t.strictSame(
    told(() => route(files, null, '10.2.0.0/16', { priority: 50 })),
    [],
    'an outranked route takes nothing',
  );
  t.strictSame(
    told(() =>
      route(files, '10.1.0.0/24', '10.2.0.0/16', {
        protocol: 'tcp',
        ports: '22',
        except_cidrs: ['10.2.9.0/24'],
      }),
    ),
    [
      'unencrypted in an outage: 10.1.0.0/24 -> 10.2.0.0/16 (TCP 22) at host-1, except to 10.2.9.0/24: to host-2 (service-1, reject) -> to host-3 (service-2)',
    ],
  );
  t.strictSame(
    told(() => removePeer(3)),
    [
      'different exit: 10.1.0.0/24 -> 10.2.0.0/16 (TCP 22) at host-1, except to 10.2.9.0/24: to host-3 (service-2) -> to host-2 (service-1, reject)',
    ],
  );
  t.strictSame(
    told(() => removePeer(2)),
    [
      'rejected: any -> 10.2.0.0/16 at host-1: to host-2 (service-1, reject) -> rejected (service-1 has no exit)',
    ],
  );
  t.strictSame(told(remove), [
    'unencrypted: any -> 10.2.0.0/16 at host-1: rejected (service-1 has no exit) -> bypassed',
  ]);
});

t.test('a route that narrower ones replace has no effect, also through another service', async (t) => {
  const { route, service, told } = makeCluster();
  const [one, other] = [service(1, 1, 2), service(2, 1, 2)];
  const remove = route(one, null, 'fd02::/16');
  t.strictSame(
    told(() => [route(other, null, 'fd02::/17'), route(other, null, 'fd02:8000::/17'), remove()]),
    [],
  );
});

t.test("a change at a hub concerns the hub's branches", async (t) => {
  const { route, service, told } = makeCluster();
  route(service(1, 1, 2, 'reject'), null, '10.3.0.0/24');
  const remove = route(service(2, 2, 3, 'reject'), null, '10.3.0.0/16');
  t.strictSame(told(remove), [
    'unencrypted: any -> 10.3.0.0/16 at host-2: to host-3 (service-2, reject) -> bypassed',
    'unencrypted: any -> 10.3.0.0/24 at host-1: to host-2 (service-1, reject), then to host-3 (service-2, reject) -> to host-2 (service-1, reject)',
  ]);
});

t.test('a hub whose only onward service is stopped still delivers to its own network', async (t) => {
  const { history, route, service, effect, removePeer } = makeCluster();
  route(service(1, 1, 2), null, '10.0.0.0/8');
  route(service(2, 2, 3, 'reject'), null, '10.0.0.0/8', { local: true });
  const own = [{ interface: 'lan', address: '', cidr: '10.2.0.0/24', leads_to: [] }];
  const stopped = effect(() => removePeer(3), new Map([[peer(2), own]]), UNLIMITED);
  const log = new MemoryLog();
  log.append(history.events);
  const projections = createProjections({ localPeer: peer(2) }, { log, clock: new VirtualClock() });
  projections.start();
  const hub = desiredIn(projections, observed(own)).hub();
  for (const [dest, way, changes] of [
    ['10.2.0.9', 'delivered', 0],
    ['10.3.0.9', 'refused', 1],
  ] as const) {
    const flow = { source: '10.1.0.9', dest, protocol: 'tcp', port: 80 } as const;
    const [client = '', server = ''] = [flow.source, dest].map((one) => addressHex(hostCidr(one)));
    t.equal(hub?.onward(peer(1), client, server, { protocol: 6, port: 80 }).way, way, dest);
    t.equal(changesOf(stopped, peer(1), flow).length, changes, 'the effect agrees');
  }
});

t.test(
  'an entry keeps its own networks, and the effect names the hosts whose networks it lacks',
  async (t) => {
    const { route, service, told, effect } = makeCluster();
    const web = service(1, 2, 1);
    const networks = new Map([[peer(2), [{ cidr: '10.1.0.0/24', leads_to: [] }]]]);
    t.strictSame(
      told(() => route(web, null, '10.0.0.0/8', { local: false }), networks),
      [
        'newly carried: any -> 10.0.0.0/8 at host-2, except to 10.1.0.0/24: bypassed -> to host-1 (service-1)',
      ],
    );
    t.match(effect(() => route(web, null, '172.16.0.0/12')).unknown_networks, [{ name: 'host-2' }]);
  },
);

t.test('large changes', async (t) => {
  const { history, routing, route, service, effect } = makeCluster();
  const [web, other] = [service(1, 1, 2, 'reject'), service(2, 1, 3)];
  const net = (first: number, n: number) => `${first}.${n >> 8}.${n & 255}.0/24`;
  const removals = Array.from({ length: 50_000 }, (_, n) =>
    route(web, n % 2 ? net(10, n) : null, net(11, n)),
  );
  function timed(change: () => unknown) {
    const before = routing();
    change();
    const work = effectOf(before, routing(), new Map());
    const began = process.cpuUsage();
    for (let steps = 0; ; steps += 1) {
      const step = work.next();
      if (step.done) return { ...step.value, steps, ms: process.cpuUsage(began).user / 1_000 };
    }
  }
  const one = timed(() => removals[777]?.());
  t.has(one.counts, { unencrypted: 1 });
  t.ok(one.ms < 1_000 && one.steps > 500, `one route among 50,000 takes ${one.ms} ms in ${one.steps} steps`);
  const wide = timed(() => route(other, null, '0.0.0.0/0'));
  t.match(
    wide,
    { complete: true, changes: [{ kind: 'carried', except_count: 50_000 }] },
    'the others, and link-local',
  );
  t.ok(wide.steps < 20_000, `a route around them all takes ${wide.steps} steps`);
  const ended = effect(() => history.add(AUTHOR, 'service.deleted', web, {}), new Map(), {
    ...LIMITS,
    steps: 10_000,
  });
  t.match(ended, { complete: false, changes: { length: LIMITS.changes } }, 'an ended search says so');
});

const anyPlace = fc.record({ v6: fc.boolean(), n: fc.nat(63), free: fc.constantFrom(0, 2, 4, 5, 6) });
const anyHost = fc.constantFrom(...HOSTS);
const anyChange = fc.record({
  verb: fc.constantFrom(
    ...'add add add add add add delete delete guard exit entry fallback local'.split(' '),
  ),
  victim: fc.nat(),
  host: anyHost,
  priority: fc.nat(2),
  source: fc.option(anyPlace, { freq: 2 }),
  dest: anyPlace,
  anyDest: fc.nat(7),
  protocol: fc.constantFrom(null, null, null, null, 'tcp', 'udp', 'icmp'),
  ports: fc.constantFrom(null, null, null, '22', '20-25,80', '23-65535'),
  except: fc.array(anyPlace, { maxLength: 2 }),
  flag: fc.boolean(),
});
const anyFlow = fc.record({
  v6: fc.boolean(),
  source: fc.nat(70),
  dest: fc.nat(72),
  protocol: fc.constantFrom('tcp', 'udp', 'icmp', 'other'),
  port: fc.constantFrom(1, 22, 23, 80, 65_535),
});
type Sample<A> = A extends fc.Arbitrary<infer Value> ? Value : never;

function address(v6: boolean, side: number, n: number): string {
  if (n > 70) return v6 ? 'fe80::1' : '169.254.169.254';
  return v6 ? `fd0${side}::${n === 0 ? '' : n.toString(16)}` : `10.${side}.0.${n}`;
}
const network = (v6: boolean, side: number, { n, free }: Sample<typeof anyPlace>) =>
  `${address(v6, side, (n >> free) << free)}/${(v6 ? 128 : 32) - free}`;

function change(
  { history, views, routing, route }: ReturnType<typeof makeCluster>,
  one: Sample<typeof anyChange>,
) {
  routing();
  const services = views.services.list();
  const {
    id: service_id,
    source_peer_id,
    target_peer_id,
  } = services[one.victim % services.length] ?? (t.bailout() as never);
  const victim = views.routes.ofService(service_id)[one.victim % 3]?.key;
  const third = [source_peer_id, target_peer_id].includes(peer(one.host)) ? undefined : peer(one.host);
  const update = (data: object) => history.add(AUTHOR, 'service.updated', service_id, data);
  if (one.verb === 'guard') return update({ on_failure: one.flag ? 'reject' : 'direct' });
  if (one.verb === 'exit') return third && update({ target_peer_id: third });
  if (one.verb === 'entry') return third && update({ source_peer_id: third });
  if (one.verb === 'fallback')
    return history.add(AUTHOR, 'service.fallbacks_set', service_id, {
      fallback_peer_ids: third ? [third] : [],
    });
  if (one.verb === 'delete') return victim && history.add(AUTHOR, 'route.deleted', victim, { service_id });
  if (one.verb === 'local')
    return (
      victim &&
      history.add(AUTHOR, 'route.include_local_set', 'routes', {
        service_id,
        routes: [victim],
        include_local: one.flag,
      })
    );
  const { v6 } = one.dest;
  const source_cidr = one.source && network(v6, 1, one.source);
  const dest_cidr =
    one.anyDest > 0 ? network(v6, 2, one.dest) : source_cidr ? null : v6 ? '::/0' : '0.0.0.0/0';
  const destination = destinationOf({ source_cidr, dest_cidr });
  const except_cidrs = one.except
    .map((place) => network(v6, 2, place))
    .filter((cidr) => cidr !== destination && isWithin(cidr, destination));
  const choice = checkChoice(
    { protocol: one.protocol, ports: one.protocol === 'icmp' ? null : one.ports, except_cidrs },
    destination,
  );
  return route(service_id, source_cidr, dest_cidr, { ...choice, priority: one.priority, local: one.flag });
}

const pathText = ({ outcome, hops }: Fate): string =>
  outcome === 'refused'
    ? outcome
    : hops.map(({ exits, on_failure }) => [on_failure, ...exits.map(({ id }) => id)]).join(' ');

for (const seed of seeds('1-2'))
  t.test(`the effect names exactly the flows whose fate differs, at every entry, seed ${seed}`, async (t) => {
    const sample = <Value>(of: fc.Arbitrary<Value>, numRuns: number, round: number) =>
      fc.sample(fc.noBias(of), { seed: seed * 100 + round, numRuns });
    const cluster = makeCluster();
    for (const [n, [from, to]] of (
      [
        [1, 2],
        [1, 3],
        [2, 3],
        [3, 4],
        [2, 1],
        [4, 2],
      ] as const
    ).entries())
      cluster.service(n + 1, from, to, (n + seed) % 2 ? 'reject' : 'direct');
    const networks = new Map(
      (await sample(anyPlace, HOSTS.length, 99)).map((place, at) => [
        peer(at + 1),
        [
          {
            interface: 'lan',
            address: '',
            cidr: network(place.v6, 2, { ...place, free: 4 }),
            leads_to: at % 2 ? [peer(3)] : [],
          },
        ],
      ]),
    );
    const log = new MemoryLog();
    const hosts = new Map(
      [...networks].map(([localPeer, own]) => {
        const projections = createProjections({ localPeer }, { log, clock: new VirtualClock() });
        projections.start();
        return [localPeer, desiredIn(projections, observed(own))];
      }),
    );
    const hostAt = (id: PeerId) => hosts.get(id) as ReturnType<typeof desiredIn>;

    function fateAt(entry: PeerId, flow: SampleFlow): string {
      const [client = '', server = ''] = [flow.source, flow.dest].map((one) => addressHex(hostCidr(one)));
      const protocol = { tcp: 6, udp: 17, icmp: client.length === 8 ? 1 : 58 }[flow.protocol] ?? 47;
      const traffic = { protocol, port: flow.port };
      const hops: string[] = [];
      let [at, taken]: [PeerId, string | undefined] = [
        entry,
        findRoute(hostAt(entry).part('firewall').classes, client, server, traffic)?.service_id,
      ];
      while (taken !== undefined) {
        const isTaken = ({ service_id }: { service_id: string }) => service_id === taken;
        const exits = hostAt(at).part('tproxy').entries.find(isTaken);
        if (exits === undefined || hops.length > MOST_HUBS) return 'refused';
        const { on_failure } = hostAt(at).part('firewall').services.find(isTaken) ?? {};
        hops.push([on_failure, exits.peer_id, ...(exits.standby_peer_ids ?? [])].join());
        const onward = hostAt(exits.peer_id).hub()?.onward(at, client, server, traffic);
        if (onward?.way === 'refused') return 'refused';
        [at, taken] = [exits.peer_id, onward?.way === 'carried' ? onward.serviceId : undefined];
      }
      return hops.join(' ');
    }

    const flows = (await sample(anyFlow, 200, 98)).flatMap(({ v6, source, dest, ...flow }) =>
      [...hosts.keys()].map((entry) => ({
        ...flow,
        entry,
        source: address(v6, 1, source),
        dest: address(v6, 2, dest),
      })),
    );
    let [appended, differing] = [0, 0];
    let before = flows.map(() => '');
    for (let round = 0; round < 10; round += 1) {
      const drawn = await sample(anyChange, round === 0 ? 30 : 1 + (round % 4) * 2, round);
      const changes = () => {
        for (const one of drawn) change(cluster, one);
        if (round === 7) cluster.removePeer(4);
      };
      const effect = cluster.effect(changes, networks, UNLIMITED);
      log.append(cluster.history.events.slice(appended));
      appended = cluster.history.events.length;
      const after = flows.map((flow) => fateAt(flow.entry, flow));
      const wrong = flows.flatMap((flow, at) => {
        const named = changesOf(effect, flow.entry, flow).map((one) => [
          pathText(one.before),
          pathText(one.after),
        ]);
        const real = before[at] === after[at] ? [] : [[before[at], after[at]]];
        differing += real.length;
        return JSON.stringify(named) === JSON.stringify(real) ? [] : { flow, named, real };
      });
      t.strictSame(wrong.slice(0, 2), [], `round ${round}`);
      before = after;
    }
    t.ok(differing > 50, `${differing} fates differed`);
  });
