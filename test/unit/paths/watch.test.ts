/** The watch of the paths on a played line. The witness is the schedule of its outages. */

import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { describeEvent } from '../../../events/text/describe.ts';
import type { PeerView, Views } from '../../../projections/views.ts';
import { isFailing, type Phase } from '../../../src/engines/contract.ts';
import { createUplinkShares } from '../../../src/measurements/counts/uplinks.ts';
import type { Report, Visit } from '../../../src/paths/contract.ts';
import { createPathWatch } from '../../../src/paths/watch.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { pathNumber, uplinksOf } from '../../../src/vocabulary/net/uplinks.ts';
import { type UplinkFault, uplinkFault } from '../../../src/vocabulary/reasons/uplink.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

/** A transport is heard at each look while it carries, and otherwise only when it comes up. */
const IDLE = { receivedBytes: 0 };

const report = (own: number, phase: Phase, carries = phase === 'up', more: Partial<Report> = {}): Report => ({
  peerId: 'hub',
  number: pathNumber(own, 0),
  transport: 'tcp',
  phase,
  carries,
  rttMs: 20,
  sentBytes: 0,
  receivedBytes: Number(carries),
  ...more,
});

function scene(own: object = {}, theirs: object = {}) {
  const clock = new VirtualClock();
  const self = { id: 'site', membership: 'member', uplinks: ['wan1'], standby_uplinks: ['lte0'], ...own };
  const peers = [self, { id: 'hub', membership: 'member', ...theirs }] as unknown as PeerView[];
  const world = {
    reports: [report(1, 'up'), report(2, 'up', false)],
    fault: null as UplinkFault | null,
    looks: 0,
    hasStopped: false,
    isUnresolved: false,
    visit: undefined as Visit | undefined,
    visits: 0,
  };
  const judges = new Map<string, { phase?: Phase; heardAt?: number; failedAt?: number | undefined }>();
  const tries = new Map<string, { sent: number; at: number }>();
  function withEvidence(one: Report): Report {
    const [key, now] = [`${one.number} ${one.transport}`, clock.monotonic()];
    const judge = judges.get(key) ?? {};
    if (one.phase === 'up' && (one.receivedBytes > 0 || judge.phase !== 'up')) judge.heardAt = now;
    judge.failedAt = isFailing(one.phase) ? (judge.failedAt ?? now) : undefined;
    judges.set(key, { ...judge, phase: one.phase });
    // A transport tries whenever its count grows.
    const before = tries.get(key);
    const triedAt = before?.sent === one.sentBytes && judge.phase === one.phase ? before.at : now;
    tries.set(key, { sent: one.sentBytes, at: triedAt });
    return {
      ...one,
      ...(one.number >> 4 === 2 && self.standby_uplinks.length > 0 && { triedAgo: now - triedAt }),
      heardAgo: judge.heardAt === undefined ? null : now - judge.heardAt,
      ...(judge.failedAt !== undefined && { failingFor: now - judge.failedAt + 1 }),
    };
  }
  const told: string[] = [];
  const watch = createPathWatch({
    clock,
    views: {
      peers: { list: () => peers, get: (id: string) => peers.find((one) => one.id === id) },
    } as unknown as Views,
    localPeer: 'site' as PeerId,
    own: () => uplinksOf(self).map((one) => ({ ...one, fault: one.name === 'wan1' ? world.fault : null })),
    reports() {
      world.looks += 1;
      return world.reports.map(withEvidence);
    },
    isBeside: () => false,
    standbys: { judge: (_, sight) => [...sight.reports], keep() {} },
    isSilent: () => false,
    dialable: () => [],
    hasStopped: () => world.hasStopped,
    isUnresolved: () => world.isUnresolved,
    async visit() {
      world.visits += 1;
      return world.visit;
    },
    review() {},
    record: (events) =>
      told.push(...events.map((one) => describeEvent({ ...one, version: 1 } as AnyEvent, String))),
  });
  watch.follow();
  /** The sentences of the switches while these reports last. */
  const during = async (ms: number, ...reports: Report[]) => {
    world.reports = reports;
    await clock.advance(ms);
    return told.splice(0);
  };
  const states = () => watch.uplinksOf('site').map(({ state }) => state);
  return { clock, self, peers, world, watch, during, states };
}

const WELL = [report(1, 'up'), report(2, 'up', false)];

