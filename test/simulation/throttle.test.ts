/** The choice of `auto` on lines that throttle one protocol, under a virtual clock. */
import t from 'tap';
import type { Phase } from '../../src/engines/contract.ts';
import { THROTTLE_HOLDS_MS } from '../../src/engines/kcp/compare.ts';
import { createSelection } from '../../src/engines/kcp/selection.ts';
import type { Line } from '../../src/engines/line/contract.ts';
import { seeds } from '../seeds.ts';
import { direction } from '../unit/engines/line/direction.ts';
import { seededRandom, VirtualTime } from './virtual-clock.ts';

const STEP_MS = 500;
const MINUTE = 60_000;

/** A transfer on a line drawn from the seed. The test changes `state` between its runs. */
function pair(seed: number) {
  const random = seededRandom(seed);
  const between = (low: number, high: number): number => low + (high - low) * random.fraction();
  const way: keyof Line = between(0, 2) < 1 ? 'in' : 'out';
  const rtt = between(15, 300);
  const bits = between(8e6, 300e6);
  const state = {
    bits,
    kcp: Infinity,
    tcp: Infinity,
    policer: between(0, 2) < 1,
    demand: Infinity,
    tcpPhase: 'up' as Phase,
    /** Calls use up a policer on UDP, so KCP delivers nothing. */
    calls: false,
  };
  const time = new VirtualTime();
  const carried = { in: 0, out: 0 };
  let line: Line = {};
  let transport: 'tcp' | 'kcp' = 'tcp';
  let changedAt = 0;
  let changes = 0;
  let rate = bits;
  const selection = createSelection({
    clock: time.clock(),
    isWanted: () => true,
    changedPeers: () => new Set(['exit']),
    evidence: () => ({
      path: { state: 'up', roundTripMs: rtt, loss: 0.05, lossSamples: 0 },
      line,
      traffic: { carried: { ...carried }, tcp: state.tcpPhase },
    }),
    changed(choices) {
      for (const choice of choices.values()) ({ transport } = choice);
      changedAt = time.now;
      changes += 1;
    },
  });
  selection.start();
  selection.review();

  function step(): void {
    if (state.calls && transport === 'kcp') {
      rate = between(32e3, 90e3);
      const starved = { rateBits: rate, limitFound: true, baseRttMs: rtt, full: true, congestionLoss: 0.75 };
      line = { [way]: direction({ ...starved, queueMs: 0 }) };
      time.advance(STEP_MS);
      return;
    }
    const limit = Math.min(state.bits, state[transport]) * between(0.85, 1.1);
    const moving = time.now - changedAt < 250 + 2 * rtt;
    const full = state.demand > limit;
    // The model falls at once, and doubles in a second at most.
    if (!moving && state.demand > 0) rate = Math.min(limit, rate * 1.41 || 1e6, Math.max(rate, state.demand));
    if (!moving) carried[way] += (Math.min(rate, state.demand) * 0.95 * STEP_MS) / 8_000;
    const drops = full && state.policer;
    const queueMs = full && !drops ? between(0, 30) : 0;
    line = {
      [way]: direction({
        rateBits: rate,
        limitFound: true,
        baseRttMs: rtt,
        full,
        queueMs,
        congestionLoss: drops ? 0.1 : 0,
      }),
    };
    time.advance(STEP_MS);
  }

  return {
    state,
    between,
    reason: () => selection.of('exit')?.reason,
    named: () => selection.throttle('exit'),
    /** Answers the changes of transport, the share of the time on TCP, and whether a throttle was ever named. */
    run(ms: number, each: () => void = () => undefined) {
      const before = changes;
      let onTcp = 0;
      let named = false;
      for (let passed = 0; passed < ms; passed += STEP_MS) {
        each();
        step();
        if (transport === 'tcp') onTcp += STEP_MS;
        named ||= selection.throttle('exit') !== undefined;
      }
      return { changes: changes - before, tcp: onTcp / ms, named };
    },
  };
}

function onEveryLine(name: string, holds: (one: ReturnType<typeof pair>) => Record<string, boolean>): void {
  t.test(name, async (t) => {
    const broken: string[] = [];
    for (const seed of seeds('1-12')) {
      for (const [promise, kept] of Object.entries(holds(pair(seed))))
        if (!kept) broken.push(`seed ${seed}: ${promise}`);
    }
    t.same(broken, []);
  });
}

