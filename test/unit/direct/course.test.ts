import t from 'tap';
import { candidatesOf, knocksFor } from '../../../src/direct/candidates.ts';
import { Comparison } from '../../../src/direct/comparison.ts';
import { Course, type Sight } from '../../../src/direct/course.ts';

const HUB = { rttMs: 180, loss: 0 };
const NONE: Sight = {
  ...{ isLinked: false, ban: undefined, direct: undefined },
  ...{ heardAgoMs: Infinity, gaps: 0, carriesTcp: false, hub: HUB },
};
const WORKS: Sight = { ...NONE, direct: { rttMs: 2, loss: 0 }, heardAgoMs: 0, carriesTcp: true };

/** Looks once a second, and gives the seconds at which it has offered. */
function play(course: Course, from: number, until: number, sight: Sight, { isBusy = true } = {}): number[] {
  const offers = [];
  for (let second = from; second < until; second += 1) {
    const now = second * 1_000;
    if (isBusy) course.use(now);
    course.observe(now, sight);
    if (!course.wantsToOffer(now, sight)) continue;
    course.offer(now, sight.isLinked);
    offers.push(second);
  }
  return offers;
}

function opened(): Course {
  const course = new Course(0, false);
  play(course, 0, 1, NONE);
  course.answer(1_000);
  play(course, 1, 2, WORKS);
  return course;
}

t.test("a path is chosen only after the peer's offer, and when it carries both planes", async (t) => {
  const course = new Course(0, false);
  t.strictSame(play(course, 0, 3, WORKS), [0]);
  t.equal(course.reason(3_000, WORKS), 'searching', 'the peer may lack its rules');
  course.answer(3_000);
  play(course, 3, 4, { ...WORKS, heardAgoMs: 60_000 });
  t.equal(course.reason(4_000, WORKS), 'searching', 'the tunnel is that of an earlier path');
  play(course, 4, 5, { ...WORKS, carriesTcp: false });
  t.equal(course.reason(5_000, WORKS), 'searching');
  play(course, 5, 6, WORKS);
  t.equal(course.reason(6_000, WORKS), 'better');
});

t.test('failed searches back off, and hold nothing meanwhile', async (t) => {
  const course = new Course(0, false);
  const offers = play(course, 0, 86_400, NONE);
  t.strictSame(offers.slice(0, 4), [0, 30, 75, 150]);
  t.ok(offers.length < 60, `${offers.length} searches a day`);
  t.equal(course.reason(86_400_000, NONE), 'not_found');
  t.equal(course.isHeld, course.phase === 'meeting');
  t.strictSame(play(course, 86_420, 100_000, NONE, { isBusy: false }), [], 'a quiet pair makes none');
  t.ok(course.isOver(100_000_000));
});

t.test('a quiet path loses its route before its rules', async (t) => {
  const course = opened();
  t.strictSame(play(course, 2, 182, WORKS, { isBusy: false }), []);
  t.strictSame([course.reason(182_000, WORKS), course.isHeld], ['quiet', true]);
  play(course, 182, 212, WORKS, { isBusy: false });
  t.ok(course.isOver(212_000));
});

t.test('a failed path is left at once, and needs a new meeting unless no hub is left', async (t) => {
  const course = opened();
  t.strictSame(play(course, 2, 3, NONE), [2]);
  play(course, 3, 12, WORKS);
  t.equal(course.reason(12_000, WORKS), 'failed');
  play(course, 12, 13, { ...WORKS, hub: undefined });
  t.equal(course.reason(13_000, WORKS), 'better');
});

t.test('neither end sends into a path that the other has dropped', async (t) => {
  const slow = new Course(0, false);
  play(slow, 0, 20, { ...WORKS, carriesTcp: false });
  t.strictSame([slow.reason(20_000, WORKS), slow.isHeld], ['no_tcp', true], 'the peer may have been faster');
  const unanswered = opened();
  play(unanswered, 2, 182, WORKS);
  t.equal(
    unanswered.reason(182_000, WORKS),
    'searching',
    'its traffic took the hub, and its offers were lost',
  );
});