t.test('a review just before the watch sees a returned path, and costs no second look', async (t) => {
  const { during, watch, world } = scene();
  await during(5_000, report(1, 'down'), report(2, 'up'));
  await during(999, ...WELL);
  t.equal(watch.freshTo('hub')[0]?.state, 'carrying');
  await during(1, ...WELL);
  t.equal(world.looks, 6);
});

t.test('each outage is told once, and no short gap', async (t) => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const random = seededRandom(seed);
    const { during } = scene();
    const told = await during(5_000, ...WELL);
    const expected = [];
    for (let round = 0; round < 20; round += 1) {
      const isLong = random.fraction() < 0.3;
      const ms = isLong ? 3_100 + random.fraction() * 9_000 : random.fraction() * 4_000;
      told.push(...(await during(ms, report(1, isLong ? 'down' : 'suspect'), report(2, 'up'))));
      told.push(...(await during(3_100 + random.fraction() * 3_000, ...WELL)));
      if (isLong)
        expected.push(
          'path to peer hub over wan1 failed: the peer does not respond; traffic uses lte0',
          'standby to peer hub in use: no active path works; traffic uses lte0',
          'path to peer hub over wan1 restored: the peer responds again; traffic uses wan1',
          'standby to peer hub left: an active path works again; traffic uses wan1',
        );
    }
    t.strictSame(told, expected, `seed ${seed}`);
  }
});

t.test('an uplink is blamed only while another path reaches the peer', async (t) => {
  const { during, states, world } = scene();
  await during(5_000, report(1, 'up'), report(1, 'down', false, { transport: 'kcp' }), report(2, 'down'));
  t.strictSame(states(), ['carrying', 'down'], 'a dead standby, and a closed UDP port');
  t.strictSame(await during(5_000, report(1, 'down'), report(2, 'down')), [
    'path to peer hub over wan1 failed: the peer does not respond; no path is left',
  ]);
  t.strictSame(states(), ['unknown', 'down'], 'the peer may be gone, which does not repair the standby');
  await during(70_000, report(0, 'up'), report(1, 'down'), report(2, 'down'));
  t.strictSame(states(), ['unknown', 'down'], 'it does not know the uplinks yet');
  await during(5_000, ...WELL);
  world.fault = uplinkFault('no_carrier', 'wan1');
  t.match(await during(5_000, ...WELL), [/over wan1 failed: wan1 has no carrier/]);
});

t.test('a dead peer is no dead line, although its standby was last seen alive', async (t) => {
  const { during, states } = scene();
  await during(5_000, ...WELL);
  t.strictSame(await during(60_000, report(1, 'down'), report(2, 'up', true, IDLE)), [
    'path to peer hub over wan1 failed: the peer does not respond; no path is left',
  ]);
  t.strictSame(states(), ['unknown', 'ready']);
  t.match(await during(5_000, report(1, 'down'), report(2, 'up')), [/^standby to peer hub in use/]);
  t.strictSame(states(), ['down', 'carrying'], 'the standby answers, so the line is dead');
});

t.test('a peer that has announced its stop blames no line, however long it takes', async (t) => {
  const { world, during, states } = scene({ uplinks: ['wan1', 'wan2'], standby_uplinks: [] });
  await during(5_000, report(1, 'up'), report(2, 'up'));
  world.hasStopped = true;
  await during(8_000, report(1, 'down'), report(2, 'up'));
  t.strictSame(states(), ['unknown', 'carrying']);
});

t.test('after the return of a peer only a new failure blames a line', async (t) => {
  const { during, states } = scene();
  await during(5_000, ...WELL);
  await during(60_000, report(1, 'down'), report(2, 'down'));
  await during(100_000, report(1, 'up'), report(2, 'probing'));
  t.strictSame(states(), ['carrying', 'unknown']);
  await during(5_000, report(1, 'up'), report(2, 'down'));
  t.strictSame(states(), ['carrying', 'down']);
});

