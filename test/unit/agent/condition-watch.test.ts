/** A busy host evaluates its conditions rarely. */
import t from 'tap';
import { createConditionWatch } from '../../../src/agent/condition-watch.ts';
import { createHarness } from '../api/harness.ts';

t.test('a condition that one slow evaluation has seen is recorded only if it lasts', async (t) => {
  const agent = createHarness(t);
  await agent.bootstrap();
  const fault = { path: '/data/measurements.db', cause: 'failed' as const };
  let [now, faultUntil, look] = [0, 0, () => {}];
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
    facts: {
      traffic: agent.api.facts.traffic,
      all() {
        now += 100;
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

  // The evaluations are 15 s apart, so some of these glimpses meet one.
  for (let round = 0; round < 30; round += 1) {
    pass(2, true);
    pass(11, false);
  }
  t.equal(count(), 0);
  pass(25, true);
  t.equal(count(), 1);
});
