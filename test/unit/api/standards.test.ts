/** The API beside RFC 9110 and OAuth 2. test/e2e/clients has the real clients. */
import { createHash } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import { decodeJwt } from 'jose';
import t from 'tap';
import { request } from 'undici';
import { OPERATIONS } from '../../../src/api/schemas/operations.ts';
import { readSettings } from '../../../src/settings.ts';
import type { ServiceId } from '../../../src/vocabulary/brand.ts';
import { createHarness } from './harness.ts';

const harness = createHarness(t, { trustedProxies: ['192.0.2.0/28'] });
const { send, log } = harness;
const { client_id, client_secret, peer_id } = await harness.bootstrap();
const token = await harness.token(client_id, client_secret);
const authorization = `Bearer ${token}`;
const base = `http://127.0.0.1:${(await harness.listening()).port}`;
const target_peer_id = harness.admit('exit');
const call = (method: string, path: string, body?: unknown, headers = {}) =>
  send(method, path, { token, body, headers });
const raw = async (path: string, headers = {}, method = 'GET') => {
  const answer = await request(base + path, { method, headers: { authorization, ...headers }, reset: true });
  return {
    status: answer.statusCode,
    headers: answer.headers,
    bytes: Buffer.from(await answer.body.arrayBuffer()),
  };
};
const addRoute = (path: string, priority: number) =>
  call('POST', `${path}/routes`, { routes: [{ priority, dest_cidr: '10.0.0.0/8' }] });
async function routedService(): Promise<string> {
  const path = String((await call('POST', '/v1/services', { target_peer_id })).headers['location']);
  await addRoute(path, 1);
  return path;
}

