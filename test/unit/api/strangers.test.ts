/** What somebody who has proved nothing can make the API hold: connections and bytes. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import t from 'tap';
import { Agent, request } from 'undici';
import { limitConnections } from '../../../src/api/limits/connections.ts';
import { createHeldBytes } from '../../../src/api/limits/held-bytes.ts';
import { createPeerBodies } from '../../../src/api/limits/peer-body.ts';
import { networkOf } from '../../../src/identity/network.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import { newIdentity } from '../local-peer.ts';
import { createHarness } from './harness.ts';

const MIB = 1_048_576;

t.test('idle connections make room, and busy ones stay', async (t) => {
  const server = createServer((_request, response) => response.write('ok'));
  const warnings: string[] = [];
  const warn = (_fields: object, text: string) => warnings.push(text);
  limitConnections(server, { clock: systemClock, warn }, { perNetwork: 3, total: 5 });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  t.teardown(() => server.close().closeAllConnections());
  const open = async (localAddress: string, request?: string) => {
    const socket = connect({ port, host: '127.0.0.1', localAddress }).on('error', () => {});
    const closed = new Promise((resolve) => socket.resume().once('close', resolve));
    const [accepted] = await once(server, 'connection');
    if (request !== undefined) {
      socket.write(request);
      await once(socket, 'data');
    }
    return { socket, closed, accepted: accepted as Socket };
  };
  const GET = 'GET / HTTP/1.1\r\nhost: x\r\n\r\n';
  const busy = await open('127.0.0.1', GET);
  const silent = await open('127.0.0.1');
  const unfinished = await open('127.0.0.1', 'POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\n');
  await open('127.0.0.1', GET);
  await t.resolves(silent.closed, 'the oldest idle connection goes first');
  await open('127.0.0.1', GET);
  await t.resolves(unfinished.closed, 'an unfinished request protects no connection');
  await t.resolves((await open('127.0.0.1')).closed, 'a busy network gets no more');
  const other = await open('127.0.0.2');
  await open('127.0.0.2');
  await open('127.0.0.3', GET);
  await t.resolves(other.closed, 'at the total limit another network makes room');
  t.notOk(busy.accepted.destroyed);
  t.match(warnings, [/too many connections from one network/]);
  t.equal(warnings.length, 1, 'said once');
  busy.socket.destroy();
  await once(busy.accepted, 'close');
  await t.resolves(open('127.0.0.1', GET), 'a closed connection frees its place');
});

t.test('clients that reset an event stream free their slot', async (t) => {
  const harness = createHarness(t);
  const headers = { authorization: `Bearer ${await harness.admin()}`, accept: 'text/event-stream' };
  const { port } = await harness.listening();
  const request = `GET /v1/events HTTP/1.1\r\nhost: x\r\nauthorization: ${headers.authorization}\r\naccept: ${headers.accept}\r\n\r\n`;
  for (let n = 0; n < 150; n += 1) {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write(request.repeat(2));
    const [{ socket: accepted }] = await once(harness.api.app.server, 'request');
    const closed = new Promise((resolve) => accepted.once('close', resolve));
    socket.resetAndDestroy();
    await closed;
  }
  const answer = await fetch(`http://127.0.0.1:${port}/v1/events`, { headers });
  t.equal(answer.status, 200);
  await answer.body?.cancel();
});

t.test('a network is an IPv4 address or the half of an IPv6 address that a site is given', async (t) => {
  t.equal(networkOf('192.0.2.1'), '192.0.2.1');
  t.equal(networkOf('::ffff:192.0.2.1'), '192.0.2.1');
  t.equal(networkOf('2001:db8:1:2:3:4:5:6'), '2001:db8:1:2');
  for (const [network, ...addresses] of [
    ['fe80:0:0:0', 'fe80::1', 'fe80::2', 'fe80::2%eth0'],
    ['2001:db8:0:0', '2001:db8::a:1', '2001:db8::b:1', '2001:0db8::'],
    ['2001:0:0:1', '2001::1:2:3:4:5', '2001:0:0:1::'],
    ['0:0:0:0', '::1'],
  ])
    for (const address of addresses) t.equal(networkOf(address), network, address);
  t.equal(networkOf('unknown'), 'unknown');
});

t.test('bytes of strangers are bounded, each and together; a member goes on', async (t) => {
  const bodies = createPeerBodies({
    heldBytes: createHeldBytes(),
    peerSide: {
      allowance: (path) =>
        path === '/member' ? { bytes: 4 * MIB, session: 'ab' } : { bytes: MIB, session: undefined },
    },
  });
  /** A sender that gives so much and then waits. */
  const slow = (bytes: number) => {
    const payload = new Readable({ read() {} });
    for (let sent = 0; sent < bytes; sent += 65_536)
      payload.push(Buffer.alloc(Math.min(65_536, bytes - sent)));
    return payload;
  };
  const open: { payload: Readable; result: Promise<string> }[] = [];
  const send = (path: string, address: string, bytes: number): void => {
    const payload = slow(bytes);
    const result = bodies.read(path, address, payload).then(
      (body) => `${body.length}`,
      (error: unknown) => (error instanceof Error && 'code' in error ? String(error.code) : 'threw'),
    );
    open.push({ payload, result });
  };
  for (let i = 0; i < 120; i += 1) {
    send('/x', i < 20 ? '192.0.2.1' : `198.51.100.${i}`, MIB - 10);
    await new Promise((resolve) => setImmediate(resolve));
  }
  send('/x', '203.0.113.9', 4_096);
  send('/member', '203.0.113.9', 2 * MIB);
  await new Promise((resolve) => setTimeout(resolve, 50));
  for (const { payload } of open) payload.push(null);
  const results = await Promise.all(open.map(({ result }) => result));
  const whole = (from: number, to: number) =>
    results.slice(from, to).filter((one) => one !== 'RATE_LIMITED').length;
  t.equal(whole(0, 20), 16, 'one network');
  t.equal(whole(0, 120), 64, 'all strangers');
  t.same(results.slice(120), ['4096', String(2 * MIB)], 'a first word and a member get through');

  send('/x', '192.0.2.1', MIB - 10);
  open.at(-1)?.payload.push(null);
  t.equal(await open.at(-1)?.result, String(MIB - 10), 'what was held is given back');
  const endless = slow(3 * MIB);
  t.equal((await bodies.read('/x', '192.0.2.1', endless)).length, MIB, 'no more than is worth reading');
  t.notOk(endless.destroyed);
  await new Promise((resolve) => setImmediate(resolve));
  t.ok(endless.readableFlowing, 'the rest passes by');
});

