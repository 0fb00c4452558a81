/** The budget of the measurements, scaled up from a few hours. budget.long.test.ts has the full size. */
import t from 'tap';
import { createBusyHost } from './busy-host.ts';

t.test('50 busy services, 1,000 clients and a scan', async (t) => {
  const busy = await createBusyHost(t);
  await busy.passHours(1);
  const writes = await busy.busyWrites(120, 700);
  t.ok(writes < 70, `${writes.toFixed(1)} MB a day, before rows expire`);
  await busy.host.stop();
  await busy.host.start();
  // A week of minutes with clients, and 13 months of hours, which take half of that without them.
  const megabytes = (busy.megabytes() / 123) * (10_080 + 9_528 / 2);
  t.ok(megabytes < 200, `${megabytes.toFixed(1)} MB in 13 months`);
  const idle = await busy.idleWrites(360);
  t.ok(idle < 3, `${idle.toFixed(1)} MB on an idle day`);
  const states = new Set<string>();
  for (let minute = 0; minute < 180; minute += 1) {
    await busy.idleWrites(1);
    states.add(busy.host.onDisk().toString('latin1'));
  }
  t.ok(states.size <= 4, `the files change ${states.size - 1} times in three idle hours`);
});
