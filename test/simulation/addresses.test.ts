/** The resolver and the choice of a peer's address, on a network that loses, delays and fails. */
import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { createAddressChoice } from '../../src/desired-state/choose-address.ts';
import { createResolver } from '../../src/host/resolver.ts';
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { DEFAULT_PORTS } from '../../src/vocabulary/net/data-ports.ts';
import { seededRandom, VirtualTime } from './virtual-clock.ts';

const PEER = 'peer_exit' as PeerId;
const [A, B, C] = ['2001:db8::1', '192.0.2.1', '192.0.2.2'] as const;
/** When a probe is sent, ms. */
const SENDS = { tcp: [0, 1_000, 3_000], udp: Array.from({ length: 17 }, (_, n) => 200 * n) };

function scene(hosts: readonly string[], names: Record<string, readonly string[]> = {}) {
  const time = new VirtualTime();
  const clock = time.clock();
  const world = {
    hosts,
    names,
    passes: (_ip: string, _over: 'tcp' | 'udp'): boolean => true,
    roundTrip: (_ip: string): number => 20,
    probed: [] as string[],
    moves: [] as string[],
    lookups: 0,
  };
  const resolver = createResolver({
    clock,
    async lookup(host) {
      world.lookups += 1;
      return (
        world.names[host] ?? Promise.reject(Object.assign(new Error('EAI_AGAIN'), { code: 'EAI_AGAIN' }))
      );
    },
    changed: (host): void => choice.resolved(host),
    failed() {},
  });
  const choice = createAddressChoice({
    clock,
    resolver,
    listed: () => world.hosts.map((host) => ({ host, ...DEFAULT_PORTS })),
    probe(_peer, { ip }, proved) {
      world.probed.push(ip);
      for (const over of ['tcp', 'udp'] as const) {
        const send = ([at, ...later]: readonly number[], before: number): void => {
          if (at === undefined) return;
          time.after(at - before, () => {
            if (!world.passes(ip, over)) return send(later, at);
            time.after(world.roundTrip(ip) * (over === 'tcp' ? 2 : 1), () => proved(over));
          });
        };
        send(SENDS[over], 0);
      }
    },
    moved: (_peer, _from, to) => world.moves.push(to.ip),
    changed() {},
  });
  const ip = () => choice.of(PEER)?.ip;
  ip();
  return Object.assign(world, {
    time,
    resolver,
    choice,
    ip,
    doubt: () => choice.doubt(PEER),
    /** Lets lookups end meanwhile. */
    async pass(ms: number) {
      for (let left = ms; left > 0; left -= 250) {
        time.advance(Math.min(250, left));
        await turn();
      }
    },
  });
}

function seeded(seed: number) {
  const { fraction } = seededRandom(seed);
  const world = scene([A, B, C]);
  const trips = new Map<string, number>([A, B, C].map((ip) => [ip, 1 + 600 * fraction() ** 3]));
  world.roundTrip = (ip) => trips.get(ip) ?? 0;
  world.time.advance(10_000);
  return { world, fraction };
}
const SEEDS = Array.from({ length: 300 }, (_, n) => n + 1);

t.test('traffic leaves a silent address soon after a doubt, for one that works, and stays', async (t) => {
  const wrong = SEEDS.filter((seed) => {
    const { world, fraction } = seeded(seed);
    for (let change = 0; change < 10; change += 1) {
      const others = [A, B, C].filter((ip) => ip !== world.ip());
      const working: readonly string[] = others.toSpliced(Math.floor(3 * fraction()), 1);
      world.passes = (ip) => working.includes(ip);
      world.doubt();
      // The engines take up to 2.5 s of the five.
      world.time.advance(2_500 + 2 * Math.max(...working.map(world.roundTrip)));
      if (!working.includes(world.ip() ?? '') || world.moves.length !== change + 1) return true;
      world.passes = () => true;
      world.doubt();
      world.time.advance(10_000);
    }
    return world.moves.length !== 10;
  });
  t.same(wrong, []);
});

