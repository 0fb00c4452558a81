/** Plots, days and the line in the answers about measured traffic. */
import t from 'tap';
import { NO_FLOWS, NO_STATS } from '../../../src/engines/tproxy/contract.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../src/measurements/interval.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { direction } from '../engines/line/direction.ts';
import { ALWAYS, createHost, download, NOTHING, START } from './host.ts';

t.test('recent samples have fine steps, and older ones come from the file', async (t) => {
  const host = createHost(t);
  await host.start();
  for (let ms = 2_000; ms <= 2 * HOUR_MS; ms += 2_000) {
    const detail = {
      reused: 0,
      timedOut: 0,
      limiterWaits: 0,
      opened: [],
      openMs: 0,
      unanswered: 0,
      resumed: 0,
      notResumed: 0,
      broken: 0,
      suspended: 1,
      limiterWaitMs: ms / 4,
    };
    const path = { rttMs: 80, leastRttMs: 80, bytesSent: ms, bytesRetransmitted: ms / 50 };
    host.relay = {
      ...NO_STATS,
      services: { web: { entry: { ...NO_FLOWS, connections: ms / 500, active: 7, detail }, exit: NO_FLOWS } },
      carriers: {
        far: { idle: 0, leased: 0, dialed: 0, accepted: 0, reused: 0, failed: 0, turnedAway: 0, path },
      },
    };
    await host.pass(2_000, download(4_000));
  }
  const values = {
    sent: [0],
    received: [16_000],
    connections: [7],
    new_connections: [2],
    waiting_connections: [1],
    limit_wait: [250],
    round_trip: [80],
    loss: [2],
  };
  for (const id of ['web', 'far']) {
    t.same(host.series(id, { since: host.now - 2_000, until: host.now + 1 }), {
      times: [host.now],
      step_ms: 2_000,
      ...values,
    });
    t.same(host.series(id, { since: START, until: START + MINUTE_MS }), {
      times: [START + MINUTE_MS],
      step_ms: MINUTE_MS,
      ...values,
    });
  }
  const ratesAt = (time: number) => ['web', 'far', 'idle'].map(atOnce(host.measurements.ratesAt(time)));
  t.same([host.now, START + 1, START - 1].map(ratesAt), [
    [16_000, 16_000, 0],
    [16_000, 16_000, 0],
    [null, null, null],
  ]);
});

t.test('idle time is 0, and a gap is null', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.pass(2_000, download(1_000));
  t.match(
    host.series('web', ALWAYS),
    { times: [START + 2_000], received: [4_000] },
    'from the first reading on',
  );
  await host.pass(58_000);
  await host.passMinutes(1);
  await host.stop();
  host.now += MINUTE_MS;
  await host.start();
  await host.pass(10_000, download(1_000));
  const { times, received } = host.series('web', ALWAYS);
  t.same(
    [times.map((time) => (time - START) / 1_000), received],
    [
      [60, 120, 180, 190],
      [133.333, 0, null, 800],
    ],
  );
  const minute = (n: number) =>
    host.speed({ since: START + n * MINUTE_MS, until: START + n * MINUTE_MS + 1 });
  t.match(minute(0), { measured_ms: MINUTE_MS, peer_id: 'far', download: { peak_mbps: 0.004 } });
  t.match(minute(1), {
    measured_ms: MINUTE_MS,
    peer_id: null,
    download: { mbps: 0, limited_by: 'idle' },
    connections: 0,
  });
  t.match(minute(2), { measured_ms: 0, download: null, connections: null, line: null });
  host.now += 400 * DAY_MS;
  for (const days of [1, 2, 8, 40, 401]) {
    const { length } = host.series('web', { since: host.now - days * DAY_MS, until: host.now }).times;
    t.ok(length > 800 && length <= 2_201, `${length} points for ${days} days`);
  }
});

