/** Admission and sliced answers, on real sockets and a virtual clock. */
import { type AddressInfo, connect } from 'node:net';
import { Readable } from 'node:stream';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import Fastify, { type FastifyError, type FastifyReply } from 'fastify';
import { pino } from 'pino';
import t, { type Test } from 'tap';
import { clientGone } from '../../../src/api/http/client-gone.ts';
import { answerError } from '../../../src/api/http/error-answers.ts';
import { lazyList, serialise } from '../../../src/api/http/json.ts';
import { createLanes } from '../../../src/api/limits/lanes.ts';
import { createPacing } from '../../../src/api/limits/pacing.ts';
import { LANES, MOST_WAITING } from '../../../src/api/schemas/lanes.ts';
import { acknowledgedBytes } from '../../../src/native/acknowledged-bytes.ts';
import fc from '../../properties.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const { slots, waitSeconds } = LANES.list;

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(2);
}

async function serve(t: Test, answer: (reply: FastifyReply) => unknown) {
  const clock = new VirtualClock();
  const app = Fastify({ forceCloseConnections: true });
  const logger = pino({ enabled: false });
  app.setErrorHandler<FastifyError>((error, request, reply) => answerError(logger, error, request, reply));
  const putInLane = createLanes({ clock, logger, acknowledgedBytes });
  const arrived: FastifyReply[] = [];
  app.addHook('onRequest', async (_request, reply) => void arrived.push(reply));
  app.addHook('preSerialization', (request, reply, answer) => serialise(request, reply, answer));
  app.addHook('onRoute', (route) =>
    putInLane(route, { id: '', summary: '', scope: 'any', answers: {}, lane: 'list' }),
  );
  app.all('/', (_request, reply) => answer(reply));
  await app.listen({ host: '127.0.0.1', port: 0 });
  t.teardown(() => app.close());
  /** Clients that ask and never read. */
  async function ask(count: number, path = '/', method = 'GET', rest = '\r\n') {
    const expected = arrived.length + count;
    const sockets = Array.from({ length: count }, () => {
      const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {});
      socket.write(`${method} ${path} HTTP/1.1\r\nhost: agent\r\n${rest}`);
      t.teardown(() => socket.destroy());
      return socket;
    });
    await until(() => arrived.length === expected);
    return sockets;
  }
  const ended = () => arrived.filter((reply) => clientGone(reply).aborted).length;
  return { app, clock, arrived, ask, ended };
}

t.test('a lane bounds the running work and the queue', async (t) => {
  const running: { readonly url: string; readonly finish: (answer: object) => void }[] = [];
  const { app, clock, arrived, ask, ended } = await serve(
    t,
    ({ request: { url } }) => new Promise((finish) => running.push({ url, finish })),
  );
  const first = await ask(slots);
  await until(() => running.length === slots);
  const impatient = await ask(1, '/?impatient');
  await ask(1, '/?next');
  await ask(MOST_WAITING - 2);
  t.match(await app.inject('/'), {
    statusCode: 503,
    headers: { 'retry-after': '5' },
    body: /serving 4 requests for services/,
  });

  for (const socket of [...first, ...impatient]) socket.resetAndDestroy();
  await until(() => ended() === slots + 2);
  await ask(1, '/?at=7');
  await until(() => running.length > slots);
  running[0]?.finish({});
  await until(() => running.length > slots + 1);
  t.same(
    running.slice(slots).map(({ url }) => url),
    ['/?at=7', '/?next'],
    'a slot is held until its work ends, and another lane is free meanwhile',
  );
  await clock.advance(waitSeconds * 1_000);
  await until(() => ended() === slots + MOST_WAITING);
  t.equal(
    arrived.filter(({ statusCode }) => statusCode === 503).length,
    MOST_WAITING - 1,
    'the rest time out',
  );
});

t.test('a stalled reader loses its slot, but only to a waiting request', async (t) => {
  const chunk = Buffer.alloc(32 * 1_048_576);
  let started = 0;
  const { clock, arrived, ask, ended } = await serve(t, (reply) => {
    started += 1;
    return reply.send(Readable.from([chunk, chunk]));
  });
  await ask(slots);
  await until(() => arrived.every(({ raw }) => raw.writableNeedDrain));
  await clock.advance(60_000);
  t.equal(ended(), 0);
  await ask(1);
  await clock.advance(6_000);
  await until(() => started > slots);
  t.equal(ended(), 1);
});

t.test('a slow reader keeps its slot', async (t) => {
  const chunk = Buffer.alloc(32 * 1_048_576);
  const { clock, arrived, ask, ended } = await serve(t, (reply) => reply.send(Readable.from([chunk, chunk])));
  const readers = await ask(slots);
  await until(() => arrived.every(({ raw }) => raw.writableNeedDrain));
  await ask(1);
  for (let second = 1; second < waitSeconds && ended() === 0; second += 1) {
    for (const reader of readers) await until(() => reader.read(100_000) !== null);
    await sleep(50);
    await clock.advance(1_000);
  }
  t.equal(ended(), 0);
});

t.test('a stalled upload loses its slot to a waiting request, and a slow one does not', async (t) => {
  const { clock, arrived, ask } = await serve(t, () => ({}));
  const [slow] = await ask(
    slots,
    '/',
    'POST',
    'content-type: application/json\r\ncontent-length: 99\r\n\r\n{',
  );
  const sockets = arrived.map(({ request }) => request.socket);
  const ofSlow = sockets.find(({ remotePort }) => remotePort === slow?.localPort);
  await ask(slots);
  for (let second = 0; second < 6; second += 1) {
    const before = ofSlow?.bytesRead;
    slow?.write(' ');
    await until(() => ofSlow?.bytesRead !== before);
    await clock.advance(1_000);
  }
  t.same(
    sockets.map(({ destroyed }) => destroyed),
    sockets.map((socket) => socket !== ofSlow),
  );
});

t.test('a burst begins eight requests a turn, in order', async (t) => {
  const { arrived, ask } = await serve(t, (reply) => reply);
  await ask(20);
  const pace = createPacing();
  const begun: number[] = [];
  const all = arrived.map(async (reply, number) => {
    await pace(reply);
    begun.push(number);
  });
  await turn();
  t.equal(begun.length, 16);
  await Promise.all(all);
  t.same(begun, [...arrived.keys()]);
});

t.test('an answer is no longer made once its client has gone', async (t) => {
  const rows = new Array(2 ** 31);
  let made = 0;
  const { arrived, ask } = await serve(t, () => lazyList(rows, () => ++made));
  const [socket] = await ask(1);
  await until(() => made > 0);
  socket?.destroy();
  await until(() => arrived[0]?.statusCode === 499);
  t.ok(made < rows.length);
});

t.test('an answer in slices has the bytes of JSON.stringify', async (t) => {
  let answer: unknown;
  const { app } = await serve(t, () => answer);
  const values = fc.array(fc.anything({ withDate: true, maxDepth: 2, stringUnit: 'binary' }), {
    minLength: 1,
  });
  await fc.assert(
    fc.asyncProperty(values, async (some) => {
      const many = Array.from({ length: 2_100 }, (_, at) => some[at % 300]);
      answer = {
        absent: undefined,
        'a"b': [many, ...some, { ...many }, [], lazyList([], String), '😀'.repeat(70_000)],
        lazy: lazyList(many, (one) => ({ one })),
      };
      return (await app.inject('/')).body === JSON.stringify(answer);
    }),
    { numRuns: 20 },
  );
  t.pass('for 20 generated answers');
});
