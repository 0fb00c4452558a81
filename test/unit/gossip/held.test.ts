/** Held connections between three hosts on loopback: real sockets, sessions and servers, without the machine. */
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { Agent, request } from 'undici';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import type { Views } from '../../../projections/views.ts';
import { sharePort } from '../../../src/api/http/shared-port.ts';
import { createHeldConnections, type HeldDeps } from '../../../src/gossip/held/connections.ts';
import type { SpareEnd } from '../../../src/gossip/held/contract.ts';
import { heldEndpoint, splicedEndpoint } from '../../../src/gossip/held/endpoint.ts';
import { HELD_TARGET } from '../../../src/gossip/held/sockets.ts';
import { GOSSIP_PATH } from '../../../src/gossip/messages.ts';
import { MOST_HELD, SPARES } from '../../../src/gossip/parameters.ts';
import { seal } from '../../../src/gossip/seal.ts';
import { createSessions, newSession } from '../../../src/gossip/sessions.ts';
import { derivePairKeys } from '../../../src/identity/key-schedule.ts';
import type { PeerId } from '../../../src/vocabulary/brand.ts';
import { systemClock as clock } from '../../../src/vocabulary/clock.ts';

const pem = (name: string) => readFileSync(new URL(`../api/tls/${name}`, import.meta.url));
const tls = { cert: pem('renewed.crt'), key: pem('renewed.key') };
const FINGERPRINT = new X509Certificate(tls.cert).fingerprint256;
const [FIRST, SECOND] = ['1'.repeat(16), '2'.repeat(16)];

