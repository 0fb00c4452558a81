import t from 'tap';
import { createSweeps } from '../../../src/reconcilers/sweeps.ts';

t.test('changes during a sweep share the next one', async (t) => {
  const sweeps = createSweeps();
  const ran: number[] = [];
  for (const change of [1, 2, 3, 4]) sweeps.start(async () => void ran.push(change));
  await sweeps.finished();
  t.strictSame(ran, [1, 4]);
});

t.test('a failed sweep is repeated until it succeeds', async (t) => {
  const sweeps = createSweeps();
  let runs = 0;
  sweeps.start(async () => {
    if (++runs < 3) throw new Error('no memory');
  });
  await sweeps.finished();
  await t.rejects(sweeps.repeatFailed(), /no memory/);
  await sweeps.repeatFailed();
  await sweeps.repeatFailed();
  t.equal(runs, 3);
});
