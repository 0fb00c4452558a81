/**
 * The model of a line, under real KCP associations or TCP links and a virtual clock. The simulated wire is the witness.
 */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { seeds } from '../seeds.ts';
import { createSimulator, drawLine, drawMobile, parse, type Scenario, use, words } from './line/scenarios.ts';
import { AIMS, type AimName } from './line/search.ts';
import { seededRandom } from './virtual-clock.ts';

const DSL = { down: 30, up: 6, rtt: 30, queue: 300 };
const SHALLOW = { down: 50, rtt: 80, queue: 10 };
const POLICED = { down: 30, rtt: 60, police: 200 };
const GEO = { down: 30, up: 3, rtt: 600, jitter: 10, loss: 0.3, queue: 400 };
const SEEDS = seeds('1-40');
const FEW_SEEDS = SEEDS.slice(0, Math.ceil(SEEDS.length / 4));

t.setTimeout(3_600_000);
const simulator = createSimulator();
t.teardown(() => simulator.remove());

function scene(
  name: string,
  scenario: Scenario,
  holds: (outcome: ReturnType<typeof run>) => Record<string, boolean>,
) {
  t.test(name, async (t) => {
    const outcome = run(scenario);
    for (const [promise, kept] of Object.entries(holds(outcome))) {
      t.ok(kept, promise, { scenario: words(scenario), outcome });
    }
  });
}

function run(scenario: Scenario) {
  const outcome = simulator.run(scenario);
  const [rate = 0] = outcome.rates;
  return { ...outcome, rate, use: use(outcome, scenario), waste: outcome.sent / rate };
}

scene('a long buffer stays short', { ...DSL, flows: 8 }, ({ use, call, terminal, model }) => ({
  'the line is full': use > 0.97,
  'a call waits under 30 ms': call < 60,
  'so does a terminal': terminal < 60,
  'the model has the rate and the round trip': Math.abs(model.rate - 30) < 1 && Math.abs(model.rtt - 30) < 2,
}));

t.test('a steady line gets a short queue', async (t) => {
  for (const seed of FEW_SEEDS) {
    const { down, rtt } = drawLine(seed);
    // Loss makes the measured rate swing, which a long round trip turns into a need for more queue.
    const scenario = { seed, down, rtt, queue: 200, loss: rtt < 200 ? seed % 2 : 0, from: 8, seconds: 16 };
    const { use, callMedian } = run(scenario);
    // Five packets take 60 ms at 1 Mbit/s.
    t.ok(use > 0.97 && callMedian - rtt < 8 + 60 / down, words(scenario), { use, callMedian });
  }
});

t.test('a slow and long line gets a short queue too', async (t) => {
  for (const [down, rtt] of [
    [5.496, 92.97],
    [2.3, 199],
    [3.7, 175],
    [3.4, 103],
  ] as const) {
    const scenario = { down, rtt, queue: 200, from: 8, seconds: 16 };
    const { use, callMedian } = run(scenario);
    t.ok(use > 0.97 && callMedian - rtt < 8 + 60 / down, words(scenario), { use, callMedian });
  }
});

t.test('the first window of a transfer does not flood a very slow line', async (t) => {
  for (const seed of FEW_SEEDS) {
    const { fraction } = seededRandom(seed);
    const [down, rtt] = [0.064 * 2 ** fraction(), 300 + 500 * fraction()];
    // The simulator's call would fill such a line alone.
    const line = { seed, down, rtt, queue: 5_000, begin: 3, callsFrom: 99 };
    const [start, whole] = [run({ ...line, from: 3, seconds: 6 }), run({ ...line, from: 3, seconds: 33 })];
    t.ok(start.sent < 2 * down && whole.rate > 0.8 * down, words(line), { start, whole });
  }
});

scene('a line with jitter keeps a longer queue', { ...DSL, jitter: 8, from: 5 }, ({ use }) => ({
  'and stays full': use > 0.98,
}));

