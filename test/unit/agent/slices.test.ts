/** Sliced work gets its share of a busy thread. */
import t from 'tap';
import { inSlices } from '../../../src/scheduling/slices.ts';

function spin(ms: number): void {
  const cpu = () => Object.values(process.threadCpuUsage()).reduce((sum, us) => sum + us / 1_000, 0);
  for (const end = cpu() + ms; cpu() < end;);
}

t.test('a slice grows with the other work of its turn', async (t) => {
  let [turns, isDone] = [0, false];
  function other(): void {
    turns += 1;
    spin(80);
    if (!isDone) setImmediate(other);
  }
  function* work() {
    // It waits for the clock, so that a lack of cores cannot add turns.
    for (let ms = 0; ms < 150; yield) {
      const begun = performance.now();
      spin(0.5);
      ms += performance.now() - begun;
    }
  }
  setImmediate(other);
  await inSlices(work());
  isDone = true;
  t.ok(turns <= 10, `${turns} turns, and slices of 5 ms would need 30`);
});
