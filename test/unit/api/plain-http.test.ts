import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Server } from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import t, { type Test } from 'tap';
import { createRevocations } from '../../../src/api/auth/revocations.ts';
import { sharePort } from '../../../src/api/http/shared-port.ts';
import { limitConnections } from '../../../src/api/limits/connections.ts';
import { OPERATIONS } from '../../../src/api/schemas/operations.ts';
import { TestClock } from '../local-peer.ts';
import { createHarness } from './harness.ts';

const read = (name: string) => readFileSync(join(import.meta.dirname, 'tls', name));
const tls = { cert: read('test.crt'), key: read('test.key') };
const PUBLIC = ['/livez', '/readyz', '/v1/cluster/identity'];

/** Sends these bytes. `answer` is all that came back when the server closed. */
function send(port: number, bytes: string | Buffer) {
  const socket = connect({ host: '127.0.0.1', port }).on('error', () => {});
  const received: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => received.push(chunk)).write(bytes);
  return {
    socket,
    answer: new Promise<string>((resolve) => socket.once('close', () => resolve(received.join('')))),
  };
}

/** Its sockets seem to come from `from`. */
async function agent(t: Test, from = '198.51.100.7', more: Parameters<typeof createHarness>[1] = {}) {
  const harness = createHarness(t, { tls, trustedProxies: ['192.0.2.0/24'], ...more });
  harness.api.app.server.prependListener('connection', (socket) =>
    Object.defineProperty(socket, 'remoteAddress', { value: from }),
  );
  const { port } = await harness.listening();
  const plain = (line: string, headers: readonly string[] = [], body = '') =>
    send(
      port,
      [
        `${line} HTTP/1.1`,
        'Host: agent:8080',
        'Connection: close',
        `Content-Length: ${body.length}`,
        ...headers,
        '',
        body,
      ].join('\r\n'),
    ).answer;
  return { ...harness, port, plain };
}

t.test('the public probes answer in plain HTTP, and every other operation names https://', async (t) => {
  const { admin, plain } = await agent(t);
  await admin();
  for (const path of PUBLIC)
    for (const method of ['GET', 'HEAD'])
      t.match(
        await plain(`${method} ${path}?x=1`, ['User-Agent: curl/8', 'Cookie: a=b']),
        /^HTTP\/1.1 200/,
        `${method} ${path}`,
      );
  const others = Object.keys(OPERATIONS).filter(
    (line) => !PUBLIC.includes(line.slice(4)) && !/\/v1\/peer\/|\/cluster\/sync$|\/console$/.test(line),
  );
  for (const line of [
    ...others,
    'POST /livez',
    'GET /',
    'GET /%zz',
    'GET /livez/../metrics',
    'GET /v1/peer/../peers',
  ])
    t.match(
      await plain(line, ['X-Forwarded-Proto: https']),
      /^HTTP\/1.1 400.*Use https:\/\/agent:8080\//s,
      line,
    );
  t.match(await plain('GET /console'), /^HTTP\/1.1 307.*location: https:\/\/agent:8080\/console\r/s);
});

t.test('no secret is used or repeated in plain HTTP', async (t) => {
  const { bootstrap, token, plain, log, recoveryFile, lines, admit, send } = await agent(t);
  const { client_id, client_secret } = await bootstrap();
  const bearer = await token(client_id, client_secret);
  const recovery = readFileSync(recoveryFile, 'utf8').trim();
  const paris = admit('paris', { endpoint: 'http://127.0.0.1:9' });
  const { head } = log;
  const form = `grant_type=client_credentials&client_id=${client_id}&client_secret=${client_secret}`;
  const answers = await Promise.all([
    plain(
      'POST /v1/credentials',
      [`Authorization: Bearer ${bearer}`, 'Content-Type: application/json'],
      '{}',
    ),
    plain('GET /livez', [`X-Arctic-Recovery: ${recovery}`]),
    plain('GET /livez', [`X-Arctic-Peer: ${paris}`]),
    plain('POST /v1/oauth/token', ['Content-Type: application/x-www-form-urlencoded'], form),
    plain(`GET /v1/oauth/token?${form}`),
  ]);
  for (const answer of answers) t.match(answer, /^HTTP\/1.1 400.*Use https:/s);
  for (const answer of answers.slice(0, 2)) t.match(answer, 'is now revoked');
  t.match(log.read({ after: head }), { length: 1, 0: { type: 'token.revoked', entity: client_id } });
  const status = async (how: Parameters<typeof send>[2]) => (await send('GET', '/v1/peers', how)).status;
  t.equal(await status({ token: bearer }), 401, 'the token is revoked, also over TLS');
  t.equal(await status({ token: await token(client_id, client_secret) }), 200, 'its credential is not');
  t.equal(await status({ headers: { 'x-arctic-recovery': recovery } }), 401);
  t.equal(await status({ headers: { 'x-arctic-recovery': readFileSync(recoveryFile, 'utf8').trim() } }), 200);
  for (const secret of [bearer, recovery, client_secret])
    t.notOk([...answers, ...lines].join().includes(secret));
});

