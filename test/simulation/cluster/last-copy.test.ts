import t from 'tap';
import { atDesk } from './desk.ts';

const OUTAGES = 7;

t.test('the copy has the damped outages of a branch that is removed while it flaps', (t) =>
  atDesk(t, 'limited', async ({ addService, acts, sleep, settle, call, peers, time }) => {
    await addService('web', 'london', 'hq', '10.91.1.0/24');
    await settle();
    const since = time();
    for (let count = 0; count < OUTAGES; count += 1) {
      const heal = await acts.part('hq', 'london');
      await sleep(12_000);
      await heal();
      await sleep(20_000);
    }
    const request = `/v1/history?${new URLSearchParams({ of: 'web', since, until: time() })}`;
    const { periods } = await call('london', 'GET', request);
    t.equal(periods.filter(({ tcp_only, protocols }) => protocols === 'all' && !tcp_only).length, OUTAGES);
    await sleep(1_000);
    await call('hq', 'DELETE', `/v1/peers/${peers['london']}`);
    const copied = await call(
      'hq',
      'GET',
      `/v1/copies/${peers['london']}/query?${new URLSearchParams({ request })}`,
    );
    const starts = (all) => all.map(({ from }) => from);
    t.strictSame(starts(copied.periods), starts(periods));
  }),
);
