/** A flood ends even if it keeps the event loop from running timers. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { connect as connectTls, type SecureVersion } from 'node:tls';
import t, { type Test } from 'tap';
import { sharePort } from '../../../src/api/http/shared-port.ts';
import { tlsOptionsOf } from '../../../src/api/http/tls-options.ts';
import { limitStrangers } from '../../../src/api/limits/strangers.ts';
import { keyUpdates, SUITE } from './key-updates.ts';

const HEAD = 'POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n';
const PIECES = '1\r\na\r\n'.repeat(10_000);
const ALERT_BYTES = 7;
const SENDERS = 40;
const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(`${import.meta.dirname}/tls/test.${kind}`));
const TLS = { ciphers: SUITE, rejectUnauthorized: false };

/** Only reading takes time here, and no timer ever runs. */
async function stalledServer(t: Test, mode: string, msPerByte = 0.001) {
  const accepted: Socket[] = [];
  const read = () => accepted.reduce((sum, { bytesRead }) => sum + bytesRead, 0);
  let untimed = 0;
  const restartClock = () => {
    untimed = read();
  };
  const clock = { now: () => 0, monotonic: () => (read() - untimed) * msPerByte, after: () => () => {} };
  const server = mode === 'plain' ? createServer() : createTlsServer(tlsOptionsOf({ cert, key }));
  if (mode !== 'plain') sharePort(server, clock, 1_000);
  server.on('request', (_, response) => response.end());
  server.keepAliveTimeout = 0;
  const { vouch } = limitStrangers(server, { clock, warn() {}, isExempt: () => false });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;

  async function dial(host: number) {
    const socket = connect({ port, host: '127.0.0.1', localAddress: `127.0.0.${host}` }).on(
      'error',
      () => {},
    );
    t.teardown(() => socket.destroy());
    const [end] = await once(server, 'connection');
    accepted.push(end);
    return { socket, end: end as Socket };
  }

  /** The server has answered, and discards the rest of the body. */
  async function open(host: number) {
    const { socket, end } = await dial(host);
    const client = mode === 'TLS' ? connectTls({ ...TLS, socket }) : socket;
    client.on('error', () => {}).write(HEAD);
    await once(client, 'data');
    return { client, end };
  }

  /** Returns the number of connections that the server has closed. */
  async function flood(hostOf: (index: number) => number): Promise<number> {
    const all: Awaited<ReturnType<typeof open>>[] = [];
    for (let index = 0; index < SENDERS; index += 1) all.push(await open(hostOf(index)));
    for (const { client } of all) client.write(PIECES);
    while (!all.every(({ end }) => end.destroyed || end.bytesRead > PIECES.length)) await turn();
    return all.filter(({ end }) => end.destroyed).length;
  }
  return { server, dial, open, flood, read, restartClock, vouch };
}

for (const mode of ['plain', 'TLS', 'plain on a port with TLS']) {
  t.test(`${mode}: one network loses only its own connections`, async (t) => {
    const { open, flood, read } = await stalledServer(t, mode);
    const other = await open(3);
    t.equal(await flood(() => 2), SENDERS);
    t.ok(read() < 600_000, `${read()} bytes were read`);
    t.notOk(other.end.destroyed);
  });

  t.test(`${mode}: many networks are stopped too, and a member stays`, async (t) => {
    const { open, flood, read, vouch } = await stalledServer(t, mode);
    const member = await open(3);
    vouch(member.end);
    t.equal(await flood((index) => 10 + index), SENDERS);
    t.ok(read() < 1_000_000, `${read()} bytes were read`);
    t.notOk(member.end.destroyed);
  });
}

const helloOf = (maxVersion: SecureVersion) =>
  new Promise<Buffer>((write) => connectTls({ maxVersion, socket: new Duplex({ read() {}, write }) }));