t.test('late timers leave no gap in a minute', async (t) => {
  const host = createHost(t);
  await host.start();
  for (let n = 1; n <= 95; n += 1)
    await host.pass(START + n * 2_000 + ((n * 37) % 200) - host.now, download(1_000));
  for (const since of [START, START + MINUTE_MS, START + 2 * MINUTE_MS])
    t.match(host.usage({ since, until: since + 1 }), {
      measured_ms: MINUTE_MS,
      line_measured_ms: MINUTE_MS,
      total: { received_bytes: 30_000 },
    });
  t.notOk(host.series('web', ALWAYS).received.includes(null));
});

t.test('a zone cuts the days, also at half past', async (t) => {
  const host = createHost(t);
  host.now = START + 18 * HOUR_MS;
  await host.start();
  await host.passMinutes(70, download(1_000));
  const days = (zone: string) =>
    host
      .usage({ by: 'day', zone, since: START - DAY_MS / 2 })
      .rows.map((row) => [row.key, row.received_bytes, row.line_received_bytes, row.measured_ms]);
  t.same(days('UTC'), [
    ['2026-02-28', 0, null, 0],
    ['2026-03-01', 70_000, 77_000, 70 * MINUTE_MS],
  ]);
  t.same(days('Asia/Kolkata').slice(1), [
    ['2026-03-01', 30_000, 33_000, 30 * MINUTE_MS],
    ['2026-03-02', 40_000, 44_000, 40 * MINUTE_MS],
  ]);
});

t.test('bytes on the line are unknown while the kernel does not count them', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.passMinutes(1, { ...download(1_000), lines: null });
  t.match(host.usage({ by: 'peer' }).rows, [
    { key: 'far', received_bytes: 1_000, line_received_bytes: null },
  ]);
  await host.passMinutes(1, download(1_000));
  t.match(host.usage(), {
    measured_ms: 2 * MINUTE_MS,
    line_measured_ms: MINUTE_MS,
    total: { line_received_bytes: 1_100 },
  });
  t.equal(host.usage({ serviceId: 'web' }).total.line_received_bytes, null, 'services share the line');
});

t.test('the line of a period stands beside its usual values and the other services', async (t) => {
  const host = createHost(t);
  await host.start();
  const busy = download(60e6);
  const services = [
    ...busy.services,
    { serviceId: 'backup', side: 'exit', peerId: 'far', protocol: 'tcp', sent: 0, received: 15e6 } as const,
  ];
  for (const [minutes, rateBits, ownLoss, queueMs] of [
    [9, 12e6, 0, 5],
    [2, 11e6, 0.25, 40],
    [3, 12e6, 0, 5],
  ] as const) {
    const model = direction({ rateBits, limitFound: true, full: true, ownLoss, queueMs, baseRttMs: 30 });
    host.relay = { ...NO_STATS, lines: { far: { in: model } } };
    await host.passMinutes(minutes, { ...NOTHING, services });
  }
  t.match(host.speed({ since: START + 9 * MINUTE_MS, until: START + 11 * MINUTE_MS }), {
    download: { mbps: 8, limited_by: 'loss' },
    line: { download_mbps: 11, upload_mbps: null, round_trip_ms: 70, loss_percent: 25 },
    usual_line: { download_mbps: 12, upload_mbps: null, round_trip_ms: 35, loss_percent: 0 },
    other_services: [{ name: 'backup', download_mbps: 2, upload_mbps: 0 }],
  });
  t.equal(host.speed(ALWAYS).download?.limited_by, 'line', 'for most of the time');
});

t.test('a minute is unmeasured until its first reading, also after a late timer', async (t) => {
  const host = createHost(t);
  await host.start();
  await host.pass(58_000, download(29e6));
  await host.pass(2_003, download(1e6));
  const moment = { since: START + MINUTE_MS + 500, until: START + MINUTE_MS + 501 };
  t.match(host.speed(moment), { measured_ms: 0, download: null, upload: null, connections: null });
  t.match(host.usage({ since: START }), { until: '2026-03-01T00:01:00.000Z', measured_ms: 60_000 }, 'no gap');
  await host.pass(1_997, download(1e6));
  t.match(host.speed(moment), { measured_ms: 2_000, download: { mbps: 4 } });
  t.equal(host.speed(ALWAYS).measured_ms, 62_000);
});
