/** Questions about a cluster that is too large for one slice. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import t from 'tap';
import { createHome } from '../cli/run-cli.ts';
import { createHarness } from './harness.ts';

const ROUTES = 2_500;
const agent = createHarness(t);
const token = await agent.admin();
const { port } = await agent.listening();
const get = (path: string, headers = {}) => agent.send('GET', path, { token, headers });
const post = async (path: string, body: unknown) => (await agent.send('POST', path, { token, body })).body;
const { id } = await post('/v1/services', { name: 'web', target_peer_id: agent.admit('exit') });
const created = agent.log.head;
const routes = Array.from({ length: ROUTES }, (_, n) => ({
  priority: n,
  source_cidr: `10.${n >> 8}.${n & 255}.0/24`,
}));
await post(`/v1/services/${id}/routes`, { routes });

t.test('a large answer has its length, its ETag and its compressed form', async (t) => {
  const { text, body, headers } = await get('/v1/services');
  t.match(body.services[0].routes.at(-1), { id: ROUTES, ...routes.at(-1) });
  const etag = `W/"${createHash('sha256').update(text).digest('base64url').slice(0, 22)}"`;
  t.has(headers, { etag, 'content-length': String(text.length) });
  t.equal((await get('/v1/services', { 'if-none-match': etag })).status, 304);
  const ask = (method: string) =>
    fetch(`http://127.0.0.1:${port}/v1/services`, { method, headers: { authorization: `Bearer ${token}` } });
  const packed = await ask('GET');
  t.equal(packed.headers.get('content-encoding'), 'gzip');
  t.ok((await packed.text()) === text);
  t.equal((await ask('HEAD')).headers.get('etag'), etag);
  t.has((await get(`/v1/services/${id}?routes=false`)).body, { route_count: ROUTES, routes: { length: 0 } });
});

t.test('which ranks and counts all matching routes', async (t) => {
  const { now } = (await get('/v1/which?address=192.0.2.9')).body;
  t.equal(now.other_count, ROUTES);
  t.same(
    now.others.map(({ route_id }: { route_id: number }) => ROUTES - route_id),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  );
  t.has((await get('/v1/which?address=192.0.2.9&from=10.0.7.1')).body.now, {
    route: { route_id: 8 },
    other_count: 0,
  });
});

t.test('the activity joins a request across blocks, and reads a whole block once', async (t) => {
  const changes = async (since: number) => (await get(`/v1/activity?since=${since}`)).body;
  const expected = {
    change_count: 2,
    all_counted: true,
    changes: [
      { type: 'route.added', similar: ROUTES - 1 },
      { type: 'service.created', similar: 0 },
    ],
  };
  t.has(await changes(created), expected);
  const reads = t.capture(agent.log, 'stored', agent.log.stored);
  t.has(await changes(created), expected);
  t.equal(
    reads.args().filter(([{ types, entity, limit }]) => !types && !entity && limit !== 1).length,
    2,
    'the two partial blocks',
  );
  t.has(await changes(agent.log.head - 999), { change_count: 1, changes: [{ similar: 999 }] });
  for (let n = 1; n <= 51; n += 1)
    await agent.send('PUT', `/v1/services/${id}/routes/${n}`, { token, body: { priority: 9_000 } });
  t.has(await changes(created), { change_count: 53, changes: { length: 50, 49: { similar: 0 } } });
  const pass = { reconciler: 'firewall', digest: '0'.repeat(64), position: 1, changes: 1 } as const;
  agent.log.append(
    Array.from({ length: 700 }, () => ({
      type: 'reconcile.applied',
      entity: 'reconciler:firewall',
      data: pass,
    })),
    { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' },
  );
  t.has(await changes(created), { change_count: 52, all_counted: false, changes: { length: 50 } });
});

t.test('the origins of an entity come from the keys and from the tail without keys', async (t) => {
  const { log } = agent;
  await agent.send('PUT', `/v1/services/${id}`, { token, body: { bandwidth_limit_mbps: 5 } });
  t.same(log.originsOf(id, log.head, 16), [log.origin, log.origin]);
  t.same(log.originsOf(id, log.head, 1), [log.origin]);
  t.same(log.originsOf(id, created, 16), [log.origin]);
});

t.test('commands fetch and show only the routes that they need', async (t) => {
  const home = createHome();
  t.teardown(() => home.remove());
  const env = { ARCTIC_URL: `http://127.0.0.1:${port}`, ARCTIC_TOKEN: token };
  for (const line of [
    'services list',
    'status',
    'events tail',
    'routes add --service web --priority 1 --dest-cidr 10.99.0.0/16',
  ]) {
    const { code, stderr } = await home.run([...line.split(' '), '--debug'], { env });
    t.equal(code, 0, line);
    t.match(stderr, line === 'status' ? '/v1/status' : 'routes=false');
    t.notMatch(stderr, /GET \S+\/v1\/services(\/\w+)?(\?limit=\d+)? /);
  }
  const show = ['services', 'get', 'web'];
  t.match((await home.run(show, { env, answers: [] })).stdout, /\n20 .*\n2481 more in 'arctic routes list/);
  t.match((await home.run(show, { env })).stdout, /\n2501 .*\n$/, 'a pipe gets all');
});

t.test('pipelined requests are answered in order, and their number is bounded', async (t) => {
  const request = (path: string, more = '') =>
    `GET ${path} HTTP/1.1\r\nhost: agent\r\nauthorization: Bearer ${token}\r\n${more}\r\n`;
  const few = connect(port, '127.0.0.1');
  few.write(request('/metrics').repeat(9) + request('/livez', 'connection: close\r\n'));
  t.equal((await few.toArray()).join('').match(/HTTP\/1.1 200/g)?.length, 10);
  const many = connect(port, '127.0.0.1').resume();
  many.write(request('/v1/events', 'accept: text/event-stream\r\n') + request('/metrics').repeat(40));
  await once(many, 'close');
  t.equal((await get('/metrics')).status, 200);
});
