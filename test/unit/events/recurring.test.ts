import t from 'tap';
import { recurring } from '../../../src/scheduling/recurring.ts';
import { createVirtualClock } from '../engines/tproxy/virtual-clock.ts';

t.test('looks come one interval apart, between start and stop', async (t) => {
  const clock = createVirtualClock();
  const at: number[] = [];
  const looks = recurring(clock, 100, () => at.push(clock.monotonic()));
  clock.advance(1_000);
  looks.start();
  looks.start();
  clock.advance(250);
  t.same(at, [1_100, 1_200]);
  looks.stop();
  looks.stop();
  clock.advance(1_000);
  t.same(at, [1_100, 1_200]);
  t.equal(clock.pending(), 0);
  looks.start();
  clock.advance(150);
  t.equal(at.length, 3, 'started again');
});

t.test('looks that began apart share one timer, and one of them can stop alone', async (t) => {
  const clock = createVirtualClock();
  const seen: string[] = [];
  const every = (ms: number) => recurring(clock, ms, () => seen.push(`${ms} at ${clock.monotonic()}`));
  const [fast, slow] = [every(100), every(200)];
  clock.advance(30);
  slow.start();
  clock.advance(40);
  fast.start();
  t.equal(clock.pending(), 1);
  clock.advance(280);
  fast.stop();
  clock.advance(100);
  t.same(seen, ['200 at 200', '100 at 200', '100 at 300', '200 at 400']);
});

t.test('a look that stops them is the last one', async (t) => {
  const clock = createVirtualClock();
  let seen = 0;
  const looks = recurring(clock, 1, () => {
    seen += 1;
    looks.stop();
  });
  looks.start();
  clock.advance(10);
  t.equal(seen, 1);
  t.equal(clock.pending(), 0);
});

t.test('a look that starts them anew does so once', async (t) => {
  const clock = createVirtualClock();
  const looks = recurring(clock, 1, () => {
    looks.stop();
    looks.start();
  });
  looks.start();
  clock.advance(10);
  t.equal(clock.pending(), 1);
});

t.test('a look that is put off holds up no other, and a stop cancels it', async (t) => {
  const clock = createVirtualClock();
  const [seen, waiting]: [string[], (() => void)[]] = [[], []];
  const patient = recurring(
    clock,
    100,
    () => seen.push('patient'),
    (run) => waiting.push(run),
  );
  patient.start();
  recurring(clock, 100, () => seen.push('other')).start();
  t.equal(clock.pending(), 1);
  clock.advance(250);
  t.same([seen, waiting.length], [['other', 'other'], 1]);
  waiting.pop()?.();
  t.equal(seen.at(-1), 'patient');
  clock.advance(150);
  patient.stop();
  waiting.pop()?.();
  clock.advance(100);
  t.same([seen.filter((one) => one === 'patient').length, waiting.length], [1, 0]);
});
