import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import { createWorkBudget } from '../../../src/api/limits/work-budget.ts';

function budgeted() {
  let now = 0;
  const budget = createWorkBudget({ monotonic: () => now }, () => new Error('too long'));
  function work(ms: number): void {
    budget.spend();
    now += ms;
    budget.spend();
  }
  return { ...budget, work };
}

t.test('work that blocks the event loop is stopped, and stays so', async (t) => {
  const { work, renew } = budgeted();
  work(1_500);
  t.throws(() => work(600), /too long/);
  await nextTurn();
  renew();
  t.throws(() => work(0), /too long/);
});

t.test('work in slices has 30 s for each request', async (t) => {
  const { work, renew } = budgeted();
  for (let second = 0; second < 60; second += 1) {
    if (second === 30) renew();
    work(1_000);
    await nextTurn();
  }
  t.throws(() => work(1), /too long/);
});