onEveryLine(
  'a policer on UDP is left within seconds, and tried rarely',
  ({ state, between, run, named, reason }) => {
    Object.assign(state, { policer: true, kcp: Math.min(state.bits / between(3, 30), 15e6) });
    run(16_000);
    const said = `${named()}; ${reason()}`;
    const hour = run(60 * MINUTE);
    return {
      'it says why': /^(down|up)loads had .* over KCP and .* over TCP; UDP is throttled/.test(said),
      'TCP carries the transfer': hour.tcp > 0.995,
      'KCP gets few trials': hour.changes <= 6,
    };
  },
);

onEveryLine(
  'any throttle that begins later is found, and so is its end',
  ({ state, between, run, named }) => {
    run(between(0, 30) * MINUTE);
    state.kcp = state.bits / between(6, 30);
    run(5 * MINUTE);
    const found = named() !== undefined && run(MINUTE).tcp > 0.9;
    state.kcp = Infinity;
    run(61 * MINUTE);
    return { found, 'KCP is back': run(MINUTE).tcp < 0.3, 'the finding is gone': named() === undefined };
  },
);

onEveryLine('a transfer that calls starve on KCP takes TCP', ({ state, between, run, named }) => {
  Object.assign(state, { calls: true, demand: 0 });
  const idle = run(between(0, 2) < 1 ? 0 : between(1, 60) * MINUTE);
  state.demand = Infinity;
  const first = run(30_000);
  const hour = run(60 * MINUTE);
  return {
    'calls alone cause few changes, and no finding': idle.changes <= 25 && !idle.named,
    'it stands still for 12 s at most': first.tcp >= 0.6,
    'TCP carries it': hour.tcp > 0.99,
    'the throttle is named': named() !== undefined,
  };
});

onEveryLine('a throttle that changes from UDP to TCP is left', ({ state, run, named }) => {
  state.kcp = state.bits / 10;
  run(15 * MINUTE);
  Object.assign(state, { tcp: state.kcp, kcp: Infinity });
  run(5 * MINUTE);
  const later = run(30 * MINUTE);
  return { 'KCP carries the transfer': later.tcp < 0.01, 'no finding': named() === undefined };
});

onEveryLine('an ordinary line, or one that throttles TCP, stays on KCP', ({ state, between, run }) => {
  if (between(0, 2) < 1) state.tcp = state.bits / 20;
  const start = run(state.policer ? 2_000 : 55_000);
  const hour = run(60 * MINUTE);
  return {
    'a line with a queue has no early trial': start.changes === 0,
    'trials are short and rare': hour.tcp < 0.02 && hour.changes <= 10,
    'no finding': !hour.named,
  };
});

onEveryLine('a line whose rate jumps does not flap', ({ state, between, run }) => {
  const { bits } = state;
  state.policer = false;
  const hours = run(120 * MINUTE, () => {
    if (between(0, 10) < 1) state.bits = bits * between(0.1, 1);
  });
  return { 'KCP carries the transfer': hours.tcp < 0.03, 'few changes': hours.changes <= 30 };
});

onEveryLine('nothing is compared without need or means', ({ state, run }) => {
  Object.assign(state, { policer: true, kcp: 2e6 });
  const changes = [{ demand: 0 }, { demand: 1e6 }, { demand: Infinity, tcpPhase: 'down' }].map((change) => {
    Object.assign(state, change);
    return run(3 * MINUTE).changes;
  });
  return { 'no trial': changes.every((count) => count === 0) };
});

t.test('throttled KCP carries the transfer while TCP does not answer', async (t) => {
  const { state, run } = pair(1);
  Object.assign(state, { policer: true, kcp: 1e6 });
  run(20_000);
  state.tcpPhase = 'suspect';
  t.has(run(10_000), { changes: 0, tcp: 1 }, 'a gap changes nothing');
  Object.assign(state, { tcp: 0, tcpPhase: 'down' });
  run(4_000);
  t.has(run(MINUTE), { changes: 0, tcp: 0 });
  Object.assign(state, { tcp: Infinity, tcpPhase: 'up' });
  t.ok(run(20_000).tcp > 0.8);
});

t.test('a finding outlasts a rest, but not for ever', async (t) => {
  const { state, run, named } = pair(1);
  Object.assign(state, { policer: true, kcp: 1e6 });
  run(20_000);
  state.demand = 0;
  t.same(run(THROTTLE_HOLDS_MS - MINUTE), { changes: 0, tcp: 1, named: true });
  t.equal(run(2 * MINUTE).changes, 1);
  t.equal(named(), undefined);
});
