/** The phase of a tunnel without uplinks (src/engines/iptun/judge.ts) on seeded lines, under a virtual clock. */
import t from 'tap';
import type { Phase } from '../../src/engines/contract.ts';
import type { Probe } from '../../src/engines/iptun/steering.ts';
import { createSingle } from './tunnel/single.ts';
import { seededRandom } from './virtual-clock.ts';

const TICK_MS = 100;
const SOUND = {
  lossOut: 0,
  lossBack: 0,
  /** Only the configured address works. */
  moved: false,
  /** Datagrams are lost if they leave from this port. */
  deadPort: '' as '' | 'own' | 'fresh',
  /** The longest IP packet that passes. */
  mtu: 1_500,
  /** Packets leave all the time. */
  busy: false,
};

/** An idle tunnel to an exit that answers probes, and itself probes an entry that has been silent for 4 s. */
function tunnel(seed: number) {
  const { fraction } = seededRandom(seed);
  const rtt = 10 + 600 * fraction() ** 2;
  const end = createSingle();
  end.role = 'exit';
  let [now, exitHeardAt] = [0, 0];

  /** Answers when each phase first held, and how many probes left. */
  function run(ms: number, fault: Partial<typeof SOUND> = {}) {
    const line = { ...SOUND, ...fault };
    const first: Partial<Record<Phase, number>> = {};
    let [probes, bytes] = [0, 0];
    if (line.moved) end.count({ roams: 1 });
    const answerAfter = ({ target, size }: Probe) => {
      probes += 1;
      bytes += size + 28;
      if (target !== 'current') line.moved = false;
      const isFresh = target === 'fresh' || (target === 'current' && end.totals().onFreshPort > 0);
      if (line.moved || line.deadPort === (isFresh ? 'fresh' : 'own')) return undefined;
      if (size + 28 > line.mtu || fraction() < line.lossOut) return undefined;
      exitHeardAt = now;
      return fraction() < line.lossBack ? undefined : rtt;
    };
    for (let passed = 0; passed < ms; passed += TICK_MS, now += TICK_MS) {
      const isProbed = now % 1_000 === 0 && now - exitHeardAt >= 4_000;
      if (isProbed && !line.moved && line.deadPort !== 'own' && fraction() >= line.lossBack) end.hear(now);
      if (line.busy) end.count({ sentPackets: now, sentWireBytes: 10 * now });
      end.tick(now, answerAfter);
      first[end.paths.phase] ??= passed;
    }
    return { probes, bytes, up: Infinity, suspect: Infinity, down: Infinity, ...first };
  }
  run(5_000 + 30_000 * fraction());
  const pause = (ms: number): void => {
    now += ms;
  };
  return { run, pause, fraction, rtt, end };
}

function onEveryLine(
  name: string,
  holds: (one: ReturnType<typeof tunnel>) => Record<string, boolean>,
  lines = 200,
): void {
  t.test(name, async (t) => {
    const broken = Array.from({ length: lines }, (_, n) => n + 1).flatMap((seed) =>
      Object.entries(holds(tunnel(seed))).flatMap(([promise, kept]) =>
        kept ? [] : `seed ${seed}: ${promise}`,
      ),
    );
    t.same(broken, []);
  });
}

onEveryLine('a sound tunnel stays up', ({ run }) => {
  const { suspect, down, probes } = run(300_000);
  return {
    'no doubt': Math.min(suspect, down) === Infinity,
    'a probe in 3 s for a minute, and then in 10 s': probes <= 20 + 24,
  };
});

for (const [name, fault] of [
  ['both directions', { lossOut: 1, lossBack: 1 }],
  ['the way there', { lossOut: 1 }],
  ['the way back', { lossBack: 1 }],
] as const)
  onEveryLine(`a block of ${name} is found, and so is its end`, ({ run, fraction, rtt, end }) => {
    const gap = run(6_000 * fraction(), fault);
    const after = run(10_000);
    const block = run(13_000 + 100_000 * fraction(), fault);
    const { up } = run(10_000);
    return {
      'a gap under 6 s is not down': Math.min(gap.down, after.down) === Infinity,
      'suspect within 6 s': block.suspect <= 6_000,
      'down within 12 s': block.down <= 12_000,
      [`up after ${up} ms: the next probe, and two round trips`]: up <= 1_400 + 2 * rtt,
      "on the tunnel's port": end.totals().onFreshPort === 0,
    };
  });

onEveryLine('a throttle that drops half in each direction is no outage', ({ run }) => ({
  'never down': run(600_000, { lossOut: 0.5, lossBack: 0.5 }).down === Infinity,
}));

onEveryLine('the address in use vanishes, and the configured one works', ({ run }) => ({
  'never down': run(60_000, { moved: true }).down === Infinity,
}));

