import t from 'tap';
import { LinkFallback, type LinkSight } from '../../../../src/engines/iptun/link-fallback.ts';
import { MIN_FULL_DATAGRAM } from '../../../../src/engines/iptun/socket.ts';
import { LINK } from '../../../../src/engines/iptun/totals.ts';

const DIALED = { isDialer: true, isOfInitiator: true };
const ACCEPTED = { isDialer: false, isOfInitiator: false };
const WORKS = { dead: false, failing: 0, overdue: 0 };
const DEAD = { dead: true, failing: 5_000, overdue: 30 };

/** One end of a path. `passes` is the longest trial that UDP answers. */
function createEnd() {
  const fallback = new LinkFallback();
  const totals = { link: LINK.closed as number, trials: 0, echoes: 0, roams: 0 };
  let now = 0;
  return {
    totals,
    takes(origin = DIALED): boolean {
      const isTaken = fallback.takes(now, origin, totals);
      if (isTaken) totals.link = LINK.open;
      return isTaken;
    },
    /** Runs until the first order, or for so long. */
    run(ms: number, { passes = 0, ...sight }: Partial<LinkSight> & { passes?: number } = {}) {
      const began = now;
      let bytes = 0;
      for (; now - began < ms; now += 100) {
        const { order, trials = [] } = fallback.step(now, {
          judge: WORKS,
          totals,
          waits: false,
          isSpare: false,
          ...sight,
        });
        totals.trials += trials.filter(({ size }) => size <= passes).length;
        bytes += trials.reduce((sum, { size }) => sum + size + 28, 0);
        if (order === 'close') totals.link = LINK.closed;
        if (order !== undefined) return { order, after: now - began, bytes };
      }
      return { order: undefined, after: ms, bytes };
    },
  };
}

function createLinked() {
  const end = createEnd();
  end.run(100, { judge: DEAD });
  end.takes();
  end.totals.echoes += 1;
  return end;
}

t.test('a link is dialed only for a dead path that this host can dial and needs', async (t) => {
  t.equal(createEnd().run(9_000).order, undefined);
  t.equal(createEnd().run(9_000, { judge: { ...DEAD, failing: 1_000 } }).order, undefined);
  t.equal(createEnd().run(9_000, { judge: DEAD, waits: true }).order, undefined);
  t.equal(createEnd().run(9_000, { judge: DEAD, isSpare: true }).order, undefined);
  const end = createEnd();
  t.match(end.run(9_000, { judge: DEAD }), { order: 'dial', after: 0 });
  t.match(end.run(9_000, { judge: DEAD }), { order: 'dial', after: 500 });
  end.run(100);
  t.notOk(end.takes(), 'UDP has answered during the dial');
  t.ok(end.takes(ACCEPTED), "the peer's link needs no such reason");
});

t.test('both ends keep the same one of two links that cross', async (t) => {
  const [first, second] = [createLinked(), createEnd()];
  t.notOk(first.takes(ACCEPTED));
  second.run(100, { judge: DEAD });
  t.ok(second.takes({ isDialer: true, isOfInitiator: false }));
  t.ok(second.takes({ isDialer: false, isOfInitiator: true }));
  first.run(4_000);
  t.ok(first.takes(ACCEPTED), 'a later link replaces one that the peer has lost');
});

t.test('the path returns once full datagrams pass, and later after a relapse', async (t) => {
  const end = createLinked();
  const idle = end.run(3_600_000);
  t.equal(idle.order, undefined);
  t.ok(idle.bytes * 24 < 600_000, `trials cost ${idle.bytes * 24} bytes a day`);
  t.equal(
    end.run(600_000, { passes: MIN_FULL_DATAGRAM - 1 }).order,
    undefined,
    'small datagrams are no proof',
  );
  end.run(40_000);
  const returned = end.run(60_000, { passes: MIN_FULL_DATAGRAM });
  t.ok(returned.order === 'close' && returned.after < 16_000, `after ${returned.after} ms`);
  end.run(9_000, { judge: DEAD });
  t.ok(end.takes());
  t.ok(end.run(60_000, { passes: MIN_FULL_DATAGRAM }).after >= 30_000);
});

t.test(
  'a lost link is dialed again at the first overdue echo, and a useless one ever less often',
  async (t) => {
    const end = createLinked();
    end.run(9_000);
    t.equal(end.run(9_000, { judge: DEAD }).order, 'close');
    t.match(end.run(9_000, { judge: { ...WORKS, overdue: 1 } }), { order: 'dial', after: 0 });
    let pause = 0;
    for (let round = 0; round < 8; round += 1) {
      end.takes();
      end.totals.link = LINK.greeting;
      t.match(end.run(9_000), { order: 'close', after: 3_000 });
      pause = end.run(90_000, { judge: DEAD }).after;
    }
    t.equal(pause, 57_000);
  },
);
