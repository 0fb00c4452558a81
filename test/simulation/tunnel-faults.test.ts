/** The tunnel on lines that fail in other ways than by losing all packets. */
import t from 'tap';
import { BOTH, FOREVER, onEveryPair } from './tunnel/pairs.ts';
import type { Line } from './tunnel/site.ts';

for (const deafTo of BOTH)
  onEveryPair(t, `a line that drops all from the ${deafTo} fails`, (draw) => {
    const [first, second] = [draw.line(), draw.line({ standby: draw.between(0, 1) < 0.5 })];
    const site = draw.site({ lines: [first, second] });
    site.run(10_000, BOTH);
    const used = site.lineOf('site') as Line;
    used.deafTo = deafTo;
    const { pause } = site.run(10_000, BOTH);
    const later = site.run(30_000, BOTH);
    const isDown = site.reportsOn(used).every(({ phase, cause }) => phase === 'down' && cause === 'silent');
    return {
      [`the pause is ${pause} ms`]: pause < 4_000,
      [`${later.moves} later moves`]: later.moves === 0 && later.pause < 200,
      'it is down': isDown,
    };
  });

onEveryPair(t, 'a narrow line is fitted, and narrows the tunnel only while it carries', (draw) => {
  const [wide, narrow] = [draw.line(), draw.line({ standby: true, mtu: 1_420 })];
  const site = draw.site({ lines: [wide, narrow] });
  site.run(10_000, BOTH);
  const isKnown = site
    .reportsOn(narrow)
    .every(({ phase, narrowedTo }) => phase === 'up' && narrowedTo === 1_420);
  const before = BOTH.map(site.mtuOf).join();
  wide.deadUntil = FOREVER;
  const { pause } = site.run(5_000, BOTH);
  return {
    'its size is known before it is needed': isKnown,
    'the wide line is not narrowed': before === '1500,1500',
    'the takeover fits at once': pause < 1_000 && BOTH.map(site.mtuOf).join() === '1420,1420',
  };
});

for (const mtu of [600, 1_300])
  for (const when of ['from the start', 'under traffic'] as const)
    onEveryPair(t, `a line that passes only ${mtu} bytes ${when} fails by its size`, (draw) => {
      const near = draw.line({ rttMs: 10, loss: 0, ...(when === 'from the start' && { mtu }) });
      const far = draw.line({ rttMs: 80, standby: draw.between(0, 1) < 0.5 });
      const site = draw.site({ lines: [near, far] });
      if (when === 'under traffic') site.run(draw.between(10_000, 20_000), BOTH, undefined, 1_300);
      near.mtu = mtu;
      site.run(10_000, BOTH, undefined, 1_300);
      const { pause } = site.run(40_000, BOTH, undefined, 1_300);
      const reports = site.reportsOn(near);
      return {
        'full packets pass after 10 s': pause < 200,
        'it is down': reports.every(
          ({ phase, cause, carries }) => phase === 'down' && cause === 'size' && !carries,
        ),
        'the other line keeps its size': site.mtuOf('site') === 1_500,
      };
    });

onEveryPair(t, 'the last line moves to a fresh port', (draw) => {
  const lines = [draw.line(), draw.line({ standby: draw.between(0, 1) < 0.5 })] as const;
  const site = draw.site({ lines });
  site.run(10_000, BOTH);
  lines[0].deadUntil = FOREVER;
  lines[1].stale = true;
  const { pause } = site.run(30_000, BOTH);
  return { [`the pause is ${pause} ms`]: pause < 5_000 };
});

onEveryPair(t, 'a path that has never answered is down at both ends', (draw) => {
  const dead = draw.line({ deadUntil: FOREVER, standby: draw.between(0, 1) < 0.5 });
  const site = draw.site({ lines: [draw.line(), dead] });
  site.run(6_000);
  const [[near], [far]] = [site.reportsOn(dead, ['site']), site.reportsOn(dead, ['exit'])];
  site.run(dead.standby ? 126_000 : 53_000);
  return {
    'the site finds it at once':
      near?.phase === 'down' && near.heardAgo === null && (near.failingFor ?? 0) > 5_000,
    'the exit waits': far?.phase === 'probing' && far.cause === undefined,
    'until the echo is long overdue': site.reportsOn(dead).every(({ phase }) => phase === 'down'),
  };
});

onEveryPair(t, 'after an outage of all paths, none is down before it has failed again', (draw) => {
  const lines = [draw.line(), draw.line()] as const;
  const site = draw.site({ lines });
  site.run(10_000);
  for (const line of lines) line.deadUntil = FOREVER;
  site.run(40_000);
  lines[0].deadUntil = 0;
  site.renew();
  site.run(2_000);
  const phases = () => lines.flatMap((line) => site.reportsOn(line).map(({ phase }) => phase)).join();
  const first = phases();
  site.run(5_000);
  return { [first]: first === 'up,up,probing,probing', [phases()]: phases() === 'up,up,down,down' };
});

onEveryPair(t, 'a standby does not carry because the exit restarts', (draw) => {
  const [active, standby] = [draw.line({ rttMs: 80 }), draw.line({ standby: true, rttMs: 10 })];
  const site = draw.site({ lines: [active, standby] });
  site.run(10_000, BOTH);
  let carries = false;
  const watch = () => {
    carries ||= site.reportsOn(standby).some((report) => report.carries);
  };
  active.deadUntil = standby.deadUntil = site.now() + 6_000;
  site.run(6_000, BOTH, watch);
  site.renew();
  site.run(10_000, BOTH, watch);
  return { 'it never carries': !carries };
});