const FEW = 20;

onEveryLine(
  'an idle tunnel finds a block later, unless the pair has other traffic',
  ({ run, fraction, end }) => {
    const blocked = (wake = () => {}, lossBack = 1) => {
      run(70_000 + 20_000 * fraction());
      wake();
      const { down } = run(25_000, { lossOut: 1, lossBack });
      run(10_000);
      return down;
    };
    const [idle, used] = [Math.max(blocked(), blocked(undefined, 0)), blocked(() => end.paths.noteTraffic())];
    run(70_000 + 20_000 * fraction());
    const busy = run(25_000, { busy: true, lossOut: 1, lossBack: 1 }).down;
    return {
      [`idle: down after ${idle} ms`]: idle <= 20_000,
      [`beside TCP: down after ${used} ms`]: used <= 12_000,
      [`with its own traffic: down after ${busy} ms`]: busy <= 10_000,
    };
  },
  FEW,
);

t.test('the ends of an idle pair take turns, and each hears the other within 12 s', async (t) => {
  for (let seed = 1; seed <= FEW; seed += 1) {
    const { fraction } = seededRandom(seed);
    const rtt = 10 + 600 * fraction() ** 2;
    const ends = [createSingle(), createSingle()].map((end) => ({ end, arrivals: [] as number[] }));
    let [probes, silence] = [0, 0];
    for (let now = 0; now < 900_000; now += TICK_MS)
      for (const [at, { end, arrivals }] of ends.entries()) {
        end.role = at === 0 || seed % 2 === 0 ? 'exit' : 'other';
        while ((arrivals[0] ?? Infinity) <= now) end.hear(Math.max(now, arrivals.shift()));
        end.tick(now, () => {
          ends[1 - at].arrivals.push(now + rtt / 2);
          probes += Number(now >= 300_000);
          return rtt + fraction();
        });
        silence = Math.max(silence, now - (end.heardAt ?? now));
      }
    t.ok(
      probes <= 61 && silence <= 12_300,
      `seed ${seed}: ${probes} probes in 600 s, silent for ${silence} ms`,
    );
  }
});

onEveryLine(
  'under traffic a block is found sooner, and heavy loss is no outage either',
  ({ run }) => {
    const lossy = run(300_000, { busy: true, lossOut: 0.5, lossBack: 0.5 });
    run(10_000, { busy: true });
    const { suspect, down } = run(20_000, { busy: true, lossOut: 1, lossBack: 1 });
    return {
      'never down': lossy.down === Infinity,
      [`suspect after ${suspect} ms`]: suspect <= 4_000,
      [`down after ${down} ms`]: down <= 10_000,
    };
  },
  FEW,
);

onEveryLine(
  'a pause of this host is no outage, even after a lost probe',
  ({ run, pause }) => {
    run(4_000, { lossOut: 1 });
    pause(600_000);
    return { 'never down': run(10_000).down === Infinity };
  },
  FEW,
);

onEveryLine(
  "a stale translation is left for a fresh port, and the tunnel's port returns",
  ({ run, end }) => {
    const { down } = run(60_000, { deadPort: 'own' });
    const hasMoved = end.totals().onFreshPort === 1 && end.paths.phase === 'up';
    run(600_000);
    return {
      'never down': down === Infinity,
      'it has moved': hasMoved,
      'it has returned': end.totals().onFreshPort === 0,
    };
  },
  FEW,
);

onEveryLine(
  "an outage ends as soon behind a firewall that passes only the tunnel's port",
  ({ run, fraction, rtt }) => {
    run(13_000 + 100_000 * fraction(), { lossOut: 1 });
    return { 'up again': run(10_000, { deadPort: 'fresh' }).up <= 1_400 + 2 * rtt };
  },
  FEW,
);

onEveryLine(
  'a line that comes back narrower is fitted, and one that passes only small packets is down',
  ({ run, end }) => {
    const comesBackWith = (mtu: number) => {
      run(18_000, { lossOut: 1 });
      run(20_000, { mtu });
      return `${end.paths.phase} ${end.paths.largest + 28}`;
    };
    const [narrow, least, small] = [1_420, 1_300, 600].map(comesBackWith);
    const { bytes, up } = run(600_000, { mtu: 600 });
    run(40_000);
    return {
      [`fitted: ${narrow}`]: narrow === 'up 1420',
      [`the only path keeps what it can carry: ${least}`]: least === 'up 1280',
      [`small: ${small}`]: small === 'down 1280' && up === Infinity,
      [`${bytes} bytes in ten minutes`]: bytes < 60_000,
      'wide again': end.paths.phase === 'up' && end.paths.largest === 1_472,
    };
  },
  FEW,
);