function inRecords(hello: Buffer, size: number): Buffer {
  const parts: Buffer[] = [];
  for (let at = 5; at < hello.length; at += size) {
    const part = hello.subarray(at, at + size);
    parts.push(Buffer.of(22, 3, 1, part.length >> 8, part.length), part);
  }
  return Buffer.concat(parts);
}

for (const [version, size, count, most] of [
  ['TLSv1.3', 16_384, 400, 200],
  ['TLSv1.2', 16_384, 800, 600],
  ['TLSv1.2', 3, 800, 600],
] as const)
  t.test(`${version} hellos in records of ${size} bytes that end together are stopped`, async (t) => {
    const hello = inRecords(await helloOf(version), size);
    const { dial, restartClock } = await stalledServer(t, 'TLS', 5);
    const all: Awaited<ReturnType<typeof dial>>[] = [];
    for (let index = 0; index < count; index += 1) all.push(await dial(10 + (index % 8)));
    for (const { socket } of all) socket.write(hello.subarray(0, -1));
    while (!all.every(({ end }) => end.bytesRead === hello.length - 1)) await turn();
    restartClock();
    for (const { socket } of all) socket.resume().write(hello.subarray(-1));
    while (!all.every(({ socket }) => socket.destroyed || socket.bytesRead > 0)) await turn();
    const answered = all.filter(({ socket }) => socket.bytesRead > ALERT_BYTES).length;
    t.ok(answered > 50 && answered < most, `${answered} of ${count} were answered`);
  });

t.test('a hello without an end is not kept', async (t) => {
  const { dial } = await stalledServer(t, 'TLS');
  for (const endless of [
    Buffer.alloc(20_000, Buffer.of(22, 3, 1, 0, 0)),
    inRecords(Buffer.alloc(20_000, 1), 1_000),
  ]) {
    const { socket, end } = await dial(2);
    socket.write(endless);
    while (!end.destroyed && end.bytesRead < endless.length) await turn();
    t.ok(end.destroyed);
  }
});

t.test('TLS 1.2 works, but a second hello gets no signature', async (t) => {
  const { socket } = await (await stalledServer(t, 'TLS')).dial(2);
  const client = connectTls({ rejectUnauthorized: false, maxVersion: 'TLSv1.2', socket });
  client.write(HEAD);
  t.match(String(await once(client, 'data')), /^HTTP\/1.1 200/);
  const outcome = await new Promise((end) => client.on('error', end).renegotiate({}, end));
  t.match(outcome, { code: 'ERR_SSL_NO_RENEGOTIATION' });
});

for (const isMember of [false, true])
  t.test(`TLS key updates of ${isMember ? 'a member go on' : 'a stranger are stopped'}`, async (t) => {
    const { server, dial, vouch } = await stalledServer(t, 'TLS', 0.01);
    const { socket, end } = await dial(2);
    let secret = '';
    connectTls({ ...TLS, socket: Duplex.from({ readable: socket, writable: socket }) })
      .on('error', () => {})
      .on('keylog', (line) => {
        secret ||= /^CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)/.exec(String(line))?.[1] ?? '';
      });
    await once(server, 'secureConnection');
    if (isMember) vouch(end);
    const updates = keyUpdates(Buffer.from(secret, 'hex'), 8_000);
    socket.write(updates);
    while (!end.destroyed && end.bytesRead < updates.length) await turn();
    t.equal(end.bytesRead >= updates.length, isMember, `${end.bytesRead} bytes were read`);
  });

t.test('bytes that are read quickly are no stall', async (t) => {
  const { flood } = await stalledServer(t, 'plain', 0.0001);
  t.equal(await flood(() => 2), 0);
});

t.test("a member's bytes close no connection", async (t) => {
  const { open, flood, vouch } = await stalledServer(t, 'plain');
  const other = await open(3);
  vouch({ remoteAddress: '127.0.0.2' });
  t.same([await flood(() => 2), other.end.destroyed], [0, false]);
});
