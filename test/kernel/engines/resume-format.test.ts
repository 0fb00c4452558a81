/** The exit's side of "Resuming a flow" in ops/docs/carrier-format.md, against an entry that the format's model plays. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { Socket } from 'node:net';
import { constants } from 'node:os';
import t from 'tap';
import { loadAddon } from '../../../src/native/addon.ts';
import { openDialer } from '../../../src/native/transparent.ts';
import {
  encodeAck,
  encodeOpen,
  encodeResume,
  FRAME,
  integer,
} from '../../unit/engines/tproxy/carrier-model.ts';
import { failure, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { CLIENT, EXIT_LINK, SERVER, SERVICES, startLab } from './lab.ts';
import { dialAsMember } from './member.ts';

const { ENOENT, ESTALE, EALREADY, ECONNRESET } = constants.errno;
process.env['RELAY_THREADS'] = '4';
const lab = await startLab();
t.teardown(() => lab.stop());
await lab.entry.call({ verb: 'stop', graceMs: 0 });

async function agree() {
  const session = { sessionId: randomBytes(16).toString('hex'), key: randomBytes(32) };
  const key = session.key.toString('hex');
  await lab.exit.call({ verb: 'session', ...session, key, peerId: 'entry', initiator: false });
  return session;
}
const session = await agree();
const servers: Socket[] = [];
await lab.serve(4, 5_000, (socket) => servers.push(socket));

async function dial(under = session) {
  const fd = openDialer(loadAddon(), { sourceAddress: '0.0.0.0', netnsPath: lab.spaces.entry.path });
  const socket = new Socket({ fd, ...{ manualStart: true } }).connect({ host: EXIT_LINK, port: 61_000 });
  socket.on('error', () => undefined);
  t.teardown(() => socket.destroy());
  const link = await dialAsMember(socket, under);
  const frames = link.listen();
  const send = (type: number, payload: Buffer | string): void =>
    void socket.write(link.sealer.seal(type, Buffer.from(payload)));
  const all = (type: number) => frames.filter((frame) => frame.type === type).map(({ payload }) => payload);
  async function first(type: number): Promise<Buffer> {
    await until(() => all(type).length > 0, `a frame of type ${type}`);
    return all(type)[0] ?? Buffer.alloc(0);
  }
  const ends = {
    destination: { address: SERVER.v4, port: 5_000 },
    source: { address: CLIENT.v4, port: 40_000 },
  };
  return {
    socket,
    send,
    all,
    first,
    refusal: async () => (await first(FRAME.reset)).readUInt16BE(4),
    open: (id: number) =>
      send(FRAME.open, encodeOpen({ flow: 1, serviceId: SERVICES.plain.id, ...ends, id })),
    resume: (id: number, attempt: number, offset: number, sessionId = session.sessionId) =>
      send(FRAME.resume, encodeResume({ flow: 1, id, attempt, offset, sessionId })),
  };
}

/** A flow on which the server has had `ask` and has said `0123456789`. */
async function begin(id: number) {
  const link = await dial();
  const count = servers.length;
  link.open(id);
  link.send(FRAME.data, 'ask');
  await until(() => servers.length > count, 'the exit has dialed');
  const server = servers[count] ?? new Socket();
  await once(server, 'data');
  server.write('0123456789');
  await link.first(FRAME.data);
  return { link, server };
}

await t.test('RESUME replaces the link, and both ends continue from their offsets', async (t) => {
  const { link, server } = await begin(1);
  t.same(await link.first(FRAME.ack), encodeAck(1, 3));
  link.send(FRAME.finish, integer(1, 4));
  await once(server.resume(), 'end');
  const next = await dial();
  next.resume(1, 2, 4);
  t.same(await next.first(FRAME.ack), encodeAck(1, 4), 'FINISH counts as one byte');
  t.equal(String(await next.first(FRAME.data)), '456789');
  await until(() => link.socket.destroyed, 'the exit has closed the old link');

  const late = await dial();
  late.resume(1, 1, 0);
  t.equal(await late.refusal(), EALREADY, 'a late attempt is refused');
  server.end('!');
  await next.first(FRAME.finish);
  t.equal(next.all(FRAME.data).join(''), '456789!', 'and displaces nothing');

  const last = await dial();
  last.resume(1, 3, 10);
  await last.first(FRAME.finish);
  t.equal(last.all(FRAME.data).join(''), '!', 'an ended flow is kept until its end is acknowledged');
  last.send(FRAME.ack, encodeAck(1, 12));
  await t.resolves(until(async () => (await lab.exit.stats()).retained.bytes === 0, 'it is forgotten'));
});

await t.test('an offset that the exit cannot serve resets the flow', async (t) => {
  for (const [id, offset] of [
    [2, 11],
    [3, 4],
  ] as const) {
    const { link, server } = await begin(id);
    link.send(FRAME.ack, encodeAck(1, 5));
    link.send(FRAME.ping, Buffer.alloc(8));
    await link.first(FRAME.pong);
    const ended = failure(server);
    const next = await dial();
    next.resume(id, 1, offset);
    t.equal(await next.refusal(), ECONNRESET, `offset ${offset}`);
    t.equal(await ended, 'ECONNRESET');
  }
});

await t.test('ENOENT promises that nothing was dialed, and that nothing will be', async (t) => {
  const [unknown, overtaken, foreign, again] = [await dial(), await dial(), await dial(), await dial()];
  const count = servers.length;
  unknown.resume(4, 1, 0);
  t.equal(await unknown.refusal(), ENOENT);
  overtaken.open(4);
  t.equal(await overtaken.refusal(), ECONNRESET, 'the late OPEN');
  t.equal(servers.length, count);
  foreign.resume(5, 1, 0, 'ab'.repeat(16));
  t.equal(await foreign.refusal(), ESTALE, 'no promise for the session of another process');

  const { link, server } = await begin(6);
  server.resetAndDestroy();
  await link.first(FRAME.reset);
  link.socket.resetAndDestroy();
  again.resume(6, 1, 0);
  t.equal(await again.refusal(), ECONNRESET, 'no promise for a flow whose answers were all lost');
});

await t.test('the exit asks for a flow without a link, and LOST ends it', async (t) => {
  const { link, server } = await begin(7);
  const ended = failure(server);
  link.socket.resetAndDestroy();
  const idle = await dial();
  const missing = Buffer.concat([integer(7, 8), integer(0, 4)]);
  await until(() => {
    idle.send(FRAME.ping, Buffer.alloc(8));
    return idle.all(FRAME.missing).some((payload) => payload.equals(missing));
  }, 'MISSING');
  idle.send(FRAME.lost, integer(7, 8));
  t.equal(await ended, 'ECONNRESET');
});

await t.test('a FIN after BYE ends a link, and a bare FIN ends the waiting flows', async (t) => {
  const { link, server } = await begin(8);
  const [polite, bare] = [await dial(), await dial()];
  link.socket.resetAndDestroy();
  polite.send(FRAME.bye, '');
  await once(polite.socket.end(), 'close');
  const waited = async () =>
    ((await lab.exit.call({ verb: 'flows' })) as { suspendedMs: number | null }[])[0]?.suspendedMs ?? 0;
  await t.resolves(until(async () => (await waited()) > 600, 'the flow still waits'));
  const ended = failure(server);
  bare.socket.end();
  t.equal(await ended, 'ECONNRESET');
});

await t.test('the parcel keeps that promise over a restart', async (t) => {
  await begin(9);
  await lab.handOver('exit');
  const link = await dial(await agree());
  link.resume(10, 1, 0);
  t.equal(await link.refusal(), ENOENT);
});
