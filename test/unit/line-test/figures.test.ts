import t from 'tap';
import { type LineTest, lineTestSummary } from '../../../cli/text/line-test.ts';
import { figuresText, gainOf, type Measured, type Transfer, verdictOf } from '../../../events/line-test.ts';
import { LINE_FIGURES } from '../../../fixtures/histories/samples.ts';
import { limitOf, lossOf, mbpsOf, median, type Span } from '../../../src/line-test/figures.ts';
import type { Counters } from '../../../src/line-test/messages.ts';
import fc from '../../properties.ts';

/** One sample every 100 ms of a transfer whose rate at each time is given. */
function samplesOf(seconds: number, mbpsAt: (ms: number) => number) {
  let bytes = 0;
  return Array.from({ length: seconds * 10 + 1 }, (_, at) => {
    if (at > 0) bytes += mbpsAt(at * 100) * 12_500;
    return { ms: at * 100, bytes };
  });
}

const ZERO: Counters = { ms: 0, busyMs: [0, 0], sent: 0, resent: 0, received: 0 };
const span = (after: Partial<Counters>): Span => [ZERO, { ...ZERO, ms: 1_000, ...after }];

t.test('a rate leaves out the first third, whatever happened in it', async (t) => {
  const rate = fc.integer({ min: 1, max: 999 });
  await t.resolves(
    fc.assert(
      fc.property(rate, fc.nat(5_000), fc.integer({ min: 1, max: 30 }), (steady, start, seconds) => {
        const warmMs = (seconds * 1_000) / 3;
        return mbpsOf(samplesOf(seconds, (ms) => (ms <= warmMs ? start : steady))) === steady;
      }),
    ),
  );
  t.equal(mbpsOf(samplesOf(9, (ms) => (ms <= 6_000 ? 10 : 0))), 5, 'a pause counts');
  t.equal(mbpsOf(samplesOf(9, (ms) => (ms <= 1_000 ? 10 : 0))), 0, 'a stalled line has no rate');
  t.same([mbpsOf([]), mbpsOf([{ ms: 0, bytes: 9 }])], [0, 0]);
  t.equal(
    mbpsOf([
      { ms: 1, bytes: 0 },
      { ms: 2, bytes: 125_000 },
    ]),
    1_000,
    'a very short transfer',
  );
});

t.test('a median ignores the pings that were sent again', async (t) => {
  t.equal(median([101, 402, 100, 102, 100]), 101);
  t.equal(median([]), null);
});

t.test('loss is what one kernel sent and the other did not receive', async (t) => {
  t.same(
    lossOf(span({ sent: 1_000, resent: 12, received: 475 }), span({ sent: 500, resent: 20, received: 990 })),
    {
      download_percent: 5,
      upload_percent: 1,
      packets: 1_500,
    },
  );
  t.match(
    lossOf(span({ sent: 1_000, resent: 3, received: 400 }), span({ sent: 1_000, received: 1_000 })),
    { download_percent: 0, upload_percent: 0 },
    'neither merged segments nor needless retransmissions are loss',
  );
});

t.test('the limit of a transfer', async (t) => {
  const idle = span({ busyMs: [100, 100] });
  const usual = { mbps: 48, limitMbps: 0, hosts: [idle, idle], reachedBound: false };
  t.equal(limitOf(usual), 'line');
  t.equal(limitOf({ ...usual, limitMbps: 100 }), 'line');
  t.equal(limitOf({ ...usual, limitMbps: 50 }), 'bandwidth_limit');
  t.equal(limitOf({ ...usual, reachedBound: true }), 'bytes');
  t.equal(limitOf({ ...usual, hosts: [idle, span({ busyMs: [100, 950] })], reachedBound: true }), 'cpu');
  t.equal(limitOf({ ...usual, hosts: [] }), 'line', 'without counters');
});

const at = (mbps: number, limited_by: Measured['limited_by'] = 'line'): Transfer => ({
  mbps,
  limited_by,
  delay_ms: 1,
  bytes: 1,
  seconds: 1,
  transport: 'tcp',
});

function judged([ordinary, arctic]: [Transfer, Transfer], up: [Transfer, Transfer] = [ordinary, arctic]) {
  const figures = {
    ...LINE_FIGURES,
    download: { ordinary, arctic },
    upload: { ordinary: up[0], arctic: up[1] },
  };
  const gain = { download: gainOf(figures.download), upload: gainOf(figures.upload) };
  const verdict = verdictOf(figures);
  return `${verdict}: ${lineTestSummary({ ...figures, gain, verdict } as LineTest)}`;
}

t.test('the verdict', async (t) => {
  t.equal(
    judged([at(1.8), at(39.4)], [at(9.5), at(9.4)]),
    'faster: Through Arctic, downloads are 22 times as fast (39 Mbit/s against 1.8), and uploads are about as fast (9.4 Mbit/s against 9.5).',
  );
  t.match(judged([at(47), at(52)]), /^no_gain: Arctic is not faster here: downloads are about as fast/);
  t.match(
    judged([at(900, 'bytes'), at(10, 'bandwidth_limit')]),
    /^no_gain: .* uploads are slower \(10 Mbit\/s against 900\)\. The service's bandwidth limit was the bottleneck\.$/,
  );
  t.match(judged([at(4_000, 'cpu'), at(3_900, 'bytes')]), /the CPU of the entry or exit, not by the path/);
  t.match(
    judged([at(2), at(400, 'bytes')]),
    /^faster: .*A transfer ended early because it reached the test's data limit/,
  );
  t.equal(
    judged([at(2), { error: 'the port \u001b[2Jis closed' }]),
    'unknown: The speedup could not be measured. Both transfers with Arctic failed: the port ?[2Jis closed.',
  );
  t.match(
    judged([at(2), at(2)], [{ error: 'stalled' }, at(30)]),
    /^unknown: Through Arctic, downloads are about as fast .*\. The upload with ordinary TCP failed: stalled\.$/,
  );
});

t.test('the history has the figures on one line', async (t) => {
  t.equal(
    figuresText(LINE_FIGURES),
    'round trip 101 ms, loss 1.1 % down and 0.9 % up; download ordinary 1.8 Mbit/s, Arctic 39 Mbit/s; ' +
      'upload ordinary failed, Arctic 41 Mbit/s (limited by the byte bound)',
  );
  t.match(figuresText({ ...LINE_FIGURES, round_trip_ms: null, loss: null }), /^download/);
});
