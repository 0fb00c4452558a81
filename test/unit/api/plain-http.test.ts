import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Server } from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import t, { type Test } from 'tap';
import { sharePort } from '../../../src/api/http/plain-http.ts';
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

async function agent(t: Test) {
  const harness = createHarness(t, { tls, trustedProxies: ['127.0.0.1'] });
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
    (line) => !PUBLIC.includes(line.slice(4)) && !line.includes('/v1/peer/'),
  );
  for (const line of [...others, 'POST /livez', 'GET /', 'GET /%zz', 'GET /livez/../metrics'])
    t.match(
      await plain(line, ['X-Forwarded-Proto: https']),
      /^HTTP\/1.1 400.*Use https:\/\/agent:8080\//s,
      line,
    );
});

t.test('no secret is used or repeated in plain HTTP', async (t) => {
  const { bootstrap, token, plain, log, recoveryFile, lines, admit } = await agent(t);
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
  t.match(answers[0], 'Its token was sent unencrypted');
  t.equal(log.head, head);
  for (const secret of [bearer, recovery, client_secret])
    t.notOk([...answers, ...lines].join().includes(secret));
});

t.test('command lines and agents get the hang-up by which they find TLS', async (t) => {
  const { admin, plain, messages } = await agent(t);
  await admin();
  messages.length = 0;
  for (const name of ['arctic-cli/v1.4.0', 'arctic-cli/v1.5.0', 'arctic-cli'])
    for (const path of [...PUBLIC, '/v1/peers'])
      t.equal(await plain(`GET ${path}`, [`User-Agent: ${name}`]), '');
  t.equal(await plain('POST /v1/peer/handshake', [], 'x'), '');
  t.equal(await plain('GET /v1/peers', ['X-Arctic-Hop: x']), '');
  t.same(messages, []);
});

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

t.test(
  "the relay gets a connection that begins with a link's HELLO, with or without a certificate",
  async (t) => {
    const hello = Buffer.concat([Buffer.from('ARC1'), Buffer.alloc(48, 7)]);
    const onPath = Buffer.from(hello).fill(0x91, 2, 3);
    for (const certificate of [{}, { tls }]) {
      const taken: Buffer[] = [];
      const acceptLink = (_: unknown, head: Buffer) => void taken.push(head);
      const { port } = await createHarness(t, { ...certificate, acceptLink }).listening();
      for (const bytes of [hello, onPath]) t.equal(await send(port, bytes).answer, '');
      t.match(await send(port, 'XRC1').answer, /^HTTP.1.1 400/);
      const used = send(port, 'GET /livez HTTP/1.1\r\nHost: agent\r\n\r\n');
      await once(used.socket, 'data');
      used.socket.write(hello);
      t.match(await used.answer, /HTTP.1.1 400/, 'not after a request');
      t.same(taken, [hello, onPath]);
    }
  },
);