t.test('with two lines here and a standby there, only the dead line is blamed', async (t) => {
  const path = (own: number, theirs: number, phase: Phase, carries: boolean, more = {}) =>
    report(own, phase, carries, { number: pathNumber(own, theirs), ...more });
  const [wan1, wan2] = [path(1, 1, 'up', true), path(2, 1, 'up', true)];
  const [dead1, dead2] = [path(1, 1, 'down', false), path(2, 1, 'down', false)];
  const [spare1, spare2] = [path(1, 2, 'up', false), path(2, 2, 'up', false)];
  for (const [name, reports, expected] of [
    ['wan2 here', [wan1, dead2, spare1, spare2], 'carrying down carrying ready'],
    ['dsl there', [dead1, dead2, path(1, 2, 'up', true), spare2], 'carrying ready down carrying'],
    ['the peer', [dead1, dead2, path(1, 2, 'up', true, IDLE), spare2], 'ready ready unknown ready'],
    [
      'the peer, at rest',
      [dead1, path(2, 1, 'up', true, IDLE), spare1, spare2],
      'ready carrying carrying ready',
    ],
  ] as const) {
    const { during, watch } = scene(
      { uplinks: ['wan1', 'wan2'], standby_uplinks: [] },
      { uplinks: ['dsl'], standby_uplinks: ['lte'] },
    );
    await during(5_000, wan1, wan2, spare1, spare2);
    await during(5_000, ...reports);
    const states = ['site', 'hub'].flatMap((id) => watch.uplinksOf(id).map(({ state }) => state));
    t.equal(states.join(' '), expected, name);
  }
});

t.test("a standby's old failure blames no line after the far line has returned", async (t) => {
  const { during, watch } = scene({}, { uplinks: ['dsl', 'fibre'] });
  const path = (own: number, theirs: number, phase: Phase, sentBytes = 0) =>
    report(own, phase, own === 1 && phase === 'up', { number: pathNumber(own, theirs), sentBytes });
  const down = () =>
    ['site', 'hub']
      .flatMap((id) => watch.uplinksOf(id))
      .flatMap(({ name, state }) => (state === 'down' ? name : []));
  await during(5_000, path(1, 1, 'up'), path(1, 2, 'up'), path(2, 1, 'up'));
  await during(5_000, path(1, 1, 'down'), path(1, 2, 'up'), path(2, 1, 'up'));
  await during(5_000, path(1, 1, 'down'), path(1, 2, 'up'), path(2, 1, 'down'), path(2, 2, 'up'));
  t.strictSame(down(), ['dsl']);
  await during(5_000, path(1, 1, 'up'), path(1, 2, 'up'), path(2, 1, 'down'));
  t.strictSame(down(), [], 'the standby has not been tried again');
  await during(5_000, path(1, 1, 'down'), path(1, 2, 'down'), path(2, 1, 'down'));
  t.strictSame(down(), [], 'the peer is gone');
  for (const sentBytes of [0, 80])
    await during(5_000, path(1, 1, 'up'), path(1, 2, 'up'), path(2, 1, 'down', sentBytes));
  t.strictSame(down(), ['lte0'], 'a new try has failed');
});

t.test("a standby's old lack of a protocol blames no line after the far line has it again", async (t) => {
  for (const [lost, code] of [
    ['tunnel', 'no_udp'],
    ['tcp', 'no_tcp'],
  ]) {
    const { during, watch } = scene({}, { uplinks: ['dsl', 'fibre'] });
    const path = (own: number, theirs: number, phase: Phase, sentBytes = 0) =>
      (['tcp', 'tunnel'] as const).map((transport) =>
        report(own, transport === lost ? phase : 'up', own === 1, {
          number: pathNumber(own, theirs),
          transport,
          sentBytes,
          receivedBytes: 1,
        }),
      );
    const faults = async (dsl: Phase, standby: Phase, sentBytes = 0) => {
      await during(5_000, ...path(1, 1, dsl), ...path(1, 2, 'up'), ...path(2, 1, standby, sentBytes));
      return watch
        .uplinksOf('site')
        .flatMap(({ name, reason_code }) => (reason_code ? `${name} ${reason_code}` : []));
    };
    await faults('up', 'up');
    t.strictSame(await faults('down', 'down'), []);
    t.strictSame(await faults('up', 'down'), [], 'the standby has not been tried again');
    t.strictSame(await faults('up', 'down', 80), [`lte0 ${code}`], 'a new try has failed');
  }
});

