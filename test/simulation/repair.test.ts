/**
 * The tunnel's repair on simulated lines (test/simulation/repair). The sender's own record of each packet is the witness.
 */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/tunnel/build.ts';
import { firstSeed } from '../seeds.ts';

const SEED = firstSeed(1);
const SCENE = {
  // The line. `loss` and `reordered` are percentages, and `burst` is the mean length of a run of losses. Its router serves EF first.
  ...{ mbit: 20, rtt: 100, jitterMs: 0, loss: 0, burst: 1, queueMs: 100, bucketKb: 0, reordered: 0 },
  // The line pauses for so long in every 5 s, and packets wait in its buffer. Every 2 s a burst takes all parity of one group.
  ...{ pauseMs: 0, parityBursts: 0 },
  // Other users: direct cubic downloads, and a constant queue that EF skips.
  ...{ neighbours: 0, foreignMs: 0 },
  // A call, which may be marked EF; and an unmarked video, with its packets in a frame and the time between frames.
  ...{ call: 0, marked: 0, frame: 0, frameMs: 33 },
  // A download, endless with 0 `megabytes`. It uses cubic or BBR, and the tunnel or a direct way. An earlier one makes the line `known`.
  ...{ download: 0, megabytes: 0, bbr: 0, direct: 0, known: 0 },
  ...{ repair: 1, seconds: 30, seed: SEED },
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
  const input = Object.entries({ ...SCENE, ...scene })
    .flat()
    .join(' ');
  const figures = JSON.parse(execFileSync(program, { input, encoding: 'utf8' }));
  if (figures.wrong > 0 || (figures.reordered > 0 && !scene.reordered))
    t.fail('a packet arrived changed, twice or out of order', { scene, figures });
  return figures;
}

/** The mean of each figure over several seeds. */
function mean(scene: Scene, runs: number) {
  const all = Array.from({ length: runs }, (_, more) => play({ ...scene, seed: SEED + more }));
  return Object.fromEntries(
    Object.keys(all[0]).map((figure) => [figure, all.reduce((sum, one) => sum + one[figure] / runs, 0)]),
  );
}

t.test('a call keeps a tenth of the loss, and a third of bursts', async (t) => {
  for (const loss of [0.5, 2, 5])
    for (const rtt of [30, 300]) {
      const steady = mean({ call: 1, loss, rtt, seconds: 200 }, loss < 1 ? 4 : 1);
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

t.test("a transfer's parity arrives while the receiver still waits for it", async (t) => {
  // On these seeds, a group that stays open for 45 ms ends cubic's slow start, and the download gets half the rate.
  for (const seed of [1000, 1007, 1015, 1017, 1036]) {
    const figures = play({ download: 1, call: 1, loss: 2, rtt: 300, seconds: 20, seed });
    t.ok(figures.mbit > 12, `seed ${seed}`, figures);
  }
});

t.test('a burst that hits only parity does not stop the repair', async (t) => {
  const line = { mbit: 40, rtt: 45, jitterMs: 8, loss: 0.5, burst: 3, parityBursts: 1, seed: 1 };
  const figures = play({ ...line, download: 1, known: 1, seconds: 15 });
  t.ok(figures.repaired > 0.8 * figures.lossBefore, 'most losses are repaired', figures);
});

t.test('a fast flow fills its groups, which need less parity', async (t) => {
  const figures = play({ mbit: 80, loss: 2, frame: 4, frameMs: 1, seconds: 3, seed: 1 });
  t.ok(figures.cost < 0.135 && figures.streamLoss < 0.05, '40 Mbit/s at 2 % loss', figures);
});

t.test('a buffer that overflows in a pause causes no parity', async (t) => {
  const line = { mbit: 2, pauseMs: 300, neighbours: 1, seed: 1 };
  for (const rtt of [58, 62, 70]) {
    const figures = play({ ...line, rtt, call: 1, seconds: 60 });
    t.ok(figures.cost < 0.1 && figures.lossBefore > 1, `${rtt} ms`, figures);
  }
});

t.test('a BBR download gives little of the line to parity', async (t) => {
  const lines: [Scene, least: number][] = [
    // Jitter often drains the backlog under its target, and parity returns meanwhile. With parity throughout, the share is 0.85.
    [{ mbit: 80, rtt: 45, jitterMs: 8, loss: 0.5, burst: 3, megabytes: 40 }, 0.89],
    [{ rtt: 300, loss: 5 }, 0.91],
    [{ loss: 2 }, 0.91],
  ];
  // The tunnel's headers take 4.4 % of a full line, and the download's start has parity.
  for (const [line, least] of lines) {
    const scene = { megabytes: 10, ...line, download: 1, bbr: 1, known: 1 };
    const share = mean(scene, 12).mbit / mean({ ...scene, direct: 1 }, 12).mbit;
    t.ok(share > least, `4 s or more on ${JSON.stringify(line)}`, { share });
  }
  const endless = play({ download: 1, bbr: 1, loss: 2, seconds: 20 });
  t.ok(endless.cost < 0.08, 'an endless one', endless);
});

t.test("the line's own bursts cause no lasting cuts, also when the first packets meet none", async (t) => {
  const line = { mbit: 80, rtt: 45, jitterMs: 8, loss: 0.5, burst: 3, seed: 126_255 };
  const figures = play({ ...line, download: 1, megabytes: 40, bbr: 1, known: 1 });
  t.ok(figures.mbit > 60, 'repeated cuts leave 47 Mbit/s', figures);
});

t.test('a call and a video keep their parity beside a backlog', async (t) => {
  const call = play({ download: 1, bbr: 1, call: 1, loss: 2, seconds: 40 });
  t.ok(call.callLoss < 0.2, 'a call beside a BBR download', call);
  const video = play({ frame: 84, frameMs: 66, known: 1, loss: 2, rtt: 30, seconds: 15 });
  t.ok(video.streamLoss < 0.05, 'a video at 12 Mbit/s, whose frames wait for the line', video);
});

t.test('a router that serves EF first causes no loss', async (t) => {
  const scenes: Scene[] = [
    { mbit: 8, frame: 12 },
    { mbit: 8, frame: 12, rtt: 300 },
    { mbit: 8, frame: 12, foreignMs: 8 },
    { mbit: 8, download: 1, rtt: 300 },
    { foreignMs: 40 },
  ];
  for (const scene of scenes) {
    const [marked, plain] = [1, 0].map((marked) => play({ ...scene, call: 1, loss: 2, seconds: 60, marked }));
    const figures = { marked, plain };
    t.ok(marked.callLoss < 0.2 && marked.streamLoss < 0.05, JSON.stringify(scene), figures);
    t.ok(marked.mbit >= 0.9 * plain.mbit && marked.callDelayMs < 2, 'nothing slows down', figures);
    t.ok(Math.abs(marked.lossBefore / 2 - 1) < 0.35, 'the counts give the loss of the line', marked);
  }
  const clean = play({ mbit: 8, call: 1, marked: 1, frame: 12, foreignMs: 8 });
  t.ok(clean.cost < 0.01 && clean.lossBefore < 0.05, 'overtaking is not taken for loss', clean);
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
      // One flow's share among many varies by a sixth between runs.
      mean({ ...scene, rtt: 60, download: 1, seconds: 90, repair }, scene.neighbours === 20 ? 8 : 1),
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
