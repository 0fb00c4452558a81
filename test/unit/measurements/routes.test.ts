/** The bytes and the last use of each route. In this host, a flow's server is the key of its route. */
import { statSync } from 'node:fs';
import Database from 'better-sqlite3';
import t from 'tap';
import type { Counted } from '../../../src/measurements/contract.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { ALWAYS, createHost, download, type Host, NOTHING } from './host.ts';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

const flows = (text: string): Counted => ({ ...NOTHING, flows: [{ serviceId: 'web', text }] });
const use = (route: string, bytes: number) => flows(`0a010002 ${route} 6 443 ${bytes},`);
const usage = (host: Host, route: string, since = 0) => host.measurements.routeUsage('web')(route, since);
const unusedDays = (host: Host, route: string) => Math.floor(usage(host, route).unused_seconds / 86_400);

async function passDays(host: Host, days: number, traffic = NOTHING): Promise<void> {
  for (let left = days; left > 0; left -= 1) await host.pass(DAY, traffic);
}

t.test('a route has the bytes of a week and its last use, across restarts', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.pass(HOUR);
  await passDays(host, 10, use('a', 100));
  await host.stop();
  host.now += 5_000;
  await host.start();
  await host.pass(2_000, use('a', 1));
  await host.pass(2 * MINUTE);
  t.strictSame(usage(host, 'a'), {
    bytes: 701,
    measured_seconds: 6 * 86_400 + 3_600 + 122,
    last_used_at: new Date(host.now - 2 * MINUTE).toISOString(),
    unused_seconds: 120,
  });
  await passDays(host, 90);
  t.has(usage(host, 'a'), { bytes: 0 });
  t.strictSame([unusedDays(host, 'a'), unusedDays(host, 'b')], [90, 100], 'a restart ends no unused time');
  t.has(usage(host, 'b', host.now - HOUR), {
    measured_seconds: 3_600,
    unused_seconds: 3_600,
    last_used_at: null,
  });
});

t.test('a branch has its traffic with each other branch, and no sum counts it twice', async (t) => {
  const host = createHost(t);
  await host.start();
  const traffic = {
    ...download(1_500_000),
    ...{ flows: flows('01 site1 6 443 1000000,01 site2 6 443 500000,').flows },
  };
  for (let left = 60; left > 0; left -= 1) await host.pass(2_000, traffic);
  const rateOf = () => atOnce(host.measurements.series('rome', ALWAYS, 'site1')).between_branches.at(-1);
  t.equal(rateOf(), 4e6);
  await host.stop();
  await host.start();
  t.equal(rateOf(), 4e6, 'also from the file');
  t.match(host.usage({ by: 'peer' }), {
    uplinks: undefined,
    total: { sent_bytes: 0, line_sent_bytes: 0, received_bytes: 9e7 },
  });
});

t.test('a recent period has exactly its own clients', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.pass(2_000, download(5, '10.1.0.5'));
  await host.pass(2_000, download(7, '10.1.0.7'));
  await host.pass(2_000, download(9, '10.1.0.9'));
  const { rows } = host.usage({
    by: 'client',
    exact: true,
    since: host.now - 4_000,
    until: host.now - 2_000,
  });
  t.match(rows, { length: 1, 0: { key: '10.1.0.7', download_bytes: 7 } });
});

t.test('a use under a clock that was ahead does not lie in the future', async (t) => {
  const host = createHost(t);
  await host.start();
  host.now += DAY;
  await host.pass(2_000, use('a', 1));
  host.now -= DAY;
  await host.pass(MINUTE);
  t.has(usage(host, 'a'), { last_used_at: new Date(host.now).toISOString(), unused_seconds: 0 });
});

const UNMEASURED: Readonly<Record<string, (host: Host) => Promise<unknown>>> = {
  'a long stop': async (host) => {
    await host.stop();
    host.now += DAY;
    await host.start();
  },
  'a short run of an older release': async (host) => {
    await host.stop();
    host.lastStart = host.now + 1_000;
    host.now += 5_000;
    await host.start();
  },
  'a jump of the clock': (host) => {
    host.now += 100 * DAY;
    return host.pass(2_000);
  },
  'flows that an engine had no room for': (host) => host.pass(2_000, flows('?,')),
};
for (const [name, interrupt] of Object.entries(UNMEASURED))
  t.test(`${name} is no time without use`, async (t) => {
    const host = createHost(t);
    await host.start();
    await passDays(host, 100);
    await interrupt(host);
    t.equal(unusedDays(host, 'a'), 0);
    await passDays(host, 3);
    await host.stop();
    await host.start();
    t.equal(unusedDays(host, 'a'), 3);
  });

t.test(
  'the first use of a day is saved within a minute, and an idle host writes no more often',
  async (t) => {
    const host = createHost(t);
    await host.start();
    await host.passMinutes(2);
    const idle = host.onDisk();
    await host.passMinutes(10);
    t.ok(host.onDisk().equals(idle));
    await host.pass(2_000, use('rarely-used', 0));
    await host.passMinutes(1);
    t.ok(host.onDisk().includes('rarely-used'));
  },
);

t.test('a file of 1.7 keeps its figures and its format, and deleted routes leave it', async (t) => {
  const host = createHost(t);
  const inFile = <Result>(read: (db: Database.Database) => Result): Result => {
    const db = new Database(host.path);
    const result = read(db);
    db.close();
    return result;
  };
  await host.start();
  await host.passMinutes(2, download(1_000));
  const { rows } = host.usage();
  await host.stop();
  inFile((db) => db.exec('DROP TABLE route_uses; DROP TABLE route_spans'));
  await host.start();
  t.strictSame(host.usage().rows, rows);

  const ROUTES = 5_000;
  for (const set of ['A', 'B', 'C']) {
    host.isLive = (key) => key.startsWith(`rte_${set}`);
    const text = Array.from(
      { length: ROUTES },
      (_, n) => `0a010002 rte_${set}${String(n).padStart(25, '0')} 6 443 5000000000,`,
    );
    await passDays(host, 2, flows(text.join('')));
  }
  await host.stop();
  t.equal(
    inFile((db) => db.pragma('user_version', { simple: true })),
    1,
  );
  t.equal(
    inFile((db) => db.prepare('SELECT count(*) FROM route_uses').pluck().get()),
    ROUTES,
  );
  t.ok(statSync(host.path).size < ROUTES * 250, `${statSync(host.path).size} bytes`);
});