t.test('connections wait for a peer that is down, but not for a path that is gone', async (t) => {
  const releasedAt = (isAnswered: boolean) => {
    const course = opened();
    for (let second = 2; ; second += 1) {
      play(course, second, second + 1, { ...NONE, heardAgoMs: (second - 2) * 1_000 });
      if (isAnswered) course.answer(second * 1_000);
      if (!course.isHeld) return second - 2;
    }
  };
  t.equal(releasedAt(true), 25);
  t.ok(releasedAt(false) >= 300);
});

t.test('a path that keeps failing returns within a minute, and says why it waits', async (t) => {
  const course = opened();
  for (let from = 2; from < 1_000; from += 100) {
    play(course, from, from + 1, NONE);
    course.answer(from * 1_000);
    play(course, from + 1, from + 3, WORKS);
    t.equal(course.reason((from + 3) * 1_000, WORKS), 'recovering');
    play(course, from + 3, from + 45, WORKS);
    t.equal(course.reason((from + 45) * 1_000, WORKS), 'better');
  }
});

t.test('a ban ends the choice and the offers, but not for a link', async (t) => {
  const off = { ...WORKS, ban: 'off' } as const;
  const course = opened();
  t.strictSame(play(course, 2, 200, off), []);
  t.equal(course.reason(200_000, off), 'off');
  const [link, linked] = [new Course(0, true), { ...off, isLinked: true }];
  play(link, 0, 1_000, linked, { isBusy: false });
  t.strictSame([link.reason(1_000_000, linked), link.isHeld], ['better', false]);
});

t.test('the comparison weighs loss and delay, and does not flap', async (t) => {
  const choices = (qualityAt: (second: number) => { rttMs: number; loss: number }, seconds: number) => {
    const comparison = new Comparison();
    return Array.from({ length: seconds }, (_, second) => {
      comparison.observe(second * 1_000, qualityAt(second), HUB);
      return comparison.objection;
    });
  };
  const switches = (all: readonly unknown[]) => all.filter((one, at) => at > 0 && one !== all[at - 1]).length;
  t.strictSame(
    choices(() => ({ rttMs: 2, loss: 0.5 }), 1),
    ['lossy'],
  );
  t.strictSame(
    choices(() => ({ rttMs: 300, loss: 0 }), 1),
    ['slower'],
  );
  t.strictSame(
    choices(() => ({ rttMs: 190, loss: 0.02 }), 1),
    [undefined],
    'a tie spares the hub',
  );
  t.equal(switches(choices((at) => ({ rttMs: at % 10 < 8 ? 2 : 900, loss: 0 }), 600)), 0, 'a short queue');
  const swinging = switches(choices((at) => ({ rttMs: 2, loss: at % 40 < 20 ? 0 : 0.5 }), 3_600));
  t.ok(swinging <= 8, `a path that swings every 20 s is switched ${swinging} times an hour`);
});

t.test('a member can cause only a few small datagrams to an address of its choice', async (t) => {
  const offer = { tunnel_port: 53, relay_port: 53, is_answer: false };
  const seen = { ip: '198.51.100.7', tunnel_port: 4000, relay_port: 4001, rtt_ms: 1, loss: 0 };
  const ipsOf = (addresses: string[], own_ip = '198.51.100.9') =>
    candidatesOf({ peer: '', offer: { ...offer, addresses }, seen, own_ip }, undefined).map(({ ip }) => ip);
  t.strictSame(ipsOf(['192.168.1.2', '::1']), [seen.ip, seen.ip]);
  t.strictSame(ipsOf(['169.254.169.254', 'fe80::1'], seen.ip), [seen.ip, seen.ip]);
  t.strictSame(ipsOf(['...', '::ffff:7f00:1']), [seen.ip, seen.ip]);
  t.strictSame(ipsOf(['192.168.1.2'], seen.ip), ['192.168.1.2', seen.ip, seen.ip], 'the same router');
  t.equal(knocksFor([{ ip: '203.0.113.1', ...offer }]).length, 5);
  const course = new Course(0, false);
  const followed = Array.from({ length: 60_000 }, (_, at) => course.admits(at * 10)).filter(Boolean).length;
  t.equal(followed, 4 + 19, 'offers that are followed in ten minutes');
});
