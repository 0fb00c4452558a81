import t from 'tap';
import { PathSize } from '../../../../src/engines/iptun/path-size.ts';
import { createSingle } from '../../../simulation/tunnel/single.ts';

const TICK_MS = 100;

/** The small probes of 30 s after a quiet start, as `time target`. `each` acts for the peer, and answers whether a probe passes. */
function probes(each: (end: ReturnType<typeof createSingle>, now: number) => boolean) {
  const end = createSingle();
  const sent: string[] = [];
  end.tick(-1_100, () => 10);
  end.hear(-1_000);
  for (let now = -1_000; now < 30_000; now += TICK_MS) {
    const passes = now < 0 || each(end, now);
    end.tick(now, ({ size, target }) => {
      if (now >= 0 && size <= 40) sent.push(`${now} ${target}`);
      return passes ? 10 : undefined;
    });
  }
  return sent;
}

t.test('an exit that only answers probes its entry after a silence, for as long as it lasts', async (t) => {
  const heardUntil = (last: number) =>
    probes((end, now) => {
      if (now <= last && now % 3_000 === 0) end.hear(now);
      return now <= last;
    });
  t.strictSame(heardUntil(30_000), ['23900 current']);
  const silent = heardUntil(3_000);
  t.equal(silent[0], '7000 current');
  t.ok(Number.parseFloat(silent.at(-1) ?? '') > 25_000);
  const fresh = silent.findIndex((probe) => probe.endsWith('fresh'));
  t.strictSame(silent.slice(fresh, fresh + 2), ['9100 fresh', '9100 current'], 'the port in use comes last');
});

t.test('the size follows a path that drops long datagrams silently', async (t) => {
  const size = new PathSize();
  size.routed('192.0.2.1', 1500);
  let [now, answered] = [0, 0];
  const echoes = { askedAt: -1, confirmedAt: -1 };
  /** Answers how many probes were sent. */
  function run(seconds: number, arrives: (size: number, nth: number) => boolean): number {
    let count = 0;
    for (const end = now + seconds * 1000; now < end; now += TICK_MS) {
      size.sent(200);
      for (const probe of size.due(now, answered, echoes)) {
        count += 1;
        if (arrives(probe.size, count)) answered = Math.max(answered, probe.ticket);
      }
      if (arrives(40, 0)) echoes.askedAt = echoes.confirmedAt = now;
    }
    return count;
  }
  t.strictSame([run(60, () => true), size.largest], [6, 1472], 'a sound path costs one probe in 10 s');
  run(60, (_, nth) => nth % 3 === 0);
  t.equal(size.largest, 1472, 'loss is not narrowness');
  t.equal(
    run(60, () => false),
    1,
    'a silent path gets no second probe',
  );
  t.equal(size.largest, 1472, 'nor is silence');
  run(13, (one) => one <= 1380);
  t.equal(size.largest, 1372);
  t.ok(run(60, (one) => one <= 1380) <= 6, 'a known narrow path costs no more');
  run(300, () => true);
  t.equal(size.largest, 1472, 'wide again');
  size.routed('192.0.2.1', 1300);
  t.equal(size.largest, 1272, "the kernel's MTU holds at once");
  run(20, (one) => one <= 1272);
  t.equal(size.passes, 'most', 'a longer packet needs fragments, which this path drops');
});
