import t from 'tap';
import {
  type Choice,
  CPU_HOLD_MS,
  chooseTransport,
  DWELL_MS,
  type PathMeasure,
} from '../../../../src/engines/kcp/choose.ts';
import type { LineDirection } from '../../../../src/engines/line/contract.ts';
import { direction } from '../line/direction.ts';

type Figures = Partial<LineDirection>;
const UP: PathMeasure = { state: 'up', roundTripMs: 60, loss: null, lossSamples: 0 };

/** One peer's choices over time. Each look comes after the dwell, unless it names its wait. */
function peer() {
  let last: Choice | undefined;
  let now = 0;
  return (out: Figures, from?: Figures, wait = DWELL_MS): Choice => {
    now += wait;
    const line = { out: direction(out), ...(from && { in: direction(from) }) };
    last = chooseTransport({ path: UP, line }, last, now);
    return last;
  };
}

t.test('the first figures decide', async (t) => {
  const cases: readonly (readonly [Figures, Figures | undefined, string, string])[] = [
    [{}, undefined, 'kcp', 'a long path, 60 ms'],
    [{ baseRttMs: 0.3, limitFound: true, ownLoss: 0.05 }, undefined, 'tcp', 'a local path, 0.3 ms'],
    [{ baseRttMs: 5 }, undefined, 'tcp', 'a short path that has carried all traffic, 5.0 ms'],
    [{ baseRttMs: 5 }, { rateBits: 50e6, limitFound: true }, 'kcp', 'a link of 50 Mbit/s, 5.0 ms'],
    [{}, { rateBits: 900e6 }, 'tcp', 'a fast line, 900 Mbit/s'],
    [{ ownLoss: 0.03 }, { rateBits: 900e6 }, 'kcp', '3.0 % loss, 60 ms'],
  ];
  for (const [out, from, transport, reason] of cases) t.has(peer()(out, from), { transport, reason });
  const choose = (path: PathMeasure) => chooseTransport({ path, line: {} }, undefined, 0);
  t.equal(choose(UP).transport, 'kcp', "the association's round trip is enough");
  t.equal(choose({ ...UP, state: 'unreachable' }).transport, 'tcp');
  t.has(choose({ ...UP, roundTripMs: 0 }), { transport: 'tcp', reason: 'the path is being measured' });
  const look = peer();
  look({ baseRttMs: 5 });
  t.equal(
    look({ baseRttMs: 5, limitFound: true }, undefined, 2_000).transport,
    'kcp',
    'the first change is free',
  );
});

t.test('a fast line stays on TCP until the fast direction has a lower limit', async (t) => {
  const look = peer();
  const upload = { rateBits: 50e6, limitFound: true };
  t.equal(look(upload).transport, 'kcp');
  t.match(look(upload, { rateBits: 700e6 }, 2_000), { transport: 'kcp', reason: /last change/ });
  t.equal(look(upload, { rateBits: 700e6 }).transport, 'tcp');
  t.equal(look(upload, { rateBits: 500e6, limitFound: true }).transport, 'tcp');
  t.equal(look(upload, { rateBits: 10e6 }).transport, 'tcp', 'a lower bound says nothing');
  t.equal(look(upload, { rateBits: 300e6, limitFound: true }).transport, 'kcp');
  t.equal(look(upload, { rateBits: 500e6, limitFound: true }).transport, 'kcp');
});

t.test('a lack of CPU time counts when it lasts', async (t) => {
  const look = peer();
  const strained = { rateBits: 200e6, cpuBound: true };
  look({});
  t.equal(look(strained).transport, 'kcp', 'one look');
  look({});
  look({}, strained);
  t.has(look({}, strained), { transport: 'tcp', reason: 'KCP ran out of CPU time on this link' });
  t.equal(look({}, { rateBits: 200e6 }).transport, 'tcp', 'TCP leaves the CPU idle, which is no news');
  t.equal(look({}, { rateBits: 350e6 }, CPU_HOLD_MS).transport, 'tcp', 'TCP carries more');
  t.equal(look({}, { rateBits: 200e6 }).transport, 'kcp', 'TCP carries no more');
  look({}, strained);
  t.equal(look({}, strained).transport, 'tcp');
  t.equal(look({}, { rateBits: 20e6, limitFound: true }).transport, 'kcp', 'TCP is throttled');
});

t.test('a round trip near a bound changes nothing, and a local one ends KCP at once', async (t) => {
  const look = peer();
  t.same(
    [9, 11, 8, 6, 9, 15].map((baseRttMs) => look({ baseRttMs }).transport),
    ['tcp', 'kcp', 'kcp', 'tcp', 'tcp', 'kcp'],
  );
  t.equal(look({ baseRttMs: 0.2 }, undefined, 2_000).transport, 'tcp');
});
