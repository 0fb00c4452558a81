/** The operations on measured traffic: their scopes, names and refusals. */
import t, { type Test } from 'tap';
import type { Counted } from '../../../src/measurements/contract.ts';
import { createHarness } from './harness.ts';

const ADDRESS = '198.51.100.77';

async function agentWithTraffic(t: Test, side: 'entry' | 'exit' = 'entry') {
  const readings: Counted[] = [];
  const agent = createHarness(t, {
    counted: () => readings.pop() ?? { services: [], clients: [], lines: [] },
  });
  const { client_id, client_secret } = await agent.bootstrap();
  const tokenFor = (scope: string) => agent.token(client_id, client_secret, scope);
  const token = await tokenFor('admin');
  const peerId = agent.admit('london');
  const body = { name: 'web', target_peer_id: peerId };
  const serviceId: string = (await agent.send('POST', '/v1/services', { token, body })).body.id;
  await agent.measurements.start();
  const bytes = { serviceId, side, sent: 10, received: 1e7 };
  readings.push({
    services: [{ ...bytes, peerId, protocol: 'other' }],
    clients: [{ ...bytes, address: ADDRESS }],
    lines: [{ peerId, sent: 20, received: 2e7 }],
  });
  agent.clock.advance(2_000);
  await agent.measurements.read();
  const get = (path: string, as = token) => agent.send('GET', path, { token: as });
  return { ...agent, tokenFor, token, peerId, serviceId, get };
}

t.test("clients' addresses need the scope of the history", async (t) => {
  const { get, tokenFor, serviceId, lines, log } = await agentWithTraffic(t);
  const paths = [
    '/v1/traffic/clients',
    `/v1/measurements?service=${serviceId}&since=1h&until=now`,
    '/v1/usage?by=client',
  ];
  const [history, services] = [await tokenFor('history.read'), await tokenFor('services.read')];
  for (const path of paths) t.match((await get(path, history)).text, ADDRESS, path);
  const [now, past, usage] = await Promise.all(paths.map((path) => get(path, services)));
  for (const answer of [now, past])
    t.same([answer?.body.clients_kept, answer?.body.clients], ['not_allowed', []]);
  t.match(usage, { status: 403, headers: { 'www-authenticate': /insufficient_scope.*history\.read/ } });
  t.notMatch(JSON.stringify([lines, log.read({})]), ADDRESS, 'neither logged nor an event');
});

t.test("a client's download is the same direction at both ends", async (t) => {
  for (const [side, download_bytes, upload_bytes] of [
    ['entry', 1e7, 10],
    ['exit', 10, 1e7],
  ] as const) {
    const { get } = await agentWithTraffic(t, side);
    t.match((await get('/v1/usage?by=client')).body.rows, [
      { key: ADDRESS, sent_bytes: 10, download_bytes, upload_bytes },
    ]);
  }
});

t.test('a deleted service and a removed peer keep their names', async (t) => {
  const { get, send, token, serviceId, peerId } = await agentWithTraffic(t);
  for (const path of [`/v1/services/${serviceId}`, `/v1/peers/${peerId}`])
    t.ok((await send('DELETE', path, { token })).status < 300, path);
  t.match((await get('/v1/usage')).body.rows, [
    { key: serviceId, name: 'web', received_bytes: 1e7, line_received_bytes: null },
  ]);
  t.match((await get('/v1/usage?by=peer')).body.rows, [
    { key: peerId, name: 'london', line_received_bytes: 2e7 },
  ]);
});

t.test('periods and zones are checked', async (t) => {
  const { get, serviceId } = await agentWithTraffic(t);
  t.equal((await get('/v1/usage?by=day&zone=Europe/Berlin')).body.rows.length, 31);
  t.match(await get('/v1/usage?by=day&zone=Mars/Olympus'), {
    status: 400,
    text: /zone must be an IANA time zone/,
  });
  t.match(await get('/v1/usage?by=day&zone=ist'), { status: 400 }, 'ICU would take it for India');
  t.match(await get('/v1/usage?since=1h&until=2h'), {
    status: 400,
    text: /since must not be later than until/,
  });
  t.match((await get('/v1/usage?since=2090-01-01&until=9999-12-31&by=day')).body, {
    measured_ms: 0,
    total: { received_bytes: 0 },
  });
  t.equal((await get('/v1/usage?since=1970-01-01&until=9999-12-31&by=day')).body.total.received_bytes, 1e7);
  t.equal((await get('/v1/usage?since=1')).body.total.received_bytes, 1e7, 'a position');
  t.same((await get(`/v1/traffic/samples?id=${serviceId}&since=1h&until=2h`)).body.times, []);
  for (const query of [`id=${serviceId}`, ''])
    t.ok(
      (await get(`/v1/traffic/samples?${query}`)).body.received.some((rate: number) => rate > 0),
      query || 'of the whole host',
    );
});