scene(
  'an agent that needs a longer queue does not starve one that needs little',
  { ...DSL, agents: 2, apart: 4, othersJitter: 8, from: 15, seconds: 35 },
  ({ rates }) => ({ 'each has a quarter of the line': Math.min(...rates) > 7.5 }),
);

t.test('small exchanges cost few bytes', async (t) => {
  // Two segments of TCP with timestamps, which acknowledge each other.
  const direct = 2 * (52 + 64);
  for (const [loss, most] of [
    [0, 1.6],
    [1, 1.7],
    [2, 1.8],
  ] as const)
    for (const rtt of [10, 150]) {
      const { bytesPerExchange, terminal } = run({ down: 10, rtt, loss, flows: 0, from: 3, seconds: 60 });
      t.ok(bytesPerExchange < most * direct && terminal < rtt + 2, `${loss} %, ${rtt} ms`, {
        bytesPerExchange,
        terminal,
      });
    }
});

scene(
  'packets that arrive out of order are no loss',
  { down: 50, up: 20, rtt: 60, queue: 80, reordered: 2, late: 12 },
  ({ use, waste }) => ({ 'the line is full': use > 0.97, 'little is sent twice': waste < 1.1 }),
);

scene('both directions are full at once', { ...DSL, ups: 1 }, ({ use, back, call }) => ({
  'both carry': use > 0.95 && back > 5,
  'each keeps a short queue': call < 90,
}));

scene(
  'acknowledgements leave room for an upload on a thin way back',
  { down: 16, up: 0.9, rtt: 35, queue: 600, flows: 4, ups: 2 },
  ({ use, back }) => ({ 'both carry': use > 0.95 && back > 0.62 }),
);

scene("another user's upload does not slow a download", { ...DSL, uploads: 1 }, ({ use, call }) => ({
  'the way back is full': call > 200,
  'the download has the line': use > 0.95,
}));

for (const [name, line] of Object.entries({ shallow: SHALLOW, policed: POLICED })) {
  scene(
    `congestion on a ${name} line is not its own loss`,
    { ...line, flows: 8 },
    ({ use, waste, model }) => ({
      'the line is nearly full': use > 0.9,
      'little is sent twice': waste < 1.12,
      'the model knows': model.loss < 0.5,
    }),
  );
  scene(
    `a neighbour lives on a ${name} line`,
    { ...line, flows: 4, cubics: 1, seconds: 40 },
    ({ use, others }) => ({
      'it has a share': others > 1.5,
      'so has Arctic': use > 0.6,
    }),
  );
}

for (const begin of [0, 8]) {
  const scenario = { ...DSL, cubics: 1, begin, from: begin + 5, seconds: 40 };
  scene(`a user who fills the queue starves nobody, from ${begin} s`, scenario, ({ rate, others }) => ({
    'Arctic keeps its share': rate > 12,
    'so does the user': others > 8,
  }));
}

scene(
  'three agents share a line, and its queue, once another user has left',
  { ...DSL, agents: 3, apart: 2, cubics: 1, cubicsUntil: 10, from: 18, seconds: 30 },
  ({ rates, use, call }) => ({
    'each has a share': Math.min(...rates) > 5,
    'the line is full': use > 0.95,
    'the queue is short again': call < 90,
  }),
);

scene(
  'a longer path is no queue',
  { ...DSL, rerouteAt: 5, longer: 60, from: 20, seconds: 28 },
  ({ use, call, model }) => ({
    'the line is full': use > 0.95,
    'the queue is short': call < 120,
    'the model has the new round trip': Math.abs(model.rtt - 90) < 3,
  }),
);