async function dial(port: number | string): Promise<Socket> {
  const socket = connect(Number(port), '127.0.0.1').on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

/** `east` and `west` have a session with `hub`, and can dial it. Only `west` has a certificate. */
async function star(t: Test) {
  const rows = new Map<PeerId, { name: string; membership: string; endpoints: string[] }>();
  const certificates = new Map<PeerId, string>();
  const dialable = new Map<PeerId, string>();

  async function host(name: string) {
    const id = peerIdOf(randomBytes(32));
    const sessions = createSessions({ local: id, monotonic: () => clock.monotonic() });
    const machine = {
      sessions,
      ways: { dialed: (peer: PeerId) => dialable.get(peer) },
      observed: (peer: PeerId) => ({ certificate: certificates.get(peer) ?? null }),
    };
    const held = createHeldConnections(
      { heartbeat: 1_000 },
      {
        clock,
        views: { peers: rows } as unknown as Views,
        localPeer: id,
        dial: ({ port }) => dial(port),
        machine: () => machine as unknown as ReturnType<HeldDeps['machine']>,
        onHeld() {},
      },
    );
    const answer: RequestListener = ({ socket }, response) =>
      response.end(`${name} ${held.isServed(socket) ? 'held' : 'dialed'}`);
    const server = (name === 'west' ? createTlsServer(tls, answer) : createServer(answer)) as Server;
    if (name === 'west') sharePort(server, clock, 5_000);
    server.on('connect', held.onConnect);
    held.serveWith((socket) => server.emit('connection', socket));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const dispatcher = new Agent({ connect: held.connector(() => t.fail('an address was dialed')) });
    t.teardown(async () => {
      held.close();
      await dispatcher.destroy();
      server.close().closeAllConnections();
    });
    const url = `${name === 'west' ? 'https' : 'http'}://127.0.0.1:${port}`;
    const row = { name, membership: 'member', endpoints: [url] };
    rows.set(id, row);
    const get = async (endpoint: string) =>
      (await request(endpoint, { dispatcher, reset: true })).body.text();
    return { id, sessions, held, server, port, url, row, get };
  }

  const [hub, east, west] = [await host('hub'), await host('east'), await host('west')];
  certificates.set(west.id, FINGERPRINT);
  dialable.set(hub.id, hub.url);
  for (const site of [east, west]) {
    const [shared, transcript] = [randomBytes(32), randomBytes(32)];
    for (const [own, other, side] of [
      [site, hub, 'initiator'],
      [hub, site, 'responder'],
    ] as const) {
      const keys = derivePairKeys(shared, transcript);
      const rest = { offset: 0, establishedAt: 0, confirmed: true, endsAt: undefined };
      own.sessions.add(newSession({ peerId: other.id, side, keys, ...rest }));
    }
  }

  /** West leaves one spare. */
  const park = (generation = FIRST) =>
    new Promise<SpareEnd>((ended) => west.held.park(hub.id, hub.url, generation, ended));

  /** The header of a CONNECT request of east to the hub. */
  function ticket(value: unknown, { path = HELD_TARGET, time = clock.now() } = {}): string {
    const session = east.sessions.forSending(hub.id);
    if (session === undefined) throw new Error('no session');
    const header = { sessionId: session.id, counter: ++session.sent, time };
    const context = { role: 'request', method: 'POST', path, inReplyTo: 0 } as const;
    return Buffer.from(seal(session.keys.gossip.initiator, header, context, value)).toString('base64');
  }

  async function send(header: string, after = '') {
    const socket = await dial(hub.port);
    t.teardown(() => void socket.destroy());
    socket.write(`CONNECT ${HELD_TARGET} HTTP/1.1\r\nHost: x\r\narctic-sealed: ${header}\r\n\r\n${after}`);
    const [head] = await once(socket, 'data');
    return { socket, status: Number(String(head).split(' ')[1]) };
  }

  return { hub, east, west, certificates, dialable, park, ticket, send };
}

t.test(
  'a request reaches the site over its spare, also through the hub, and never counts as dialed',
  async (t) => {
    const { hub, east, west, dialable, park } = await star(t);
    const through = () => east.get(splicedEndpoint(west.id, hub.id));
    await t.rejects(through(), { code: 'EHOSTUNREACH', message: 'hub cannot reach it either' });
    const spares = [park(), park()];
    while (hub.held.generationOf(west.id) === undefined) await new Promise(setImmediate);
    t.equal(await hub.get(heldEndpoint(west.id, FIRST)), 'west held');
    t.equal(await through(), 'west held');
    t.same(await Promise.all(spares), ['used', 'used']);
    dialable.set(west.id, west.url);
    t.equal(await through(), 'west held', 'the hub dials west, from loopback');
  },
);

t.test('no request is sent without the announced certificate, or to a former member', async (t) => {
  const { hub, east, west, certificates, dialable } = await star(t);
  const through = () => east.get(splicedEndpoint(west.id, hub.id));
  dialable.set(west.id, west.url);
  certificates.set(
    west.id,
    FINGERPRINT.replace(/^../, (pair) => (pair === '00' ? '01' : '00')),
  );
  await t.rejects(through(), /not the one that it announced/);
  certificates.delete(west.id);
  await t.rejects(through(), /its endpoint is https/);
  certificates.set(west.id, FINGERPRINT);
  dialable.set(west.id, east.url);
  await t.rejects(through(), /cannot reach it either/, 'another agent has its address');
  dialable.set(west.id, west.url);
  west.row.membership = 'removed';
  await t.rejects(through(), /cannot reach it either/);
  west.row.membership = 'member';
  east.row.membership = 'removed';
  await t.rejects(through(), /did not accept/);
});

t.test('bad CONNECT requests are refused, and leave no spare', async (t) => {
  const { hub, east, ticket, send } = await star(t);
  const order = { kind: 'park', generation: FIRST };
  const flipped = Buffer.from(ticket(order), 'base64');
  flipped.writeUInt8(flipped.readUInt8(40) ^ 1, 40);
  const cases: [string, number, string, string?][] = [
    ['no header', 403, ''],
    ['no base64', 403, '%%% ???'],
    ['random bytes', 403, randomBytes(200).toString('base64')],
    ['a changed bit', 403, flipped.toString('base64')],
    ['a message for gossip', 403, ticket(order, { path: GOSSIP_PATH })],
    ['another kind', 403, ticket({ kind: 'bye' })],
    ['a malformed generation', 403, ticket({ ...order, generation: 'a.b' })],
    ['an address as target', 403, ticket({ kind: 'splice', target: `127.0.0.1:${east.port}` })],
    ['early data', 403, ticket(order), 'GET / HTTP/1.1\r\n\r\n'],
    ['an old message', 401, ticket(order, { time: clock.now() - 600_000 })],
  ];
  for (const [name, wanted, header, after] of cases) {
    const { socket, status } = await send(header, after);
    t.equal(status, wanted, name);
    await text(socket);
  }
  t.equal(hub.held.generationOf(east.id), undefined);
  const good = ticket(order);
  t.equal((await send(good)).status, 200);
  t.equal((await send(good)).status, 403, 'a replay');
  hub.sessions.endAll(east.id, 'removed');
  t.equal((await send(ticket(order))).status, 401, 'an ended session');
});

t.test('the connections of one peer are bounded', async (t) => {
  const { hub, east, west, ticket, send, dialable } = await star(t);
  const oldest = await send(ticket({ kind: 'park', generation: FIRST }));
  const closed = once(oldest.socket, 'close');
  for (let at = 0; at < 2 * SPARES; at += 1) await send(ticket({ kind: 'park', generation: FIRST }));
  await t.resolves(closed, 'the oldest spare makes room');
  for (let at = 0; at < MOST_HELD; at += 1) await send(ticket({ kind: 'splice', target: hub.id }));
  dialable.set(west.id, west.url);
  await t.rejects(east.get(splicedEndpoint(west.id, hub.id)), /too many connections/);
});

t.test('a request that waits on a dead spare takes one of the next generation', async (t) => {
  const { hub, east, ticket, send } = await star(t);
  const dead = await send(ticket({ kind: 'park', generation: FIRST }));
  const answer = hub.get(heldEndpoint(east.id, FIRST));
  t.same((await once(dead.socket, 'data'))[0], Buffer.of(1), 'only the byte that wakes it is sent');
  const rest = text(dead.socket);
  east.held.park(hub.id, hub.url, SECOND, () => {});
  t.equal(await answer, 'east held');
  t.equal(await rest, '');
});

t.test('a spare that the site closes during the TLS handshake is replaced once', async (t) => {
  const { hub, east, west, park } = await star(t);
  let cuts = 0;
  west.held.serveWith((socket) => {
    void park();
    if (cuts-- > 0) socket.once('data', () => socket.destroy());
    else west.server.emit('connection', socket);
  });
  void park();
  while (hub.held.generationOf(west.id) === undefined) await new Promise(setImmediate);
  for (const get of [
    () => hub.get(heldEndpoint(west.id, FIRST)),
    () => east.get(splicedEndpoint(west.id, hub.id)),
  ]) {
    cuts = 1;
    t.equal(await get(), 'west held');
    cuts = 2;
    await t.rejects(get(), { code: 'EHOSTUNREACH', message: 'its TLS handshake failed (ECONNRESET)' });
  }
});
