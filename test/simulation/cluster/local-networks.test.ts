/** A host's attached networks are in its log, so every question about the past has them. */
import { writeFileSync } from 'node:fs';
import t from 'tap';
import { atDesk } from './desk.ts';

const BRIDGE = 'br-0123456789ab';
const REJECT = { on_failure: 'reject' };

const recordsOf = async ({ call }) =>
  (await call('hq', 'GET', '/v1/events?type=networks.changed&limit=1000')).events;

t.test('a bridge that takes part of a route is a condition, a period and a difference', (t) =>
  atDesk(t, 'full', async (desk) => {
    const { addService, acts, call, json, show, settle, sleep, time, snapshot, world } = desk;
    await addService('web', 'hq', 'london', '172.18.0.0/15', REJECT);
    await sleep(40_000);
    await world.host('hq').addAddresses('docker0', ['172.17.0.1/16']);
    await settle();
    t.strictSame(await recordsOf(desk), [], 'a network outside the routes is no event');

    const before = time();
    await settle();
    const remove = await world.host('hq').addAddresses(BRIDGE, ['172.18.0.1/16']);
    await sleep(30_000);
    const during = time();
    for (const line of ['status', 'services list', 'which 172.18.0.2', 'which 172.19.0.2'])
      await show('hq', line);
    const { conditions } = await call('hq', 'GET', '/v1/cluster/status');
    t.match(
      conditions.find(({ code }) => code === 'service-network-local'),
      {
        text: BRIDGE,
        remedy: /docker network inspect 0123456789ab.*--include-local.*--except 172\.18\.0\.0\/16/s,
      },
    );
    await settle();
    await acts.restart('hq');
    await settle();
    await remove();
    await sleep(40_000);

    const causeAt = async (address: string, at: string) =>
      (await json('hq', `which ${address} --at ${at}`)).verdict.cause;
    t.strictSame(
      [
        await causeAt('172.18.0.2', before),
        await causeAt('172.18.0.2', during),
        await causeAt('172.19.0.2', during),
        await causeAt('172.18.0.2', time()),
      ],
      [null, 'local_network', null, null],
    );
    const periodsOf = async (thing: string) =>
      (await json('hq', `history ${thing}`)).periods.filter(({ cause }) => cause === 'local_network');
    t.equal((await periodsOf('172.18.0.2')).length, 1, 'one period, across the restart');
    t.strictSame(await periodsOf('172.19.0.2'), [], 'the rest of the route has none');
    t.equal((await recordsOf(desk)).length, 2, 'a restart writes no event');
    t.match((await json('hq', `replay --until ${during}`)).networks, [{ interface: BRIDGE }]);
    for (const line of [
      `which 172.18.0.2 --at ${during}`,
      `replay --diff-with ${before} --until ${during}`,
      'history',
    ])
      await show('hq', line);
    snapshot('traffic/local-network');
  }),
);

t.test('a summary spares the site without an alarm, and churn costs few events', (t) =>
  atDesk(t, 'full', async (desk) => {
    const { addService, call, json, run, settle, sleep, time, world } = desk;
    await run('hq', 'peers update hq --client-networks 10.91.1.0/24,10.91.20.0/24 --yes');
    const path = await addService('all', 'hq', 'london', '0.0.0.0/0');
    await settle();
    t.match(await json('hq', 'which 10.91.20.9'), { service: null, local: /client network/ });
    const alarms = async () =>
      (await call('hq', 'GET', '/v1/cluster/status')).conditions
        .map(({ code }) => code)
        .filter((code) => /^service-/.test(code));
    t.strictSame(await alarms(), []);

    let during = '';
    for (let n = 0; n < 40; n += 1) {
      const remove = await world
        .host('hq')
        .addAddresses(`br-${String(n).padStart(12, '0')}`, [`172.${18 + (n % 3)}.0.1/16`]);
      await sleep(2_000);
      during = time();
      await sleep(2_000);
      await remove();
      await sleep(2_000);
    }
    t.ok((await recordsOf(desk)).length <= 10, 'for 80 changes');
    t.match((await json('hq', `which 172.18.0.2 --at ${during}`)).past, { route: null });
    await sleep(660_000);
    t.ok((await json('hq', `which 172.18.0.2 --at ${time()}`)).past.route, 'the record catches up');
    t.strictSame(
      (await json('hq', 'history all')).periods.filter(({ cause }) => cause === 'local_network'),
      [],
    );

    await call('hq', 'PUT', `${path}/routes/1`, { include_site: null });
    await settle();
    t.strictSame(await alarms(), ['service-takes-site'], 'a route of 1.9');
    t.ok((await json('hq', 'which 10.91.20.9')).service, 'keeps its meaning');
    writeFileSync(desk.file('cluster.yaml'), (await run('hq', 'compose export')).stdout);
    t.strictSame((await json('hq', 'compose diff ./cluster.yaml')).changes, [], 'also in a file');
    await call('hq', 'DELETE', `${path}/routes/1`);
    await run('hq', 'compose rollback --yes');
    const [, restored] = (await call('hq', 'GET', path)).routes;
    t.match(restored, { dest_cidr: '0.0.0.0/0', include_site: null }, 'and after a rollback');
  }),
);

t.test('a flapping address is damped, and keeps every period', (t) =>
  atDesk(t, 'full', async (desk) => {
    const { addService, json, settle, sleep, time, world } = desk;
    await addService('web', 'hq', 'london', '10.2.0.0/24', REJECT);
    await settle();
    const moments: string[] = [];
    for (let n = 0; n < 20; n += 1) {
      const remove = await world.host('hq').addAddresses('lan0', ['10.2.0.77/25']);
      for (const act of [remove, () => undefined]) {
        await sleep(2_000);
        moments.push(time());
        await sleep(2_000);
        await act();
      }
    }
    for (const waitMs of [0, 700_000]) {
      await sleep(waitMs);
      t.ok((await recordsOf(desk)).length <= 13);
      const { periods } = await json('hq', 'history web');
      t.equal(periods.filter(({ cause, until }) => cause === 'local_network' && until).length, 20);
      for (const [at, moment] of moments.slice(-4).entries()) {
        const { verdict, period } = await json('hq', `which 10.2.0.2 --at ${moment}`);
        t.strictSame([verdict.cause, period?.cause ?? null], Array(2).fill(at % 2 ? null : 'local_network'));
      }
    }
  }),
);