t.test('a long line learns a detour that is shorter than its target', async (t) => {
  for (const [rtt, longer] of [
    [300, 28],
    [500, 40],
    [650, 60],
  ] as const) {
    const scenario = { down: 10, rtt, queue: 300, longer, rerouteAt: 3, from: 25, seconds: 35 };
    const { use, callMedian, model } = run(scenario);
    t.ok(Math.abs(model.rtt - rtt - longer) < 3, `${words(scenario)}: the new round trip`, model);
    const steady = run({ ...scenario, rtt: rtt + longer, longer: 0 }).callMedian;
    t.ok(use > 0.97 && callMedian < steady + 5, 'the queue of a steady line', { use, callMedian, steady });
  }
});

scene(
  'a long line does not take the rest of its own queue for other users',
  { seed: 419_900, down: 28.63, up: 10.53, rtt: 569.4, queue: 443.3, loss: 4.038, from: 10, seconds: 25 },
  ({ use, call }) => ({ 'the line is full': use > 0.95, 'a call waits under 100 ms': call < 669 }),
);

t.test('an agent gets its share of a long buffer that a download has filled first', async (t) => {
  const line = { down: 4, up: 3.3, flows: 1, seconds: 35, queue: 177, cubics: 1, begin: 5, from: 10 };
  // One run varies by 0.07, and runs with nearly the same round trip vary alike.
  const uses = Array.from({ length: 40 }, (_, at) => run({ ...line, rtt: 190 + at / 2 }).use);
  t.ok(uses.reduce((sum, one) => sum + one) / uses.length > 0.475, 'in the mean of 40 runs', { uses });
});

t.test('the rate follows a mobile line', async (t) => {
  const steps = '2000:1,1500:.3,1500:.7,1000:.15,1500:.9';
  const line = { down: 40, up: 10, rtt: 60, jitter: 10, loss: 0.1, queue: 250, steps };
  const runs = [1, 2, 3].map((seed) => run({ ...line, seed }));
  for (const { use, terminal } of runs) {
    t.ok(use > 0.88, 'the line is nearly full', { use });
    t.ok(terminal < 110, 'a terminal waits little', { terminal });
  }
  // The 95th percentile of one run varies by a tenth.
  const calls = runs.map(({ call }) => call).sort((one, other) => one - other);
  t.ok(Number(calls[1]) < 325, 'a sudden dip delays a call little', { calls });
});

scene(
  'a queue that has overflowed in a pause does not stall the sender',
  {
    down: 6,
    rtt: 60,
    queue: 100,
    flows: 8,
    downCapacity: '5500:1,500:6,2500:0,1000:.1,30000:1',
    from: 7.5,
    seconds: 10.5,
  },
  ({ use }) => ({ 'the line is full at once': use > 0.85 }),
);

t.test("a buffer that overflows in a pause is not the line's own loss", async (t) => {
  for (const rtt of [40, 60, 80]) {
    const scenario = {
      down: 3,
      rtt,
      queue: 200,
      downCapacity: '2000:3,1500:0,2000:1,600:0,1:1',
      seconds: 20,
    };
    const { model } = run(scenario);
    t.ok(model.loss < 0.05, words(scenario), model);
  }
});

scene(
  'a buffer just under the usual queue does not overflow',
  { down: 6.6, rtt: 41, queue: 16, flows: 8, seconds: 25 },
  ({ use, callLoss }) => ({ 'the line is full': use > 0.95, 'a call loses under 1 %': callLoss < 1 }),
);

scene(
  'a gap is no congestion',
  { down: 40, rtt: 45, jitter: 8, loss: 0.5, burst: 3, queue: 100, steps: '2900:1,100:0' },
  ({ use }) => ({ 'the line is nearly full': use > 0.9 }),
);

scene(
  'a new flow starts at the known rate',
  { ...GEO, restFrom: 8, restUntil: 40, from: 40.3, seconds: 43.3 },
  ({ sent }) => ({
    'from its first round trip on': sent > 27,
  }),
);

for (const [name, line] of Object.entries({ geo: GEO, policed: POLICED })) {
  const steps = '10000:1,10000:.07,100000:1';
  scene(
    `a low estimate of a ${name} line is corrected`,
    { ...line, steps, from: 23, seconds: 30 },
    ({ use }) => ({
      'within five seconds': use > 0.85,
    }),
  );
}

