import t from 'tap';
import type { TproxyEngine } from '../../../../src/engines/tproxy/contract.ts';
import { createOutages } from '../../../../src/engines/tproxy/outages.ts';
import { createVirtualClock } from './virtual-clock.ts';

/** One peer with a service of each kind; the test says how its links fare. */
function world() {
  const clock = createVirtualClock();
  const links = { idle: 8, dialed: 8, failed: 0, turnedAway: 0 };
  const state = { session: true, kcp: false };
  const service = (serviceId: string, transport: 'tcp' | 'kcp') => ({
    serviceId,
    name: serviceId,
    mark: 1,
    peerId: 'peer',
    transport,
    fullyTransparent: false,
    limitBitsPerSecond: 0,
  });
  const outages = createOutages({
    clock,
    sessionFault: () => (state.session ? undefined : 'the peer announced that it stops'),
    engine: {
      configured: () => ({
        entries: [service('over tcp', 'tcp'), service('over kcp', 'kcp')],
        exits: [],
        peers: [{ peerId: 'peer', host: '192.0.2.2', port: 61_000 }],
      }),
      stats: () => ({ carriers: { peer: { ...links } } }) as unknown as ReturnType<TproxyEngine['stats']>,
      carriage: (id) => ({
        transport: id === 'over kcp' && state.kcp ? 'kcp' : 'tcp',
        reason: '',
        roundTripMs: null,
        loss: null,
      }),
    },
  });
  /** Seconds until the service is (or is not) out of reach, looking every second. */
  const until = (out: boolean, id = 'over tcp'): number => {
    for (let second = 0; second < 2_000; second += 1) {
      if ((outages.review().get(id)?.peer !== null) === out) return second;
      if (links.idle === 0) links.failed += 1;
      clock.advance(1_000);
    }
    return Number.POSITIVE_INFINITY;
  };
  const up = (is: boolean): void => {
    links.idle = is ? 8 : 0;
    if (is) links.dialed += 8;
  };
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second += 1) {
      outages.review();
      clock.advance(1_000);
    }
  };
  return { outages, links, state, until, up, pass };
}

t.test('a peer is out of reach when it has had no link for as long as a connection waits', async (t) => {
  const { outages, until, up, links } = world();
  t.same([...outages.review().values()], [{ peer: null }, { peer: null }]);
  up(false);
  links.failed += 1;
  t.equal(until(true), 5);
  t.equal(outages.review().get('over tcp')?.peer, 'TCP port 61000 of 192.0.2.2 cannot be reached');
  up(true);
  t.equal(until(false), 5, 'it has to last before it is trusted');
});

t.test('an agent that starts again at once is not passed by', async (t) => {
  const { outages, up, links, state, pass } = world();
  outages.review();
  up(false);
  links.failed += 1;
  state.session = false;
  pass(4);
  up(true);
  state.session = true;
  pass(10);
  t.equal(outages.review().get('over tcp')?.peer, null);
});

t.test(
  'one that comes and goes is trusted later each time, and at first again when it has lasted',
  async (t) => {
    const { until, up, pass } = world();
    const calms = [1, 2, 3, 4].map(() => {
      up(false);
      until(true);
      up(true);
      return until(false);
    });
    t.same(calms, [5, 10, 20, 40]);
    pass(500);
    up(false);
    until(true);
    up(true);
    t.equal(until(false), 5);
  },
);

t.test(
  'one link that fails among others is forgotten; links that stand while every new one fails do not help',
  async (t) => {
    const { outages, links, pass } = world();
    outages.review();
    links.failed += 1;
    pass(30);
    t.equal(outages.review().get('over tcp')?.peer, null);
    for (let time = 0; time < 2; time += 1) {
      links.failed += 1;
      pass(7);
    }
    t.not(outages.review().get('over tcp')?.peer, null, 'the host has vanished');
  },
);

t.test('links that are all in use say nothing; no session, or KCP, does', async (t) => {
  const { outages, links, state, pass, until } = world();
  links.idle = 0;
  pass(60);
  t.equal(outages.review().get('over tcp')?.peer, null);
  state.session = false;
  t.equal(until(true), 5);
  t.equal(outages.review().get('over tcp')?.peer, 'the peer announced that it stops');
  state.kcp = true;
  t.equal(outages.review().get('over kcp')?.peer, null, 'carried by what has another kind of links');
});

t.test('an exit that turns links away because it is full is not out of reach', async (t) => {
  const { outages, links, pass } = world();
  links.idle = 0;
  for (let second = 0; second < 30; second += 1) {
    links.failed += 1;
    links.turnedAway += 1;
    pass(1);
  }
  t.equal(outages.review().get('over tcp')?.peer, null);
});
