/** What crosses between TypeScript and the native relay. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import {
  type FlowView,
  NO_FLOWS,
  NO_STATS,
  OPEN_BOUNDS,
  type TproxyStats,
} from '../../../../src/engines/tproxy/contract.ts';
import { createFlowViews } from '../../../../src/engines/tproxy/native-flows.ts';
import { createNativeStats } from '../../../../src/engines/tproxy/native-stats.ts';
import { statsByPeer } from '../../../../src/engines/tproxy/path-stats.ts';
import { systemCall } from '../../../../src/native/addon.ts';
import { loadRelayAddon } from '../../../../src/native/relay/addon.ts';
import { systemClock } from '../../../../src/vocabulary/clock.ts';
import { createBuilder } from '../../../fuzz/relay/build.ts';

t.test('each counter arrives under its name, in its unit', { timeout: 300_000 }, async (t) => {
  const builder = createBuilder();
  t.teardown(() => builder.remove());
  const [now, same, later, events] = JSON.parse(
    execFileSync(builder.overAddon('stats', ['stats.cc']), { encoding: 'utf8' }),
  );
  const opened = [0, 17, ...OPEN_BOUNDS.slice(1).map(() => 0)];
  const detail = {
    reused: 7,
    timedOut: 8,
    limiterWaits: 9,
    limiterWaitMs: 0.01,
    openMs: 0.011,
    unanswered: 12,
    suspended: 13,
    resumed: 14,
    notResumed: 15,
    broken: 16,
    opened,
  };
  const line = {
    rateBits: 30e6,
    limitFound: true,
    baseRttMs: 60,
    queueMs: 20.5,
    ownLoss: 0.01,
    congestionLoss: 0.002,
  };
  let elapsedMs = 0;
  const take = createNativeStats({ monotonic: () => elapsedMs });
  t.strictSame(statsByPeer(take(now), { entries: [], exits: [], peers: [] }), {
    ...NO_STATS,
    flows: 0,
    threads: [{ busyMs: 0, flows: 0 }],
    services: {
      svc: {
        entry: NO_FLOWS,
        exit: { connections: 1, active: 2, bytesIn: 3, bytesOut: 4, refused: 5, failed: 6, detail },
      },
    },
    carriers: {
      p: {
        idle: 1,
        leased: 2,
        dialed: 3,
        accepted: 4,
        reused: 5,
        failed: 6,
        turnedAway: 7,
        calledBack: false,
        phase: 'probing',
        path: { rttMs: 0.008, leastRttMs: 0.009, bytesSent: 10, bytesRetransmitted: 11 },
      },
    },
    kcp: {
      p: {
        state: 'trying',
        roundTripMs: 0.001,
        loss: 0.000_002,
        lossSamples: 3,
        flows: 4,
        bandwidthBits: 5,
        parity: 6,
        sentDatagrams: 7,
        sentBytes: 8,
        receivedDatagrams: 9,
        receivedBytes: 10,
        missing: 11,
        recovered: 12,
        repeated: 13,
        repeatedBytes: 14,
        remotePort: 15,
        isSuspect: false,
      },
    },
    lines: { p: { in: { ...line, full: true, shared: true, cpuBound: true, ageMs: 1_000, fresh: true } } },
  } satisfies TproxyStats & { flows: number });
  t.strictSame(
    [same.services, same.carriers, same.kcp, same.lines],
    [{}, {}, {}, {}],
    'no entry is repeated',
  );
  elapsedMs = 1_000;
  t.equal(take(same).lines.p.in.ageMs, 2_000, 'an age grows without a reading');
  const { services, carriers, kcp, lines } = take(later);
  t.strictSame(
    [services, carriers.p.dialed, kcp.p.parity, later.kcp],
    [{}, 4, 6, {}],
    'changes replace entries',
  );
  t.strictSame(
    lines.p.in,
    { ...line, full: false, shared: false, cpuBound: false, ageMs: 200_000, fresh: false },
    'an old report says nothing of the present',
  );
  t.strictSame(events, [{ kind: 'idle', peer: 'a"b\\c ', reason: null }, { kind: 'path' }]);
});

t.test('a malformed command throws, and names its field', async (t) => {
  const relay = loadRelayAddon();
  const slot = systemCall('relayStart', relay.relayStart(1));
  t.teardown(() => relay.relayStop(slot));
  const route = {
    width: 4,
    source: 255,
    destination: 8,
    keys: Buffer.of(10, 0, 0, 0),
    choices: Buffer.of(),
    list: Buffer.of(),
  };
  const rules = (change: object) => ({
    kind: 'setRules',
    settling: false,
    services: [{ serviceId: 'svc', rules: [{ ...route, ...change }] }],
  });
  t.equal(relay.relayCommand(slot, rules({})), 0);
  for (const [field, command] of [
    ['kind', { kind: 'other' }],
    ['port', { kind: 'listenDatagrams' }],
    ['port', { kind: 'listenDatagrams', port: 65_536 }],
    ['port', { kind: 'listenDatagrams', port: -1 }],
    ['id', { kind: 'noSession', id: Buffer.alloc(15) }],
    [
      'address',
      {
        kind: 'configure',
        entries: [],
        exits: [],
        peers: [{ peerId: 'p', address: Buffer.alloc(17), port: 1 }],
      },
    ],
    ['routes', rules({ destination: 33 })],
    ['routes', rules({ keys: Buffer.alloc(5) })],
    ['routes', rules({ choices: Buffer.of(6, 1) })],
    ['routes', rules({ keys: Buffer.alloc(8), choices: Buffer.of(6, 0, 0) })],
  ] as const)
    t.throws(() => relay.relayCommand(slot, command), new TypeError(`the relay got no valid ${field}`));
});

t.test('a view goes to who asked for it; one nobody waits for is dropped', async (t) => {
  const asked: [number, string][] = [];
  const views = createFlowViews(systemClock, (token, service) => asked.push([token, service]));
  const [first, second] = [views.ask(undefined), views.ask('svc_1')];
  t.same(asked, [
    [1, ''],
    [2, 'svc_1'],
  ]);
  const flows = [{ serviceId: 'svc_1' } as FlowView];
  views.ready(9, flows);
  views.ready(2, flows);
  views.ready(1, []);
  t.equal(await second, flows);
  t.same(await first, []);
});
