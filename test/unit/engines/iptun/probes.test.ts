import t from 'tap';
import { Liveness } from '../../../../src/engines/iptun/liveness.ts';
import { PathSize } from '../../../../src/engines/iptun/path-size.ts';

const TICK_MS = 100;

/** The probes of the first 20 s, as `time target`. */
function probes(each: (liveness: Liveness, now: number) => void, answersProbes = false): string[] {
  const liveness = new Liveness();
  const sent: string[] = [];
  for (let now = 0; now < 20_000; now += TICK_MS) {
    each(liveness, now);
    sent.push(...liveness.due(now, answersProbes).map((target) => `${now} ${target}`));
  }
  return sent;
}

t.test('only a silent peer is probed, and its configured address only after the current one', async (t) => {
  const answering = probes((liveness, now) => {
    liveness.sent(now);
    if (now % 500 === 0) liveness.heard(now);
  });
  t.strictSame(answering, []);
  t.strictSame(
    probes((liveness, now) => now === 0 && liveness.sent(now)),
    ['1000 current', '2000 configured', '2000 current', '4000 configured', '4000 current'],
  );
  t.equal(
    probes((liveness, now) => liveness.sent(now)).at(-2),
    '16000 configured',
    'as long as packets flow',
  );
});

t.test('an exit that only answers probes its entry after a silence, for as long as it lasts', async (t) => {
  const heardUntil = (end: number) =>
    probes((liveness, now) => {
      if (now === 0) liveness.sent(now);
      if (now <= end && now % 3_000 === 0) liveness.heard(now);
    }, true).filter((probe) => probe.endsWith('current'));
  t.strictSame(heardUntil(20_000), []);
  t.strictSame(heardUntil(3_000).map(Number.parseFloat), [7_000, 8_000, 10_000, 13_000, 17_000]);
});

t.test('the size follows a path that drops long datagrams silently', async (t) => {
  const size = new PathSize();
  size.routed('192.0.2.1', 1500);
  let [now, answered] = [0, 0];
  /** Answers how many probes were sent. */
  function run(seconds: number, arrives: (size: number, nth: number) => boolean): number {
    let count = 0;
    for (const end = now + seconds * 1000; now < end; now += TICK_MS) {
      size.sent();
      for (const probe of size.due(now, answered)) {
        count += 1;
        if (arrives(probe.size, count)) answered = Math.max(answered, probe.ticket);
      }
    }
    return count;
  }
  t.strictSame(size.due(now, answered), [], 'idle');
  t.strictSame([run(60, () => true), size.largest], [6, 1472], 'a sound path costs one probe in 10 s');
  run(60, (_, nth) => nth % 3 === 0);
  t.equal(size.largest, 1472, 'loss is not narrowness');
  run(60, () => false);
  t.equal(size.largest, 1472, 'nor is silence');
  run(13, (one) => one <= 1380);
  t.equal(size.largest, 1372);
  t.ok(run(60, (one) => one <= 1380) <= 6, 'a known narrow path costs no more');
  run(300, () => true);
  t.equal(size.largest, 1472, 'wide again');
  size.routed('192.0.2.1', 1300);
  t.equal(size.largest, 1272, "the kernel's MTU holds at once");
});