t.test('a try of a standby proves nothing while the far line loses packets', async (t) => {
  const { during, watch } = scene({}, { uplinks: ['dsl'] });
  const isBlamed = async (active: Phase, standby: Phase, sentBytes = 0) => {
    await during(
      3_000,
      report(1, active, true, { number: pathNumber(1, 1) }),
      report(2, standby, false, { number: pathNumber(2, 1), sentBytes }),
    );
    return watch.uplinksOf('site')[1]?.state === 'down';
  };
  await isBlamed('up', 'up');
  await isBlamed('suspect', 'down');
  t.notOk(await isBlamed('up', 'down'), 'the active path was in doubt too');
  t.ok(await isBlamed('up', 'down', 80), 'a new try has failed');
  await isBlamed('suspect', 'down', 80);
  t.ok(await isBlamed('up', 'down', 80), 'a later gap does not end the alarm');
});

t.test('a line that only receives is no witness against the standby of a peer', async (t) => {
  const { during, watch } = scene({ standby_uplinks: [] }, { uplinks: ['dsl'], standby_uplinks: ['lte'] });
  const path = (theirs: number, tcp: Phase, tunnel: Phase) =>
    [report(1, tcp), report(1, tunnel, false, { transport: 'tunnel' })].map((one) => ({
      ...one,
      number: pathNumber(1, theirs),
    }));
  await during(5_000, ...path(1, 'up', 'up'), ...path(2, 'up', 'up'));
  await during(9_000, ...path(1, 'up', 'down'), ...path(2, 'down', 'down'));
  t.not(watch.uplinksOf('hub')[1]?.state, 'down');
});

t.test('between two transports the newer evidence wins', async (t) => {
  const kcp = (phase: Phase) => report(1, phase, true, { transport: 'kcp' });
  const tcp = report(1, 'up', true, IDLE);
  const other = report(2, 'up', false, { transport: 'kcp' });
  const dead = scene();
  await dead.during(5_000, kcp('up'), tcp, other);
  t.match(await dead.during(3_000, kcp('down'), tcp, other), [/over wan1 failed/]);

  const blocked = scene();
  await blocked.during(5_000, kcp('up'), tcp);
  const told = await blocked.during(1_000, kcp('suspect'), tcp);
  told.push(...(await blocked.during(9_000, kcp('down'), report(1, 'up'), other)));
  told.push(...(await blocked.during(2_000, kcp('down'), report(1, 'suspect'), other)));
  t.strictSame(told, [], 'only UDP is blocked');
});

t.test('a line without UDP carries, and says why its standby does too', async (t) => {
  const { during, watch } = scene();
  const tunnel = (own: number, phase: Phase, carries: boolean) =>
    report(own, phase, carries, { transport: 'tunnel' });
  await during(5_000, ...WELL, tunnel(1, 'up', true), tunnel(2, 'up', false));
  t.strictSame(await during(5_000, ...WELL, tunnel(1, 'down', false), tunnel(2, 'up', true)), [
    'standby to peer hub in use: no active path passes UDP; traffic uses wan1, lte0',
  ]);
  t.match(watch.uplinksOf('site'), [
    { state: 'carrying', reason_code: 'no_udp' },
    { state: 'carrying', reason: null },
  ]);
  await during(5_000, ...WELL, tunnel(1, 'up', true), tunnel(2, 'up', false));
  await during(9_000, ...WELL, tunnel(1, 'down', false), tunnel(2, 'down', false));
  t.match(watch.uplinksOf('site'), [{ reason: null }, { reason: null }], 'the peer has closed its port');
});

t.test('a standby that answers first after an outage of UDP is not in use beside working TCP', async (t) => {
  const { during } = scene();
  const kcp = (own: number, phase: Phase) => report(own, phase, phase === 'up', { transport: 'kcp' });
  await during(5_000, ...WELL, kcp(1, 'up'));
  await during(12_000, ...WELL, kcp(1, 'down'), kcp(2, 'down'));
  t.strictSame(await during(20_000, ...WELL, kcp(1, 'down'), kcp(2, 'up')), []);
});

t.test('a standby lacks a protocol only after a try since its return', async (t) => {
  const { during, watch } = scene();
  const over = (transport: Report['transport'], own: number, phase: Phase, sentBytes = 0) =>
    report(own, phase, own === 1, { transport, sentBytes });
  const active = [report(1, 'up'), over('kcp', 1, 'up'), over('tunnel', 1, 'up')];
  const lack = async (tcp: Phase, tunnel: Phase, sentBytes: number, receivedBytes = 0) => {
    await during(9_000, ...active, over('tcp', 2, tcp), over('kcp', 2, 'down'), {
      ...over('tunnel', 2, tunnel, sentBytes),
      receivedBytes,
    });
    return watch.uplinksOf('site')[1]?.reason_code;
  };
  t.strictSame(
    [
      await lack('down', 'down', 0),
      await lack('up', 'down', 0),
      await lack('up', 'down', 80, 40),
      await lack('up', 'up', 160, 80),
    ],
    ['silent', undefined, 'no_udp', undefined],
  );
});

