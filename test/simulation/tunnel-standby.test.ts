/** The tunnel's bytes on a standby at rest. One path is simulated, and stands for all that share the line. */
import t from 'tap';
import { BOTH, DAY_MS, draws, FOREVER, onEveryPair } from './tunnel/pairs.ts';

for (const [name, fault, announced] of [
  ['it works', {}, false],
  ['only the site can open it', {}, true],
  ['it loses a tenth', { loss: 0.1 }, false],
  ['it is dead', { deadUntil: FOREVER }, true],
  ['it works in one direction', { deafTo: 'exit' }, true],
  ['it passes only small packets', { mtu: 600 }, false],
  ['the exit is off', { deadUntil: FOREVER }, false],
] as const)
  t.test(`the paths of a standby share 1.5 MB a day: ${name}`, async (t) => {
    for (const sharers of [3, 12]) {
      const draw = draws(sharers);
      const [active, standby] = [draw.line(), draw.line({ standby: true })];
      const site = draw.site({ lines: [active, standby], sharers, announced });
      site.run(10_000);
      Object.assign(standby, fault);
      if (name === 'the exit is off') Object.assign(active, fault);
      site.run(sharers * 100_000);
      let sound = true;
      const watch = () => {
        sound &&= site.now() % 1_000 > 0 || site.reportsOn(standby).every(({ phase }) => phase === 'up');
      };
      const ms = sharers * 200_000;
      const daily = Math.round((sharers * site.run(ms, [], watch).bytesOn(standby) * DAY_MS) / ms);
      t.ok(daily <= 1.5e6, `${sharers} paths: ${daily} bytes`);
      if (Object.keys(fault).length === 0) t.ok(sound, 'it stays up');
    }
  });

t.test('one of many paths finds a dead standby within two minutes', async (t) => {
  const sharers = 12;
  const foundAfter = Array.from({ length: sharers }, (_, path) => {
    const draw = draws(1 + path);
    const standby = draw.line({ standby: true });
    const site = draw.site({ lines: [draw.line(), standby], sharers });
    site.run(380_000);
    standby.deadUntil = FOREVER;
    site.run(120_000);
    return site.reportsOn(standby, ['site'])[0]?.phase;
  });
  t.ok(foundAfter.includes('down'), foundAfter.join());
});

t.test('one end probes, and both report the same', async (t) => {
  for (const options of [{}, { announced: true }, { announced: true, exitOwns: true }]) {
    const draw = draws(2);
    const standby = draw.line({ standby: true, loss: 0 });
    const site = draw.site({ lines: [draw.line({ loss: 0 }), standby], sharers: 3, ...options });
    const phases = () => site.reportsOn(standby).map(({ phase }) => phase);
    const name = JSON.stringify(options);
    site.run(500_000);
    const before = BOTH.map((side) => site.sentOn(standby, side));
    const seen = new Set<string>();
    site.run(500_000, [], () => seen.add(phases().join()));
    const sent = BOTH.map((side, at) => site.sentOn(standby, side) - (before[at] ?? 0));
    t.same([...seen], ['up,up'], name);
    t.ok(sent[0] === sent[1] && (sent[0] ?? 0) <= 7, `${name}: one request and one reply in 100 s: ${sent}`);
    standby.deadUntil = site.now() + 150_000;
    site.run(120_000);
    t.same(phases(), ['down', 'down'], `${name}: within two minutes`);
    site.run(270_000);
    t.same(phases(), ['up', 'up'], `${name}: within four minutes of the repair`);
  }
});

t.test('a standby opens although the exit has learned the paths later than the site', async (t) => {
  const draw = draws(1);
  const standby = draw.line({ standby: true });
  const site = draw.site({ lines: [draw.line(), standby], sharers: 3, learnsAt: 4_000 });
  site.run(8_000);
  t.same(
    site.reportsOn(standby).map(({ phase }) => phase),
    ['up', 'up'],
  );
});

t.test('a standby behind NAT is not down after its use, whichever end probes first', async (t) => {
  const blamed = Array.from({ length: 8 }, (_, at) => at + 1).filter((seed) => {
    const draw = draws(seed);
    const [active, standby] = [draw.line(), draw.line({ standby: true })];
    const site = draw.site({ lines: [active, standby], sharers: 3, announced: true });
    site.run(10_000);
    active.deadUntil = site.now() + 5_000 + 1_300 * seed;
    site.run(seed % 2 ? 8_000 : 20_000, ['site']);
    let wasDown = false;
    site.run(140_000, [], () => {
      wasDown ||= site.reportsOn(standby).some(({ phase }) => phase === 'down');
    });
    return wasDown;
  });
  t.same(blamed, []);
});

t.test('a site that has spent its credit in a short outage still sends its regular probe', async (t) => {
  for (const announced of [false, true]) {
    const draw = draws(1);
    const standby = draw.line({ standby: true });
    const site = draw.site({ lines: [draw.line(), standby], sharers: 3, announced });
    site.run(10_000);
    standby.deadUntil = site.now() + 25_000;
    site.renew('site');
    site.run(30_000);
    t.equal(site.reportsOn(standby, ['site'])[0]?.phase, 'down');
    site.run(110_000);
    t.same(
      site.reportsOn(standby).map(({ phase }) => phase),
      ['up', 'up'],
    );
  }
});

t.test('an exit that has spent its credit in short outages reports the result of the site', async (t) => {
  const draw = draws(1);
  const standby = draw.line({ standby: true });
  const site = draw.site({ lines: [draw.line(), standby], sharers: 3, announced: true });
  site.run(10_000);
  for (let outages = 3; outages > 0; outages -= 1) {
    standby.deadUntil = site.now() + 25_000;
    site.renew('exit');
    site.run(30_000);
    if (outages > 1) site.renew('site');
    site.run(3_000);
  }
  site.run(130_000);
  t.equal(site.reportsOn(standby, ['exit'])[0]?.phase, 'up');
});

onEveryPair(
  t,
  'after any outages and restarts, no end newly blames a sound standby',
  (draw) => {
    const [active, standby] = [draw.line({ loss: 0 }), draw.line({ standby: true, loss: 0 })];
    const site = draw.site({
      lines: [active, standby],
      sharers: 3,
      announced: draw.between(0, 3) > 1,
      exitOwns: draw.between(0, 3) > 2,
    });
    site.run(10_000);
    for (let faults = 8; faults > 0; faults -= 1) {
      const ms = 100 * Math.round(draw.between(30, 250));
      for (const line of [active, standby]) if (draw.between(0, 3) > 1) line.deadUntil = site.now() + ms;
      if (draw.between(0, 2) > 1) site.renew(draw.between(0, 2) > 1 ? 'site' : 'exit');
      site.run(ms + 100 * Math.round(draw.between(0, 300)), draw.between(0, 2) > 1 ? BOTH : []);
    }
    site.run(10_000);
    const downs = () => site.reportsOn(standby).map(({ phase }) => phase === 'down');
    let [before, isBlamed] = [downs(), false];
    site.run(330_000, [], () => {
      const now = downs();
      isBlamed ||= now.some((isDown, end) => isDown && !before[end]);
      before = now;
    });
    return { 'it is not blamed': !isBlamed, 'it is up in the end': !before.includes(true) };
  },
  [85, 173, 193, 669],
);
