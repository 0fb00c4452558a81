/** `history`, `usage` and `services top` on the answers of agents that are silent or have gaps. */
import t, { type Test } from 'tap';
import type { Asked, Replies, Reply } from './fake-api.ts';
import { LOCAL, OTHER, peers, SERVICE, scene, service } from './scene.ts';

const SILENT: Reply = { status: 502, body: { code: 'PEER_UNREACHABLE', error: 'it timed out.' } };
const isFar = ({ headers }: Asked): boolean => headers['x-arctic-peer'] === OTHER;

/** The asked host is london. The service enters at paris. */
async function cluster(t: Test, replies: Replies) {
  const [home, api] = await scene(t, {
    'GET /v1/cluster/identity': { body: { peer_id: LOCAL } },
    'GET /v1/cluster/status': { body: { peers } },
    'GET /v1/hubs': { body: { uses: [], periods: [], transits: [] } },
    'GET /v1/history/outline': { body: { roster: { members: [], services: [] } } },
    'GET /v1/peers': { body: { peers } },
    'GET /v1/services': {
      body: { services: [{ ...service, source_peer_id: OTHER, target_peer_id: LOCAL }] },
    },
    ...replies,
  });
  return {
    api,
    run: (...argv: string[]) =>
      home.run([...argv, '--token', 'x', '--url', api.url], { env: { COLUMNS: '80' } }),
    query: (path: string) => Object.fromEntries(api.asked.findLast((one) => one.path === path)?.query ?? []),
  };
}

const rate = (address: string | null, download_mbps: number) => ({
  address,
  service_id: SERVICE,
  download_mbps,
  upload_mbps: 0,
});

t.test('history says why a service was slow', async (t) => {
  const [london, paris] = peers.map(({ id, name, is_local }) => ({ peer_id: id, name, is_local }));
  const change = {
    id: 'evt_1',
    time: '2025-03-01T13:52:10.000Z',
    text: 'service web changed',
    actor: { address: null },
    actor_name: 'ann',
    origin_name: 'london',
  };
  const history = {
    matches: [{ kind: 'service', id: SERVICE, name: 'web' }],
    network: null,
    access: [],
    access_count: 0,
    periods: [],
    period_count: 0,
    entries: [{ ...paris, error: null, events: [] }],
    exits: [{ ...london, error: null, events: [] }],
  };
  const measurement = {
    since: '2025-03-01T14:00:00.000Z',
    until: '2025-03-01T14:01:00.000Z',
    measured_ms: 40_000,
    peer_id: LOCAL,
    download: { mbps: 3.1, peak_mbps: 4, limited_by: 'loss' },
    upload: { mbps: 0, peak_mbps: 0, limited_by: 'idle' },
    connections: 12,
    failures: 1,
    line: { download_mbps: null, upload_mbps: null, round_trip_ms: 52, loss_percent: 25 },
    usual_line: { download_mbps: 50, upload_mbps: null, round_trip_ms: 48, loss_percent: 0.1 },
    other_services: [{ name: 'logs', download_mbps: 0, upload_mbps: 1 }],
    clients_kept: 'kept',
    clients: [rate('10.1.0.7', 2.9), rate(null, 0.2)],
  };
  const warning = {
    code: 'host-disk-low',
    subject: null,
    severity: 'warning',
    text: 'The disk is nearly full.',
    since: change.time,
  };
  const standing = {
    code: 'api-plain-http',
    subject: null,
    severity: 'warning',
    text: 'The API has no TLS.',
    since: '2025-01-01T00:00:00.000Z',
  };
  const { api, run, query } = await cluster(t, {
    'GET /v1/history': ({ query }) => ({
      body: { ...history, events: String(query.get('since')) < change.time ? [change] : [] },
    }),
    'GET /v1/problems': (asked) => ({
      body: {
        at: measurement.until,
        unrecorded: null,
        periods: [],
        conditions: [isFar(asked) ? standing : warning],
      },
    }),
    'GET /v1/measurements': (asked) => (isFar(asked) ? { body: measurement } : SILENT),
  });
  const ask = (...argv: string[]) => run('history', 'web', ...argv);
  const at = ['--at', '2025-03-01 14:00'];
  t.equal(
    (await ask(...at)).stdout.split('\n\n')[0],
    `Speed of web from paris to london, 2025-03-01 14:00 to 14:01 UTC
  Download:    3.1 Mbit/s, limited by packet loss (peak 4 Mbit/s)
  Upload:      idle
  Incomplete:  the figures are missing for 20 s of this period
  Connections: 12 new, 1 failed
  Path:        round trip 52 ms (usually 48 ms)
               loss 25 % (usually 0.1 %)
  Clients:     10.1.0.7: download 2.9 Mbit/s
               others: download 0.2 Mbit/s
  Same link:   service logs: upload 1 Mbit/s
  Problems:    on london: The disk is nearly full.
  Changes:     13:52:10 service web changed (by ann on london)`,
  );
  t.hasStrict(JSON.parse((await ask(...at, '--json')).stdout), { speed: [{ exit: 'london', measurement }] });

  await ask('--at', 'yesterday 14:00');
  t.match(query('/v1/measurements'), { since: /T14:00:00.000Z$/, until: /T14:00:59.999Z$/ });
  t.match((await ask('--since', '2025-03-01')).stdout, /^Speed of web.*Same link:[^\n]*\n\nHistory/s);
  for (const argv of [[], ['--since', '5'], ['--until', '2025-03-01'], ['--at', '2999-01-01']])
    t.match(await ask(...argv), { code: 0, stdout: /^History of/ }, argv.join(' '));

  for (const [reply, says] of [
    [SILENT, /Unknown: +paris returned no measurements: it timed out/],
    [
      { body: { ...measurement, measured_ms: 0 } },
      /Unknown: +paris has no measurements for this time\n +Problems/,
    ],
    [{ body: { ...measurement, clients: [], clients_kept: 'expired' } }, /Clients: +unknown: .* expired/],
  ] as const) {
    api.replies['GET /v1/measurements'] = reply;
    t.match(await ask(...at), { code: 0, stdout: says });
  }

  history.entries = [london, paris].map((one) => ({ ...one, error: null, events: [] }));
  api.replies['GET /v1/replay'] = { body: { state: { services: [{ id: SERVICE, source_peer_id: LOCAL }] } } };
  const { speed } = JSON.parse((await ask(...at, '--json')).stdout);
  t.strictSame([speed.length, speed[0].entry.name], [1, 'london'], 'the entry of that time is asked');
});