t.test('only a token that can do nothing else triggers a sync in plain HTTP', async (t) => {
  const { bootstrap, token, plain, send } = await agent(t);
  const { client_id, client_secret } = await bootstrap();
  const sync = (bearer: string) => plain('POST /v1/cluster/sync', [`Authorization: Bearer ${bearer}`]);
  const narrow = await token(client_id, client_secret, 'cluster.sync');
  t.match(await plain('GET /v1/peers', [`Authorization: Bearer ${narrow}`]), /^HTTP.1.1 400/);
  for (const _ of [1, 2]) t.match(await sync(narrow), /^HTTP.1.1 200.*"triggered":true/s);
  for (const [line, { scope }] of Object.entries(OPERATIONS)) {
    const [method = '', path = ''] = line.split(' ');
    if (!['none', 'peer', 'cluster.sync'].includes(scope))
      t.equal((await send(method, path.replaceAll(/:\w+/g, 'x'), { token: narrow })).status, 403, line);
  }
  const wide = await token(client_id, client_secret, 'cluster.sync peers.read');
  t.match(await sync(wide), /^HTTP.1.1 400.*is now revoked.*arctic credentials token/s);
  t.match(await sync('nonsense'), /^HTTP.1.1 401/);
});

t.test('plain HTTP serves everything to this host and to a named proxy', async (t) => {
  for (const [from, headers, isHeld, status] of [
    ['127.0.0.1', [], false, 200],
    ['::ffff:192.0.2.9', ['X-Forwarded-Proto: https'], false, 200],
    ['192.0.2.9', ['X-Forwarded-Proto: http'], false, 400],
    ['127.0.0.1@peer_01JD0000000000000000000001', [], false, 400],
    ['127.0.0.1', [], true, 400],
  ] as const) {
    const { admin, plain } = await agent(t, from, { isHeld: () => isHeld && isReady });
    let isReady = false;
    const bearer = `Authorization: Bearer ${await admin()}`;
    isReady = true;
    t.match(await plain('GET /v1/peers', [bearer, ...headers]), `HTTP/1.1 ${status}`, from);
  }
});

t.test('a sign-out revokes its token alone, and for the next run of the agent too', async (t) => {
  const harness = await agent(t, undefined, { version: '2.0.0' });
  const { bootstrap, token, send, log, admit } = harness;
  const { client_id, client_secret } = await bootstrap();
  for (const type of ['token.revoked', 'token.revoked_locally']) {
    const [ended, other] = [await token(client_id, client_secret), await token(client_id, client_secret)];
    t.equal((await send('POST', '/v1/console/sign-outs', { token: ended })).status, 204);
    t.match(await send('GET', '/v1/peers', { token: ended }), { status: 401, text: /revoked/ });
    t.equal((await send('GET', '/v1/peers', { token: other })).status, 200);
    const tokenId = JSON.parse(atob(ended.split('.')[1].replaceAll('-', '+').replaceAll('_', '/'))).jti;
    t.match(log.read({ types: [type] }), { length: 1, 0: { data: { token_id: tokenId } } });
    const restarted = createRevocations(harness);
    t.ok(restarted.has({ tokenId }));
    restarted.stop();
    // A member of unknown version closes the gate for new event types.
    admit(`old-${type}`);
  }
});

