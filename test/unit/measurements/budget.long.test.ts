/** The budget of the measurements at full size: 13 months, and then a scan from a million addresses. */
import t from 'tap';
import { createBusyHost } from './busy-host.ts';

t.test('50 busy services and 1,000 clients', { timeout: 1_800_000 }, async (t) => {
  const busy = await createBusyHost(t);
  await busy.passHours(397 * 24);
  await busy.busyWrites(7 * 1_440);
  for (const [name, scanning] of [
    ['a busy day', 0],
    ['a day with a scan', 700],
  ] as const) {
    const writes = await busy.busyWrites(1_440, scanning);
    t.ok(writes < 100, `${name} writes ${writes.toFixed(1)} MB`);
    t.ok(busy.megabytes() < 200, `the file has ${busy.megabytes().toFixed(1)} MB`);
    for (const [answer, ms] of Object.entries(busy.answerMs(31)))
      t.ok(ms < 1_000, `a month, ${answer}: ${ms} ms`);
  }
  t.equal(busy.host.usage({ since: busy.host.now - 396 * 86_400_000 }).measured_ms, 396 * 86_400_000);
  t.same(busy.host.warnings, []);
});