t.test('usage', async (t) => {
  const total = {
    sent_bytes: 1_234e6,
    received_bytes: 40e9,
    line_sent_bytes: 2e9,
    line_received_bytes: 42_340e6,
    connections: 7,
    failures: 0,
  };
  const day = { key: '2025-03-01', name: null, ...total, measured_ms: 86_400_000 };
  const usage = {
    peer_id: LOCAL,
    by: 'day',
    since: '2025-03-01T00:00:00.000Z',
    until: '2025-03-03T00:00:00.000Z',
    measured_ms: 86_400_000,
    rows: [day, { ...day, key: '2025-03-02', sent_bytes: 0, measured_ms: 0 }],
    total,
  };
  const { api, run, query } = await cluster(t, {
    'GET /v1/usage': (asked) => (isFar(asked) ? SILENT : { body: usage }),
  });
  t.equal(
    (await run('usage', '--by', 'day')).stdout,
    `Usage of london, 2025-03-01 00:00 to 2025-03-03 00:00 UTC
DAY            SENT  RECEIVED  WIRE SENT  WIRE RECEIVED  FAILED  MEASURED
2025-03-01  1.23 GB   40.0 GB    2.00 GB        42.3 GB       0  1 d 0 h
2025-03-02        -         -          -              -       -  no

Payload:      41.2 GB (sent 1.23 GB, received 40.0 GB)
On the wire:  44.3 GB (sent 2.00 GB, received 42.3 GB), with overhead
Incomplete:   the figures are missing for 1 d 0 h of this period
`,
  );
  t.match(await run('usage', '--all'), { code: 4, stdout: 'Usage of paris is unknown: it timed out' });
  t.match(await run('usage', '--by', 'day', '-o', 'csv'), {
    stdout: /"2025-03-02","","","","","","","","0"\r\n$/,
    stderr: 'on london, the figures are missing',
  });

  for (const [argv, since, until] of [
    ['--month 2024-02', '2024-02-01T00:00:00.000Z', '2024-02-29T23:59:59.999Z'],
    ['--month 2025-03 --zone Europe/Berlin', '2025-02-28T23:00:00.000Z', '2025-03-31T21:59:59.999Z'],
    // Chile skips this midnight.
    [
      '--since 2024-09-08 --until 2024-09-08 --zone America/Santiago',
      '2024-09-08T04:00:00.000Z',
      '2024-09-09T02:59:59.999Z',
    ],
    [
      '--since 2025-03-01T10:00Z --until 2025-03-01T16:00 --zone Asia/Kolkata',
      '2025-03-01T10:00:00.000Z',
      '2025-03-01T10:30:59.999Z',
    ],
  ] as const) {
    await run('usage', ...argv.split(' '));
    t.hasStrict(query('/v1/usage'), { since, until }, argv);
  }
  await run('usage', '--month', 'last');
  const { until } = query('/v1/usage');
  await run('usage', '--month', 'this', '--service', 'web', '--with', 'paris');
  const since = new Date(Date.parse(String(until)) + 1).toISOString();
  t.strictSame(query('/v1/usage'), { by: 'service', since, service: SERVICE, peer: OTHER });
  for (const bad of [
    '--month 2025-13',
    '--month last --since 1d',
    '--zone Mars',
    '--zone BST',
    '--since 12',
    '--month 2999-01',
  ])
    t.equal((await run('usage', ...bad.split(' '))).code, 2, bad);

  const rows = [
    { key: SERVICE, name: '=1+1;@"x', ...total, line_sent_bytes: null, line_received_bytes: null },
  ];
  api.replies['GET /v1/usage'] = { body: { ...usage, by: 'service', rows } };
  const all = await run('usage', '--all', '-o', 'csv');
  t.match(all.stdout, `"'=1+1;'@""x","${SERVICE}","1234000000","40000000000","","","7"`);
  t.strictSame(all.stdout.match(/^"\w+"/gm), ['"london"', '"paris"'], 'no row adds the two ends up');
});