t.test('outages of all addresses and false doubts move nothing, and a rest costs nothing', async (t) => {
  const wrong = SEEDS.filter((seed) => {
    const { world, fraction } = seeded(seed);
    for (let phase = 0; phase < 40; phase += 1) {
      world.passes = () => phase % 2 === 1;
      for (let doubts = 1 + Math.floor(4 * fraction()); doubts > 0; doubts -= 1) {
        world.doubt();
        world.time.advance(100 + 6_000 * fraction() ** 2);
      }
    }
    world.time.advance(20_000);
    world.probed = [];
    world.time.advance(3_600_000);
    return world.moves.length + world.probed.length > 0;
  });
  t.same(wrong, []);
});

t.test('a line that loses a fifth of its packets keeps its address', async (t) => {
  const moves = SEEDS.flatMap((seed) => {
    const { world, fraction } = seeded(seed);
    world.passes = () => fraction() > 0.2;
    for (let doubts = 0; doubts < 20; doubts += 1) {
      world.doubt();
      world.time.advance(5_000);
    }
    return world.moves;
  });
  t.same(moves, []);
});

t.test('an address that answers over one transport yields only to one that answers over both', async (t) => {
  const world = scene([A, B, C]);
  world.passes = (ip, over) => (ip === A) === (over === 'udp');
  world.time.advance(60_000);
  t.equal(world.ip(), A);
  world.passes = (ip, over) => ip === C || (ip === A) === (over === 'udp');
  world.doubt();
  world.time.advance(10_000);
  t.same(world.moves, [C]);
});

t.test('a search outlasts an outage at a falling rate', async (t) => {
  const world = scene([A, B]);
  world.passes = () => false;
  world.time.advance(3_600_000);
  t.ok(world.probed.length < 50, `${world.probed.length} probes in an hour`);
  world.passes = (ip) => ip === B;
  world.time.advance(3_600_000);
  t.equal(world.ip(), B);
});

t.test('no probe goes to a single address, or to one of this host or its link', async (t) => {
  const local = [
    '127.0.0.1',
    '::1',
    '::',
    '0.0.0.0',
    '::ffff:127.0.0.1',
    '169.254.0.7',
    'fe80::1',
    '224.0.0.1',
  ];
  const world = scene([A, A, ...local]);
  world.doubt();
  world.time.advance(60_000);
  t.same(world.probed, []);
});

t.test('a new recorded address holds at once, and a removed peer is forgotten', async (t) => {
  const world = scene([A, B]);
  world.passes = () => false;
  world.hosts = [C, A];
  t.equal(world.ip(), C);
  world.hosts = [];
  world.time.advance(60_000);
  t.same([world.probed, world.choice.inUse(PEER)], [[], undefined]);
});

t.test('a name', async (t) => {
  const world = scene(['exit.example']);
  await t.rejects(world.resolver.lookup('exit.example'), /EAI_AGAIN/);
  await world.pass(120_000);
  t.equal(world.ip(), undefined);
  world.names = { 'exit.example': [A, B] };
  await world.pass(3_000);
  t.equal(world.ip(), A, 'is looked up until it resolves');

  world.names = { 'exit.example': [B, A] };
  const refreshed = async () => {
    await world.pass(3_000);
    await world.resolver.lookup('exit.example');
    await turn();
    return [world.resolver.known('exit.example'), world.resolver.failure('exit.example')];
  };
  t.same(await refreshed(), [[A, B], undefined], 'keeps its order');
  world.names = {};
  t.same(await refreshed(), [[A, B], 'EAI_AGAIN'], 'outlives its name server');

  world.passes = (ip) => ip !== A;
  world.doubt();
  await world.pass(5_000);
  t.same([world.ip(), world.resolver.known('exit.example')], [B, [B, A]], 'gossip follows the traffic');

  world.passes = (ip) => ip !== B;
  world.resolver.prefer('exit.example', A);
  await world.pass(5_000);
  t.equal(world.ip(), A, 'the traffic follows gossip');

  world.passes = (ip) => ip !== C;
  world.names = { 'exit.example': [C] };
  world.doubt();
  await world.pass(5_000);
  t.equal(world.ip(), A, 'a new answer needs a proof');
  world.passes = () => true;
  await world.pass(5_000);
  t.equal(world.ip(), C, 'and then replaces a withdrawn address');

  await world.pass(5_000);
  const before = [world.lookups, world.probed.length];
  await world.pass(120_000);
  t.same([world.lookups, world.probed.length], before, 'costs nothing at rest');
});
