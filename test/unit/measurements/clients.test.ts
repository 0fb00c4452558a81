/** Only the largest clients are kept, and their addresses leave the disk when they expire. */
import t from 'tap';
import type { Counted } from '../../../src/measurements/contract.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../src/measurements/interval.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { ALWAYS, createHost, download, type Host, START } from './host.ts';

function crowd(
  clients: readonly (readonly [serviceId: string, address: string, received: number])[],
): Counted {
  const rows = clients.map(
    ([serviceId, address, received]) => ({ serviceId, side: 'entry', address, sent: 0, received }) as const,
  );
  return {
    services: rows.map((row) => ({ ...row, peerId: 'far', protocol: 'tcp' })),
    clients: rows,
    lines: [],
  };
}

t.test('a client counts as recent for a minute', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.passMinutes(1, crowd([['web', '192.0.2.1', 7]]));
  t.match(host.measurements.recentClients(), { length: 1, 0: { service: 'web', address: '192.0.2.1' } });
  await host.passMinutes(2, crowd([]));
  t.strictSame(host.measurements.recentClients(), []);
});

t.test('the largest are named, also those of a small service, and the rest is one sum', async (t) => {
  const host = createHost(t);
  await host.start();
  const many = Array.from({ length: 300 }, (_, n) => ['web', `2001:db8::${n}`, 1e6 + n] as const);
  await host.passMinutes(2, crowd([...many, ['mail', '192.0.2.1', 7]]));
  const { rows, total } = host.usage({ by: 'client', limit: 1_000 });
  t.equal(rows.length, 101);
  t.match(rows[0], {
    key: '2001:db8::299',
    received_bytes: 2 * (1e6 + 299),
    connections: null,
    line_sent_bytes: null,
  });
  t.match(rows.slice(-2), [{ key: '192.0.2.1', received_bytes: 14 }, { key: null }]);
  t.equal(
    rows.reduce((sum, row) => sum + row.received_bytes, 0),
    total.received_bytes,
  );
  t.same(
    host.usage({ by: 'client', serviceId: 'mail' }).rows.map(({ key }) => key),
    ['192.0.2.1'],
  );
  t.same(
    host
      .speed(ALWAYS)
      .clients.map(({ address }) => address)
      .slice(-2),
    ['2001:db8::290', null],
  );
  t.same(
    host.measurements
      .clientsNow(1, true)
      .clients.map((one) => [one.service_id, one.address, one.download_mbps]),
    [
      ['web', '2001:db8::299', 0.133],
      ['web', null, 39.9],
      ['mail', null, 9.33e-7],
    ],
  );
});

const hoursOnDisk = (host: Host): number[] => [
  ...new Set(
    [
      ...host
        .onDisk()
        .toString('latin1')
        .matchAll(/2001:db8:(\d+):/g),
    ].map(([, hour]) => Number(hour)),
  ),
];

t.test('no byte of an expired address stays in the file or its WAL', async (t) => {
  const host = createHost(t);
  const random = seededRandom(1);
  const below = (bound: number) => Math.floor(random.fraction() * bound);
  host.clientDays = 1;
  await host.start();
  const late = [];
  for (let hour = 0; hour < 300; hour += 1) {
    host.now = START + hour * HOUR_MS;
    // Rows of many sizes make SQLite move them between pages.
    for (let minutes = 1 + below(20); minutes > 0; minutes -= 1)
      await host.pass(
        MINUTE_MS,
        crowd(
          Array.from({ length: 1 + below(2 ** below(7)) }, (_, n) => [
            'web',
            `2001:db8:${hour}::${n}`,
            1 + below(1e6),
          ]),
        ),
      );
    const oldest = Math.min(...hoursOnDisk(host));
    if (oldest !== Math.max(0, hour - 24)) late.push({ hour, oldest });
  }
  t.same(late, []);
  const stateOf = (since: number, until: number) => host.usage({ by: 'client', since, until }).clients;
  t.same(
    [stateOf(host.now - DAY_MS, host.now), stateOf(START, host.now), stateOf(START, START + DAY_MS)],
    ['kept', 'partly_expired', 'expired'],
  );

  const { total } = host.usage();
  await host.stop();
  host.now += 2 * DAY_MS;
  await host.start();
  t.same(hoursOnDisk(host), [], 'after two days without an agent');
  t.same(host.usage().total, total);
});

t.test('0 days deletes the stored addresses and shows no new one', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.passMinutes(130, download(1_000, '2001:db8:1::1'));
  await host.stop();
  t.same(hoursOnDisk(host), [1]);
  host.clientDays = 0;
  await host.start();
  await host.passMinutes(2, download(1_000, '2001:db8:2::1'));
  t.same(hoursOnDisk(host), []);
  t.match(host.usage({ by: 'client' }), { clients: 'off', rows: [{ key: null, received_bytes: 132_000 }] });
  for (const { clients_kept, clients } of [host.speed(ALWAYS), host.measurements.clientsNow(9, true)])
    t.same([clients_kept, clients], ['off', []]);
  await host.stop();
  host.clientDays = 30;
  await host.start();
  t.equal(host.usage({ by: 'client' }).clients, 'expired');
});
