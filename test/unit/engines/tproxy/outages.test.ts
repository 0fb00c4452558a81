import t from 'tap';
import type { TproxyEngine } from '../../../../src/engines/tproxy/contract.ts';
import { createOutages } from '../../../../src/engines/tproxy/outages.ts';
import { followStates } from '../../../simulation/changed-peers.ts';
import { createVirtualClock } from './virtual-clock.ts';

/** One peer with a service of each kind; the test says how its links fare. */
function world() {
  const clock = createVirtualClock();
  const links = { phase: 'up' };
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
      followChanges: followStates(
        () => ['peer'],
        () => [links, state],
      ),
      counters: () => ({ carriers: { peer: { ...links } } }) as unknown as ReturnType<TproxyEngine['stats']>,
      carriage: (id) => ({
        transport: id === 'over kcp' && state.kcp ? 'kcp' : 'tcp',
        reason: '',
        roundTripMs: null,
        loss: null,
      }),
    },
  });
  const faultsOf = (id: string) => {
    outages.review();
    return outages.faultsOf(id);
  };
  /** Seconds until the service is (or is not) out of reach, looking every second. */
  const until = (out: boolean, id = 'over tcp'): number => {
    for (let second = 0; second < 2_000; second += 1) {
      if ((faultsOf(id)?.peer !== null) === out) return second;
      clock.advance(1_000);
    }
    return Number.POSITIVE_INFINITY;
  };
  const up = (is: boolean): void => {
    links.phase = is ? 'up' : 'down';
  };
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second += 1) {
      outages.review();
      clock.advance(1_000);
    }
  };
  return { outages, faultsOf, links, state, until, up, pass };
}

t.test('a peer is out of reach while its path is down', async (t) => {
  const { faultsOf, until, up, links, state, pass } = world();
  links.phase = 'suspect';
  pass(60);
  t.same(['over tcp', 'over kcp'].map(faultsOf), [{ peer: null }, { peer: null }]);
  up(false);
  t.equal(faultsOf('over tcp')?.peer, 'TCP port 61000 of 192.0.2.2 cannot be reached');
  state.session = false;
  t.equal(faultsOf('over tcp')?.peer, 'the peer announced that it stops');
  state.kcp = true;
  t.equal(faultsOf('over kcp')?.peer, null, 'carried by what has another kind of links');
  up(true);
  t.equal(until(false), 5, 'it has to last before it is trusted');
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

t.test('a switch of the path during the hold-down is no new outage', async (t) => {
  const { outages, links, until, up, pass } = world();
  up(false);
  until(true);
  up(true);
  pass(2);
  links.phase = 'suspect';
  pass(4);
  t.ok(outages.answers('peer'));
  t.equal(until(true), 0, 'a suspect path is not trusted');
  up(true);
  t.equal(until(false), 0);
});
