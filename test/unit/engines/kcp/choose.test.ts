import t from 'tap';
import { carriageOf } from '../../../../src/engines/kcp/carriage.ts';
import {
  type Choice,
  chooseTransport as chooseBy,
  DWELL_MS,
  LEAST_SAMPLES,
  type PathMeasure,
} from '../../../../src/engines/kcp/choose.ts';
import { createSelection } from '../../../../src/engines/kcp/selection.ts';
import { LOCAL_RTT_MS } from '../../../../src/engines/line/contract.ts';
import fc from '../../../properties.ts';
import { followStates } from '../../../simulation/changed-peers.ts';
import { createVirtualClock } from '../tproxy/virtual-clock.ts';

const path = fc.record({
  state: fc.constantFrom<PathMeasure['state']>('trying', 'up', 'up', 'up', 'unreachable'),
  roundTripMs: fc.double({ min: 0, max: 400, noNaN: true }),
  loss: fc.double({ min: 0, max: 0.4, noNaN: true }),
  lossSamples: fc.nat(4 * LEAST_SAMPLES),
});
const steps = fc.array(fc.tuple(path, fc.nat(2 * DWELL_MS)), { minLength: 1, maxLength: 60 });
const up = (loss: number, roundTripMs = 100): PathMeasure => ({
  state: 'up',
  loss,
  roundTripMs,
  lossSamples: 10_000,
});

/** Without a model of the line. choose-by-model.test.ts has the rules for one. */
const chooseTransport = (path: PathMeasure, last: Choice | undefined, now: number): Choice =>
  chooseBy({ path, line: {} }, last, now);

/** Every choice of a life, with what it was made from. */
function live(life: readonly (readonly [PathMeasure, number])[]) {
  let last: Choice | undefined;
  let now = 0;
  return life.map(([measure, wait]) => {
    now += wait;
    const before = last;
    last = chooseTransport(measure, before, now);
    return { measure, before, choice: last, now };
  });
}

t.test('whatever happens', async () => {
  await fc.assert(
    fc.property(steps, (life) => {
      for (const { measure, before, choice, now } of live(life)) {
        const changed = before !== undefined && before.transport !== choice.transport;
        // Nothing goes over KCP that cannot.
        if (measure.state !== 'up' && choice.transport !== 'tcp') return false;
        // A choice has had its time before it changes. Only a local path ends KCP at once.
        if (changed && measure.state === 'up' && measure.roundTripMs >= LOCAL_RTT_MS)
          if (before.since !== undefined && now - before.since < DWELL_MS) return false;
        if (changed !== (before !== undefined && choice.since === now && before.since !== now) && changed)
          return false;
        // The first figures confirm what stood without any, or change it.
        const first = before?.since === undefined && choice.since === now && measure.state === 'up';
        if (!changed && before !== undefined && choice.since !== before.since && !first) return false;
        if (choice.reason === '') return false;
      }
      return true;
    }),
  );
});

t.test('more loss never turns to TCP what less loss left to KCP', async () => {
  await fc.assert(
    fc.property(path, fc.double({ min: 0, max: 0.5, noNaN: true }), (measure, more) => {
      const last: Choice = { transport: 'tcp', reason: 'x', since: 0 };
      const now = 10 * DWELL_MS;
      const before = chooseTransport(measure, last, now).transport;
      const after = chooseTransport({ ...measure, loss: measure.loss + more }, last, now).transport;
      return before === 'tcp' || after === 'kcp';
    }),
  );
});

t.test('what is carried now, and why', async (t) => {
  const choice: Choice = { transport: 'kcp', reason: '5.0 % loss, 100 ms', since: 0 };
  t.same(carriageOf('auto', up(0.05), choice), {
    transport: 'kcp',
    reason: '5.0 % loss, 100 ms',
    roundTripMs: 100,
    loss: 0.05,
  });
  t.match(carriageOf('auto', undefined, undefined), {
    transport: 'tcp',
    reason: /not responded/,
    loss: null,
  });
  t.match(carriageOf('kcp', { ...up(0), state: 'unreachable' }, undefined), {
    transport: 'tcp',
    reason: /does not/,
  });
  t.match(carriageOf('kcp', up(0), undefined), { transport: 'kcp', reason: 'transport_type is kcp' });
  t.match(carriageOf('tcp', undefined, undefined), { transport: 'tcp', reason: 'transport_type is tcp' });
});

t.test('a selection looks from time to time, and says only changes', async (t) => {
  const clock = createVirtualClock();
  const said: string[] = [];
  let measured = up(0, 5);
  let peers = ['a', 'a'];
  const selection = createSelection({
    clock,
    isWanted: (peerId) => peers.includes(peerId),
    changedPeers: followStates(
      () => peers,
      () => measured,
    )(),
    evidence: () => ({ path: measured, line: {} }),
    changed: (choices) => said.push(...[...choices].map(([peer, { transport }]) => `${peer} ${transport}`)),
  });
  selection.start();
  clock.advance(10_000);
  t.equal(selection.of('a')?.transport, 'tcp');
  t.strictSame(said, []);
  measured = up(0.08);
  clock.advance(DWELL_MS + 4_000);
  t.strictSame(said, ['a kcp']);
  peers = [];
  selection.review();
  t.equal(selection.of('a'), undefined);
  selection.stop();
});

t.test('many peers that change in one review cause one new configuration', async (t) => {
  const sizes: number[] = [];
  createSelection({
    clock: createVirtualClock(),
    isWanted: () => true,
    changedPeers: () => new Set(Array.from({ length: 500 }, (_, at) => `peer${at}`)),
    evidence: () => ({ path: up(0), line: {} }),
    changed: ({ size }) => sizes.push(size),
  }).review();
  t.strictSame(sizes, [500]);
});