t.test(
  'agents gossip in plain HTTP, and a command line of 1.11 gets the hang-up by which it finds TLS',
  async (t) => {
    const { admin, plain, messages } = await agent(t);
    await admin();
    messages.length = 0;
    for (const path of [...PUBLIC, '/v1/peers'])
      t.equal(await plain(`GET ${path}`, ['User-Agent: arctic-cli/v1.11.0']), '');
    t.match(await plain('GET /v1/peers', ['X-Arctic-Hop: x']), /^HTTP.1.1 400/);
    t.same(messages, []);
    await plain('POST /v1/peer/handshake', ['Content-Type: application/octet-stream'], 'x');
    t.equal(messages.length, 1);
  },
);

t.test('a probe does not open its connection for other requests', async (t) => {
  const { port } = await agent(t);
  const { answer } = send(
    port,
    'GET /livez HTTP/1.1\r\nHost: a\r\n\r\nGET /metrics HTTP/1.1\r\nHost: <b>\r\n\r\n',
  );
  t.match(await answer, /^HTTP\/1.1 200.*HTTP\/1.1 400.*https:\/\/HOST:PORT\/metrics/s);
});

t.test('a plain request that stalls is cut off', async (t) => {
  const { port, api } = await agent(t);
  Object.assign(api.app.server, { headersTimeout: 100, requestTimeout: 200 });
  t.match(await send(port, 'GET /livez HT').answer, /^HTTP\/1.1 400.*did not arrive in time/s);
});

t.test('a stop ends silent, idle and half-opened connections', async (t) => {
  const { port, api, plain } = await agent(t);
  const silent = send(port, '');
  const handshake = send(port, Buffer.from([22, 3, 1]));
  const idle = send(port, 'GET /livez HTTP/1.1\r\nHost: a\r\n\r\n');
  await once(idle.socket, 'data');
  await plain('GET /livez');
  const stopped = api.stop();
  await Promise.all([silent.answer, idle.answer]);
  t.notOk(handshake.socket.destroyed, 'those two went before the grace was over');
  await Promise.all([stopped, handshake.answer]);
});

async function bareServer(t: Test, firstByteMs: number) {
  const server = createServer(tls, (_request, response) => response.end('ok')) as unknown as Server;
  const clock = new TestClock();
  const shared = sharePort(server, clock, firstByteMs);
  limitConnections(server, { clock, warn: () => {} }, { total: 3, perNetwork: 3 });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    shared.closeAll();
    server.close();
  });
  return { server, port: (server.address() as AddressInfo).port };
}

t.test('a connection without a first byte is closed in time', async (t) => {
  const { port } = await bareServer(t, 50);
  t.equal(await send(port, '').answer, '');
});

t.test('silent connections count against the limit, and make room for a client', async (t) => {
  const { server, port } = await bareServer(t, 600_000);
  const held = [];
  for (let count = 0; count < 3; count++) {
    held.push(send(port, ''));
    await once(server, 'connection');
  }
  const client = connectTls({ host: '127.0.0.1', port, ca: tls.cert });
  client.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
  t.match((await client.toArray()).join(''), /^HTTP\/1.1 200/);
  t.equal(await held[0]?.answer, '');
  t.notOk(held[2]?.socket.destroyed);
});

t.test("the relay gets a connection that begins with a link's HELLO", async (t) => {
  const hello = Buffer.concat([Buffer.from('ARC1'), Buffer.alloc(48, 7)]);
  const onPath = Buffer.from(hello).fill(0x91, 2, 3);
  const taken: Buffer[] = [];
  const acceptLink = (_: unknown, head: Buffer) => void taken.push(head);
  const { port } = await createHarness(t, { acceptLink }).listening();
  for (const bytes of [hello, onPath]) t.equal(await send(port, bytes).answer, '');
  t.match(await send(port, 'XRC1').answer, /^HTTP.1.1 400/);
  const used = send(port, 'GET /livez HTTP/1.1\r\nHost: agent\r\n\r\n');
  await once(used.socket, 'data');
  used.socket.write(hello);
  t.match(await used.answer, /HTTP.1.1 400/, 'not after a request');
  t.same(taken, [hello, onPath]);
});
