/** A busy host, and one at rest, evaluate their conditions rarely. */
import t, { type Test } from 'tap';
import { createConditionWatch } from '../../../src/agent/condition-watch.ts';
import { createHarness } from '../api/harness.ts';

async function watched(t: Test, costMs: number, isIdle = () => false) {
  const agent = createHarness(t);
  await agent.bootstrap();
  const fault = { path: '/data/measurements.db', cause: 'failed' as const };
  let [now, faultUntil, evaluations, look] = [0, 0, 0, () => {}];
  const recorded: string[] = [];
  createConditionWatch({
    clock: {
      now: () => now,
      monotonic: () => now,
      after(_, run) {
        look = run;
        return () => {};
      },
    },
    host: agent.log.origin,
    isIdle,
    facts: {
      traffic: agent.api.facts.traffic,
      all() {
        now += costMs;
        evaluations += 1;
        return { ...agent.api.facts.all(), measurementFault: now < faultUntil ? fault : null };
      },
    },
    record: (events) => recorded.push(...events.map((one) => JSON.stringify(one))),
    recordAtOnce() {},
    logger: { warn: (fields) => t.fail('no warning', fields) },
  }).start();
  function pass(seconds: number, isFaulty: boolean): void {
    for (let left = seconds; left > 0; left -= 1) {
      now += 1_000;
      faultUntil = isFaulty ? now + 1_000 : 0;
      look();
    }
  }
  const count = () => recorded.filter((one) => /condition.began.*measurements/.test(one)).length;
  return { pass, count, evaluations: () => evaluations };
}

t.test('a condition that one slow evaluation has seen is recorded only if it lasts', async (t) => {
  const { pass, count } = await watched(t, 100);
  // The evaluations are 15 s apart, so some of these glimpses meet one.
  for (let round = 0; round < 30; round += 1) {
    pass(2, true);
    pass(11, false);
  }
  t.equal(count(), 0);
  pass(25, true);
  t.equal(count(), 1);
});

t.test('a few slow evaluations do not delay the next, but many do', async (t) => {
  const { pass, evaluations } = await watched(t, 100);
  pass(10, false);
  t.equal(evaluations(), 5);
  pass(300, false);
  const before = evaluations();
  pass(150, false);
  t.equal(evaluations() - before, 10);
});

t.test('a host at rest evaluates every 5 s, and still records a condition that lasts 10 s', async (t) => {
  const { pass, count, evaluations } = await watched(t, 0);
  pass(100, false);
  const before = evaluations();
  pass(100, false);
  t.equal(evaluations() - before, 20);
  pass(11, true);
  t.equal(count(), 1);
});

t.test('an idle host evaluates every 15 s, and at once when it has traffic or an event', async (t) => {
  let isIdle = true;
  const { pass, count, evaluations } = await watched(t, 0, () => isIdle);
  pass(100, false);
  const before = evaluations();
  pass(150, false);
  t.equal(evaluations() - before, 10);
  pass(21, true);
  t.equal(count(), 1);
  pass(100, false);
  for (const last = evaluations(); evaluations() === last;) pass(1, false);
  pass(6, false);
  const asleep = evaluations();
  isIdle = false;
  pass(1, false);
  t.equal(evaluations(), asleep + 1);
});