scene('a host that stalls is no queue', { ...DSL, stall: 15 }, ({ use }) => ({
  'the line is nearly full': use > 0.9,
}));

for (const [name, line] of Object.entries({ dsl: DSL, shallow: SHALLOW, policed: POLICED })) {
  scene(
    `TCP links fill a ${name} line without flooding it`,
    { ...line, way: 'tcp', flows: 8 },
    ({ use, waste, call }) => ({
      'the line is nearly full': use > 0.88,
      'little is sent twice': waste < 1.15,
      'a call waits under 30 ms': call < line.rtt + 30,
    }),
  );
}

for (const searchesUntil of [0.25, 0.5])
  scene(
    `a TCP link whose search loss has ended after ${searchesUntil} s searches again`,
    { down: 50, rtt: 100, loss: 5, way: 'tcp', searchesUntil, seconds: 4 },
    ({ use }) => ({ 'the first seconds fill half of the line': use > 0.5 }),
  );

t.test('a line that jumps and pauses carries nearly as much as under BBR, with half its delay', async (t) => {
  const rates: number[] = [];
  for (const seed of FEW_SEEDS) {
    const scenario = { ...drawMobile(seed), flows: 8, seconds: 30 };
    const [ours, direct] = [run(scenario), run({ ...scenario, way: 'bbr' })];
    rates.push(ours.rate / direct.rate);
    const halved = ours.callMedian - scenario.rtt < (direct.callMedian - scenario.rtt) / 2;
    t.ok(ours.rate > 0.86 * direct.rate && halved, `seed ${seed}`, { ours, direct });
  }
  t.ok(rates.reduce((sum, rate) => sum + rate) > 0.91 * rates.length, 'on average', { rates });
});

t.test('a line whose directions pause apart keeps its rate, and a short queue', async (t) => {
  const ratios = SEEDS.slice(0, 12).map((seed) => {
    const back = drawMobile(seed + 1_000)['downCapacity'];
    const scenario = { ...drawMobile(seed), down: 2, up: 4, upCapacity: back, seconds: 30 };
    const [ours, direct] = [run(scenario), run({ ...scenario, way: 'bbr' })];
    return [ours.rate / direct.rate, (ours.callMedian - scenario.rtt) / (direct.callMedian - scenario.rtt)];
  });
  const [rate, delay] = [0, 1].map((at) => ratios.reduce((sum, one) => sum + one[at], 0) / ratios.length);
  t.ok(rate > 1 && delay < 0.45, 'compared with BBR, on average', { rate, delay });
});

t.test('the worst lines that the search has found get no worse', async (t) => {
  for (const row of readFileSync(new URL('./line/worst.txt', import.meta.url), 'utf8').split('\n')) {
    const [, aim, least, line = ''] = /^(\w+) (\S+) (.+)/.exec(row) ?? [];
    if (aim === undefined) continue;
    const score = AIMS[aim as AimName].score(simulator, parse(line));
    t.ok(score > Number(least), row, { score });
  }
});

t.test('no line at random is starved or flooded', async (t) => {
  const uses: number[] = [];
  for (const seed of SEEDS) {
    const scenario = { ...drawLine(seed), from: 10, seconds: 25 };
    const { down, rtt, jitter = 0, loss = 0 } = scenario as Record<string, number> & Scenario;
    const outcome = run(scenario);
    const added = outcome.call - rtt - 2 * jitter;
    const kept =
      outcome.use > 0.7 &&
      outcome.waste * (1 - loss / 100) < 1.35 &&
      added < 2.5 * Math.max(16, rtt / 8) + 100 / down + 2 * jitter;
    t.ok(kept, words(scenario), { outcome });
    uses.push(outcome.use);
  }
  t.ok(uses.filter((one) => one > 0.9).length >= 0.85 * SEEDS.length, 'most are over nine tenths full');
});