t.test('what strangers send for another member is bounded like what they send for this one', async (t) => {
  const harness = createHarness(t);
  const { send } = harness;
  const token = await harness.admin();
  const asked: string[] = [];
  const far = createServer((request, response) => {
    asked.push(`${request.method} ${request.url} ${request.headers['content-length'] ?? 'no body'}`);
    request.resume().once('end', () => response.end('{}'));
  }).listen(0, '127.0.0.1');
  await once(far, 'listening');
  const identity = newIdentity();
  const endpoint = `http://127.0.0.1:${(far.address() as AddressInfo).port}`;
  const there = { 'x-arctic-peer': harness.admit('far', { identity, endpoint }) };
  const { port } = await harness.listening();
  const sockets: Socket[] = [];
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    far.close();
  });
  /** Promises a body, sends most of it, and tells what it is answered meanwhile. */
  const begin = (line: string, header: string): { answer: string } => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    const seen = { answer: '' };
    socket.on('data', (chunk) => {
      seen.answer ||= chunk.toString().split('\r\n')[0] ?? '';
    });
    socket.write(
      `${line} HTTP/1.1\r\nhost: x\r\nx-arctic-peer: ${identity.peerId}\r\n${header}content-length: ${MIB}\r\n\r\n`,
    );
    socket.write(Buffer.alloc(1_000_000));
    sockets.push(socket);
    return seen;
  };
  const until = async (what: string, holds: () => boolean): Promise<void> => {
    for (let i = 0; i < 500 && !holds(); i += 1) await new Promise((resolve) => setTimeout(resolve, 10));
    t.ok(holds(), what);
  };

  const read = begin('GET /livez', '');
  await until('a GET is sent on without what comes with it', () => read.answer.includes(' 200 '));
  t.same(asked, ['GET /livez no body']);

  const guesses = Array.from({ length: 20 }, () =>
    begin('POST /v1/services', 'x-arctic-recovery: guess\r\n'),
  );
  const refused = () => guesses.filter(({ answer }) => answer.includes(' 429 ')).length;
  await until(
    'one network has 16 MiB held, whatever recovery token it claims to have',
    () => refused() === 4,
  );
  const body = { name: 'x'.repeat(100_000) };
  t.equal((await send('POST', '/v1/services', { token, headers: there, body })).status, 200, 'clients go on');
  t.equal(asked.length, 2, 'of the others nothing has left');

  await send('PUT', `/v1/peers/${harness.identity.peerId}`, { token, body: { api_access: 'internal' } });
  for (const path of ['/v1/services', '/livez'])
    t.match(
      await send('GET', path, { token, headers: there }),
      { status: 403, body: { code: 'FORBIDDEN' } },
      'an internal peer is no way to the others',
    );
  t.equal((await send('GET', '/livez')).status, 200);
  t.equal(asked.length, 2);
});

t.test('a held connection is never local, and takes only requests that a member has signed', async (t) => {
  let isHeld = false;
  const harness = createHarness(t, { isHeld: () => isHeld });
  await harness.bootstrap();
  const { port } = await harness.listening();
  const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
  t.teardown(() => dispatcher.destroy());
  const status = async (path: string) =>
    (await request(`https://127.0.0.1:${port}${path}`, { dispatcher })).statusCode;
  t.equal(await status('/metrics'), 200);
  isHeld = true;
  for (const path of ['/metrics', '/v1/cluster/identity']) t.equal(await status(path), 403, path);
});