t.test('token errors have the words of RFC 6749, beside their codes and statuses', async (t) => {
  const grant_type = 'client_credentials';
  const narrow = (await call('POST', '/v1/credentials', { scopes: ['peers.read'] })).body;
  for (const [fields, status, error, code] of [
    [{ grant_type, client_secret: 'wrong' }, 401, 'invalid_client', 'UNAUTHORIZED'],
    [{}, 400, 'invalid_request', 'INVALID_REQUEST'],
    [{ grant_type: 'password' }, 400, 'unsupported_grant_type', 'INVALID_REQUEST'],
    [{ grant_type, scope: 'n"ö' }, 400, 'invalid_scope', 'INVALID_REQUEST'],
    [{ grant_type, scope: 'admin' }, 403, 'invalid_scope', 'FORBIDDEN'],
  ] as const) {
    const form = { client_id: narrow.client_id, client_secret: narrow.client_secret, ...fields };
    t.match(await send('POST', '/v1/oauth/token', { form }), {
      status,
      body: { error, code, error_description: /^[ !#-[\]-~]+$/ },
    });
  }
  const basic = await send('POST', '/v1/oauth/token', {
    form: { grant_type },
    headers: { authorization: `Basic ${btoa('a:b')}` },
  });
  t.match(basic.headers['www-authenticate'], /^Basic realm="arctic", error="invalid_client"/);
});

t.test('tokens and challenges', async (t) => {
  t.has(decodeJwt(token), { client_id, iss: peer_id });
  const challenge = async (token?: string) =>
    (await send('GET', '/v1/peers', { token })).headers['www-authenticate'];
  t.equal(await challenge(), 'Bearer realm="arctic"');
  t.match(await challenge('x'), 'error="invalid_token"');
  t.match(
    await challenge(await harness.token(client_id, client_secret, 'services.read')),
    /"insufficient_scope".* scope="peers.read"$/,
  );
  t.equal((await raw('/v1/peers', { authorization: [authorization, 'Bearer x'] })).status, 400);
});

t.test('methods and media types', async (t) => {
  t.has(await raw('/v1/oauth/token'), { status: 405, headers: { allow: 'POST, OPTIONS' } });
  t.has(await raw('/v1/services/x?y', {}, 'OPTIONS'), {
    status: 204,
    headers: { allow: 'GET, HEAD, PUT, DELETE, OPTIONS' },
  });
  t.match(await raw('/v1/audit', { 'accept-encoding': 'gzip' }, 'HEAD'), {
    status: 200,
    headers: { 'content-type': /ndjson/ },
  });
  for (const accept of ['text/event-stream;q=0', 'application/json, text/event-stream;q=0.5', '*/*'])
    t.match((await raw('/v1/events', { accept })).headers['content-type'], 'application/json', accept);
  const headers = { authorization, 'content-type': 'application/json', 'content-encoding': 'gzip' };
  t.equal(
    (await harness.api.app.inject({ method: 'POST', url: '/v1/services', headers, payload: gzipSync('{}') }))
      .statusCode,
    415,
  );
});

t.test('compression and If-None-Match', async (t) => {
  const gzip = { 'accept-encoding': 'br, gzip' };
  const plain = await raw('/v1/openapi.json', { 'accept-encoding': '*, gzip;q=0' });
  t.ok(gunzipSync((await raw('/v1/openapi.json', gzip)).bytes).equals(plain.bytes));
  t.match(String(gunzipSync((await raw('/v1/audit', gzip)).bytes)), 'license.installed');
  const known = { 'if-none-match': `"other", ${(await raw('/v1/services')).headers['etag']}` };
  for (const method of ['GET', 'HEAD']) t.equal((await raw('/v1/services', known, method)).status, 304);
  const path = await routedService();
  t.equal((await raw('/v1/services', known)).status, 200);
  const again = await raw(path, { 'if-none-match': (await raw(path)).headers['etag'] });
  t.has(
    again,
    { status: 200, headers: { 'cache-control': 'no-store' } },
    'a version does not cover the live status',
  );
});

t.test('If-Match takes a list and notices routes', async (t) => {
  const path = await routedService();
  const put = async (tags: string) =>
    (await call('PUT', path, { transport_type: 'tcp' }, { 'if-match': tags })).status;
  const etag = String((await call('GET', path)).headers['etag']);
  t.equal(await put(`"7", ${etag}`), 200);
  await addRoute(path, 2);
  t.equal(await put(etag), 409);
  t.equal(await put('"1"'), 200, 'the bare version covers the settings alone');
  t.equal((await call('PUT', path, { name: 'new' }, { 'if-none-match': '*' })).status, 409);
});

t.test('the answer to a GET can be PUT back', async (t) => {
  const service = await routedService();
  const head = log.head;
  for (const path of [service, `${service}/routes/1`, `/v1/peers/${target_peer_id}`, '/v1/license']) {
    const { body } = await call('GET', path);
    t.same((await call('PUT', path, body)).body, body, path);
  }
  t.equal(log.head, head);
  const { body } = await call('GET', service);
  t.equal((await call('PUT', service, { ...body, name: 'renamed' })).body.name, 'renamed');
  t.equal((await call('PUT', service, { ...body, routes: [] })).status, 409, 'edited routes are not ignored');
  t.match((await call('PUT', service, { ...body, nmae: 'x' })).body.error, '/nmae is not a known field');
  t.equal((await call('PUT', service, { version: 9 })).status, 400);
});

t.test('many faults are named', async (t) => {
  const path = await routedService();
  for (const length of [8, 1_000]) {
    const body = Object.fromEntries(Array.from({ length }, (_, at) => [`f${at}`, 1]));
    t.equal((await call('PUT', path, body)).body.details.length, Math.min(length, 20));
  }
  t.equal(
    (await call('POST', `${path}/routes`, { routes: Array(12).fill({ priority: -1 }) })).body.details.length,
    12,
  );
  const { details } = (
    await call('POST', '/v1/changes', { changes: [{ kind: 'paint' }, { kind: 'delete_service' }] })
  ).body;
  t.same(
    details.map(({ pointer }: { pointer: string }) => pointer),
    ['/changes/0/kind', '/changes/1/id'],
  );
});

t.test('Idempotency-Key', async (t) => {
  const post = (key: string, body: object) => call('POST', '/v1/services', body, { 'idempotency-key': key });
  const { id } = (await post('"k"', { name: 'once', target_peer_id })).body;
  t.has(
    await post('"k"', { target_peer_id, name: 'once' }),
    { status: 201, body: { id } },
    'fields in another order',
  );
  t.has(await post('"k"', { target_peer_id, name: 'twice' }), {
    status: 422,
    body: { code: 'IDEMPOTENCY_KEY_REUSED' },
  });
  const body = { target_peer_id };
  const idempotencyKey = createHash('sha256')
    .update(JSON.stringify(['client', client_id, 'POST', '/v1/services', body, 'old']))
    .digest('hex');
  log.append([{ type: 'service.updated', entity: id as ServiceId, data: { name: 'old' } }], {
    actor: { kind: 'system', id: null, address: null },
    correlationId: 'c',
    idempotencyKey,
  });
  t.equal((await post('old', body)).body.id, id, 'a key as v1.4.0 stored it');
});

t.test('only a trusted proxy names the client, scheme and path', async (t) => {
  const headers = {
    host: 'api.example',
    'x-forwarded-for': '127.0.0.1, 203.0.113.9',
    'x-forwarded-proto': 'https',
    'x-forwarded-prefix': '/arctic',
  };
  for (const [remoteAddress, issuer, address] of [
    ['::ffff:192.0.2.3', 'https://api.example/arctic', '203.0.113.9'],
    ['127.0.0.1', 'http://api.example', '127.0.0.1'],
  ] as const) {
    const from = { remoteAddress, headers };
    t.has((await send('GET', '/.well-known/oauth-authorization-server', from)).body, {
      issuer,
      token_endpoint: `${issuer}/v1/oauth/token`,
    });
    await send('POST', '/v1/services', { ...from, token, body: { target_peer_id } });
    t.equal(log.read({ types: ['service.created'] }).at(-1)?.actor.address, address);
    t.equal((await send('GET', '/metrics', from)).status, 401);
  }
  t.same(readSettings({ API_TRUSTED_PROXIES: '::1, 10.0.0.0/8' }).trustedProxies, ['::1', '10.0.0.0/8']);
  for (const bad of ['nginx', '0.0.0.0/0', '10.0.0.0/33', '010.0.0.1'])
    t.throws(() => readSettings({ API_TRUSTED_PROXIES: bad }), /API_TRUSTED_PROXIES/);
});

t.test('operation ids are unique', async (t) => {
  const ids = Object.values(OPERATIONS).map(({ id }) => id);
  t.same([...new Set(ids)], ids);
});