t.test('a dead path names the cause that was seen, and only a near cause blames a lone line', async (t) => {
  // The evidence, the cause beside a path that works, the cause without one, and the line's state then.
  for (const [seen, beside, alone, state] of [
    [{}, 'silent', 'silent', 'unknown'],
    [{ cause: 'no_route' }, 'no_route', 'no_route', 'down'],
    [{ cause: 'filtered' }, 'own_filter', 'own_filter', 'down'],
    [{ cause: 'stalled' }, 'stalled', 'stalled', 'down'],
    [{ cause: 'size', visit: 'answered' }, 'size', 'size', 'unknown'],
    [{ cause: 'foreign' }, 'foreign', 'foreign', 'unknown'],
    [{ cause: 'refused', visit: 'refused' }, 'filter', 'agent', 'unknown'],
    [{ visit: 'portal' }, 'portal', 'portal', 'down'],
    [{ visit: 'answered' }, 'filter', 'filter', 'unknown'],
    [{ visit: 'dropped_here' }, 'reverse_filter', 'reverse_filter', 'down'],
    [{ cause: 'filtered', visit: 'dropped_here' }, 'reverse_filter', 'reverse_filter', 'down'],
    [{ isUnresolved: true }, 'silent', 'name', 'unknown'],
  ] as const)
    for (const other of ['up', 'down'] as const) {
      const { during, watch, world } = scene({ uplinks: ['wan1', 'wan2'], standby_uplinks: [] });
      await during(5_000, report(1, 'up'), report(2, 'up'));
      Object.assign(world, seen);
      await during(
        70_000,
        report(1, 'down', false, 'cause' in seen ? { cause: seen.cause } : {}),
        report(2, other),
      );
      const [wan1] = watch.uplinksOf('site');
      const name = `${JSON.stringify(seen)}, the other path is ${other}`;
      if (other === 'up') t.same([wan1?.state, wan1?.reason_code, world.visits], ['down', beside, 2], name);
      else t.same([watch.to('hub')[0]?.reason_code, wan1?.state], [alone, state], name);
    }
});

t.test('a path that only the peer can open waits for its tunnel', async (t) => {
  const { during, states } = scene();
  const standby = (tunnel: Phase) => [report(2, 'down'), report(2, tunnel, false, { transport: 'tunnel' })];
  await during(60_000, report(1, 'up'), ...standby('probing'));
  t.strictSame(states(), ['carrying', 'unknown']);
  await during(5_000, report(1, 'up'), ...standby('down'));
  t.strictSame(states(), ['carrying', 'down']);
});

t.test('a path that is still untried is neither down nor in use', async (t) => {
  const { during, states } = scene({ uplinks: ['wan1', 'wan2'], standby_uplinks: [] });
  t.strictSame(await during(160_000, report(1, 'up'), report(2, 'probing')), []);
  t.strictSame(states(), ['carrying', 'unknown']);
  await during(5_000, report(1, 'probing'), report(2, 'up'));
  t.strictSame(states(), ['unknown', 'carrying']);
});

t.test('a cluster without uplinks is not watched', async (t) => {
  const { during, peers, watch, world } = scene();
  await during(5_000, ...WELL);
  peers.shift();
  watch.follow();
  world.looks = 0;
  await during(5_000, ...WELL);
  t.strictSame([world.looks, watch.all()], [0, []]);
});

t.test('gateways on one interface share its bytes by the growth of their paths', async (t) => {
  const share = createUplinkShares();
  const uplinks = uplinksOf({ uplinks: ['eth0@192.0.2.1', 'eth0@192.0.2.2'], standby_uplinks: ['lte0'] });
  const sent = (...totals: number[]) =>
    share(
      new Map(['eth0', 'lte0'].map((device) => [device, { sent: 1_000, received: 0 }])),
      uplinks,
      totals.map((sentBytes, at) => report(at + 1, 'up', true, { sentBytes })),
    ).map(({ sent }) => sent);
  t.strictSame(sent(9e6, 1e6, 0), [900, 100, 1_000]);
  t.strictSame(sent(10e6, 4e6, 0), [250, 750, 1_000]);
});