t.test('services top asks the entry for its clients', async (t) => {
  const side = { service_id: SERVICE, name: 'web', side: 'exit', bytes_in: 0, bytes_out: 0 };
  const now = (side: string, clients: readonly unknown[], clients_kept = 'kept'): Reply => ({
    body: {
      clients_kept,
      clients,
      services: [{ service_id: SERVICE, side, download_mbps: 41, upload_mbps: 0 }],
    },
  });
  const top = async (t: Test, atEntry: Reply) => {
    const { run } = await cluster(t, {
      'GET /v1/traffic': () => ({ body: { at: new Date().toISOString(), services: [side], links: [] } }),
      'GET /v1/traffic/clients': (asked) => (isFar(asked) ? atEntry : now('exit', [])),
    });
    return run('services', 'top', '--interval', '1');
  };
  const [named, unnamed] = await Promise.all([
    top(t, now('entry', [rate(null, 1), rate('10.1.0.7', 40)])),
    top(t, now('entry', [], 'not_allowed')),
  ]);
  t.match(named.stdout, /^web +exit .* 41 Mbit\/s +0 bit\/s/m, 'other protocols are in the rates');
  t.match(named, { stdout: /10\.1\.0\.7 +web +paris +40 Mbit\/s.*\n\(others\) +web/, stderr: /^$/ });
  t.match(unnamed, { code: 0, stdout: /\(all\) +web +paris +41 Mbit/, stderr: 'scope history.read' });
});

t.test('services flows lists the largest client first', async (t) => {
  const flow = (address: string, bytes_out: number) => ({ client: { address }, bytes_in: 0, bytes_out });
  const flows = [flow('10.1.0.5', 5), flow('10.1.0.7', 4), flow('10.1.0.7', 3)];
  const { run } = await cluster(t, { [`GET /v1/services/${SERVICE}/flows`]: { body: { flows } } });
  const { stdout } = await run('services', 'flows', 'web', '--json');
  t.strictSame(JSON.parse(stdout), [flows[1], flows[2], flows[0]]);
});
