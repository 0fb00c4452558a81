/**
 * The tunnel's repair on simulated lines (test/simulation/repair). The sender's own record of each packet is the witness.
 * REPAIR_SEED draws other losses.
 */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/tunnel/build.ts';

const SEED = Number(process.env['REPAIR_SEED'] ?? 1);
const SCENE = {
  ...{ mbit: 20, rtt: 100, loss: 0, burst: 1, queueMs: 100, bucketKb: 0, reordered: 0 },
  ...{ neighbours: 0, call: 0, download: 0, repair: 1, seconds: 30, seed: SEED },
};
type Scene = Partial<typeof SCENE>;

t.setTimeout(600_000);
const builder = createBuilder();
t.teardown(builder.remove);
const program = builder.overAddon(
  'repair',
  ['../../simulation/repair/simulate.cc'],
  [
    ...['datagram', 'gauge', 'packet', 'repair_decoder', 'repair_encoder', 'repair_plan', 'shaper'],
    ...['../line/ledger', '../line/model', '../parity/gf256', '../parity/reed_solomon'],
  ],
  ['-O1'],
);

function play(scene: Scene) {
  const input = Object.values({ ...SCENE, ...scene }).join(' ');
  const figures = JSON.parse(execFileSync(program, { input, encoding: 'utf8' }));
  if (figures.wrong > 0 || (figures.reordered > 0 && !scene.reordered))
    t.fail('a packet arrived changed, twice or out of order', { scene, figures });
  return figures;
}

t.test('a call keeps a tenth of the loss, and a third of bursts', async (t) => {
  for (const loss of [0.5, 2, 5])
    for (const rtt of [30, 300]) {
      const steady = play({ call: 1, loss, rtt, seconds: 200 });
      t.ok(steady.callLoss < loss / 10 && steady.callDelayMs < 5, `${loss} %, ${rtt} ms`, steady);
      t.ok(Math.abs(steady.lossBefore / loss - 1) < 0.35, 'the counts give the loss of the line', steady);
      const bursty = play({ call: 1, loss, rtt, burst: 3, seconds: 1_500 / loss });
      t.ok(bursty.callLoss < loss / 3, `${loss} % in bursts, ${rtt} ms`, bursty);
    }
});

t.test('a cubic download fills a lossy line, for a quarter more bytes', async (t) => {
  t.ok(play({ download: 1, loss: 2, repair: 0 }).mbit < 2, 'without the repair it gets a tenth');
  for (const rtt of [30, 100, 300]) {
    const figures = play({ download: 1, call: 1, loss: 2, rtt, seconds: 20 });
    t.ok(figures.mbit > 12 && figures.cost < 0.26 && figures.callLoss < 0.5, `${rtt} ms`, figures);
  }
});

t.test('a line without loss pays under 1 %', async (t) => {
  for (const scene of [{ call: 1 }, { call: 1, reordered: 2 }, { download: 1, seconds: 10 }]) {
    const figures = play(scene);
    t.ok(figures.cost < 0.01, JSON.stringify(scene), figures);
  }
});

t.test('a sender that reacts to loss takes no more of a congested line', async (t) => {
  const bottlenecks: Scene[] = [{ queueMs: 200 }, { queueMs: 50 }, { queueMs: 10 }, { bucketKb: 100 }];
  const users: Scene[] = [
    { mbit: 2, neighbours: 0 },
    { mbit: 10, neighbours: 8 },
    { mbit: 10, neighbours: 20, loss: 1 },
  ];
  for (const scene of bottlenecks.flatMap((one) => users.map((other) => ({ ...one, ...other })))) {
    const [repaired, plain] = [1, 0].map((repair) =>
      play({ ...scene, rtt: 60, download: 1, seconds: 90, repair }),
    );
    const taken = repaired.mbit * (1 + repaired.cost);
    t.ok(taken < 1.25 * plain.mbit && repaired.othersMbit >= 0.9 * plain.othersMbit, JSON.stringify(scene), {
      repaired,
      plain,
    });
    if (scene.neighbours === 0)
      t.ok(repaired.mbit > 0.9 * plain.mbit, 'alone, it loses nothing to parity', repaired);
  }
});
