/** The tunnel's choice among several paths, on seeded pairs of lines. */
import t from 'tap';
import { BOTH, DAY_MS, FOREVER, onEveryPair } from './tunnel/pairs.ts';
import type { Line } from './tunnel/site.ts';

/** With this seed, the site hears the exit's echo before any answer to its own. */
const FIRST_ANSWER_LOST = [114];

for (const shape of ['two lines', 'a standby', 'one bottleneck', 'two lines at each end'] as const)
  onEveryPair(t, `a silent death pauses a call for under a second: ${shape}`, (draw) => {
    const first = draw.line();
    const second = draw.line({
      standby: shape === 'a standby',
      ...(shape === 'one bottleneck' && { busy: first.busy }),
    });
    const near = () => draw.line({ rttMs: draw.between(1, 10), jitterMs: 0, loss: 0 });
    const exitLines = shape === 'two lines at each end' ? [near(), near()] : [];
    const site = draw.site({ lines: [first, second], exitLines });
    const talkers = draw.talkers();
    site.run(draw.between(3_000, 90_000));
    site.run(draw.between(1_000, 20_000), talkers);
    const used = site.lineOf(talkers[0]) as Line;
    used.deadUntil = FOREVER;
    const { pause } = site.run(15_000, talkers);
    const down = site.reportsOn(used).every(({ phase, carries }) => phase === 'down' && !carries);
    site.run(draw.between(0, 100_000));
    used.deadUntil = 0;
    site.run(45_000);
    return {
      [`the pause is ${pause} ms`]: pause < 1_000,
      'the line is down': down,
      'it is up again': site.reportsOn(used).every(({ phase }) => phase === 'up'),
      'the standby is left': shape !== 'a standby' || site.reportsOn(second).every(({ carries }) => !carries),
    };
  });

onEveryPair(t, 'the exit stays reachable when the line in use dies at rest', (draw) => {
  const site = draw.site({ lines: [draw.line(), draw.line({ standby: draw.between(0, 1) < 0.5 })] });
  site.run(draw.between(3_000, 60_000));
  (site.lineOf('site') as Line).deadUntil = FOREVER;
  const phases = new Set<string>();
  site.run(30_000, [], () => phases.add(site.phase()));
  return { 'it is never down': !phases.has('down'), 'it is up': site.phase() === 'up' };
});

onEveryPair(t, 'a call begins on any one line', (draw) => {
  const standby = draw.between(0, 1) < 0.5;
  const lines = [draw.line({ deadUntil: FOREVER }), draw.line({ standby, rttMs: draw.between(10, 600) })];
  const site = draw.site({ lines });
  site.run(standby ? 5_000 : 3_000, BOTH);
  return { 'both ends hear it': site.run(5_000, BOTH).pause < 400 };
});

onEveryPair(t, 'gaps of 100 to 300 ms cause no flapping', (draw) => {
  const lines = [draw.line(), draw.line({ standby: draw.between(0, 1) < 0.3 })];
  const site = draw.site({ lines });
  site.run(20_000, BOTH);
  let sound = true;
  const { moves } = site.run(180_000, BOTH, () => {
    for (const line of lines) {
      sound &&= site.reportsOn(line).every(({ phase }) => phase === 'up');
      const rested = site.now() > (line.deadUntil ?? 0) + 2_000;
      if (rested && draw.between(0, 100) < 1) line.deadUntil = site.now() + draw.between(100, 300);
    }
  });
  return { 'every path stays up': sound, [`${moves} moves`]: moves <= 2 };
});

onEveryPair(t, 'a line of 600 ms, or one whose queue jumps to 2 s, is not taken for dead', (draw) => {
  const slow = draw.line({ rttMs: draw.between(0, 1) < 0.5 ? 600 : 90 });
  const spare = draw.line({ standby: true });
  const site = draw.site({ lines: [slow, spare] });
  const talkers = draw.talkers();
  const start = site.run(10_000, talkers);
  let sound = true;
  const queued = site.run(60_000, talkers, () => {
    sound &&= site.reportsOn(slow).every(({ phase }) => phase === 'up');
    if (site.now() % 20_000 === 0) slow.busy.site = site.now() + 2_000;
    // Other users fill the way down twice as fast as it empties.
    if (site.now() % 20_000 > 10_000)
      slow.busy.exit = Math.min(Math.max(slow.busy.exit, site.now()) + 200, site.now() + 2_000);
  });
  return {
    'it stays up': sound,
    'the standby carries nothing': start.packetsOn(spare) + queued.packetsOn(spare) === 0,
  };
});

for (const [name, worse, size] of [
  ['more delay', { rttMs: 200 }, 200],
  ['more loss', { loss: 0.08 }, 200],
  ['too low a rate for video', { mbit: 0.5, rttMs: 10 }, 1_000],
] as const)
  onEveryPair(t, `a call leaves a line with ${name}, and stays away`, (draw) => {
    const lines = [draw.line(), draw.line()];
    const site = draw.site({ lines });
    site.run(5_000);
    const used = site.lineOf('site') as Line;
    Object.assign(used, worse);
    site.run(40_000, BOTH, undefined, size);
    return { 'no packet takes it': site.run(60_000, BOTH, undefined, size).packetsOn(used) === 0 };
  });

onEveryPair(
  t,
  'a standby costs under 1 MB a day, and its death is noticed at rest',
  (draw) => {
    const standby = draw.line({ standby: true, loss: draw.between(0, 0.02) });
    const site = draw.site({
      lines: [draw.line(), standby],
      exitLines: [draw.line({ rttMs: 5 }), draw.line({ rttMs: 5 })],
    });
    site.run(10_000);
    let sound = true;
    const watch = () => {
      sound &&= site.now() % 1_000 > 0 || site.reportsOn(standby).every(({ phase }) => phase === 'up');
    };
    const bytes =
      site.run(600_000, [], watch).bytesOn(standby) + site.run(200_000, BOTH, watch).bytesOn(standby);
    const daily = (bytes * DAY_MS) / 800_000;
    standby.deadUntil = FOREVER;
    site.run(125_000);
    return {
      [`${daily} bytes a day`]: daily <= 1e6,
      'it stays up behind a NAT that forgets it': sound,
      'it is down': site.reportsOn(standby).every(({ phase }) => phase === 'down'),
    };
  },
  FIRST_ANSWER_LOST,
);
