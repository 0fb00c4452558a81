/** The exit's own checks, against an entry that does not keep to the protocol. On loopback, without a relay. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { pino } from 'pino';
import t, { type Test } from 'tap';
import { testLimitMs, transferLimitMs } from '../../../events/line-test.ts';
import type { CarrierSession } from '../../../src/engines/tproxy/contract.ts';
import { type Channel, createChannel } from '../../../src/line-test/channel.ts';
import type { Host } from '../../../src/line-test/host.ts';
import { greetExit, PLAIN_TARGET } from '../../../src/line-test/plain.ts';
import { createLineTester } from '../../../src/line-test/tester.ts';
import { loadAddon } from '../../../src/native/addon.ts';
import { type Clock, systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';

const sessionOf = (peerId: string, byte: number): CarrierSession => ({
  sessionId: Buffer.alloc(16, byte).toString('hex'),
  peerId,
  key: Buffer.alloc(32, byte),
  initiator: true,
});
const [EAST, WEST] = [sessionOf('east', 1), sessionOf('west', 2)];
const BOUNDS = { seconds: 1, megabytes: 4 };

/** Reads to the end of the connection, and gives the number of bytes. */
async function rest(channel: Channel): Promise<number> {
  let bytes = 0;
  try {
    for (;;) bytes += await channel.skip();
  } catch {
    return bytes;
  }
}

/** The exit's clock stands still; `pass` runs the timers that are due by a time. */
async function startExit(t: Test) {
  const timers = new Set<{ readonly ms: number; readonly run: () => void }>();
  const clock: Clock = {
    now: () => 0,
    monotonic: () => 0,
    after(ms, run) {
      const timer = { ms, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
  };
  const exits = [EAST, WEST].map(({ peerId }) => ({ serviceId: `of-${peerId}`, peerId }));
  const byId = (id: string) =>
    [EAST, WEST].map((one) => ({ ...one, initiator: false })).find(({ sessionId }) => sessionId === id);
  const engine = { onTestFlow() {}, configured: () => ({ exits }), stats: () => ({ threads: [] }) };
  const host = { addon: loadAddon(), clock, random: systemRandom, keys: { byId }, engine };
  const tester = createLineTester(host as unknown as Host, pino({ enabled: false }));
  const server = createServer().on('connect', (request, socket) =>
    tester.onConnect(request, socket as Socket),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const channels: Channel[] = [];
  t.teardown(() => {
    tester.stop();
    for (const channel of channels) channel.close();
    server.close();
  });
  const dial = (): Channel => {
    const channel = createChannel(connect((server.address() as AddressInfo).port, '127.0.0.1'), systemClock);
    channels.push(channel);
    return channel;
  };
  return {
    dial,
    async open(job: string, changes: object = {}, session = EAST) {
      const channel = dial();
      await greetExit(channel, session, systemRandom);
      channel.send({ test: 'first', service: `of-${session.peerId}`, job, ...BOUNDS, ...changes });
      return { channel, welcome: await channel.message().catch(() => 'closed') };
    },
    pass(ms: number): void {
      for (const timer of [...timers]) if (timer.ms <= ms && timers.delete(timer)) timer.run();
    },
  };
}

t.test('only a peer with the key of a session is served', async (t) => {
  const { dial, open } = await startExit(t);
  await t.rejects(greetExit(dial(), sessionOf('east', 3), systemRandom), /no proof/, 'an unknown session');
  await t.rejects(
    greetExit(dial(), { ...EAST, key: WEST.key }, systemRandom),
    /no proof/,
    'the entry checks the exit too',
  );

  const reflecting = dial();
  reflecting.socket.write(
    `CONNECT ${PLAIN_TARGET} HTTP/1.1\r\nHost: x\r\narctic-line-test: ${EAST.sessionId} ${'0'.repeat(32)}\r\n\r\n`,
  );
  const [, header] = [await reflecting.line(), await reflecting.line(), await reflecting.line()];
  reflecting.socket.write(`${header.split(' ')[2]}\n`);
  reflecting.send({ test: 'first', service: 'of-east', job: 'probe', ...BOUNDS });
  t.equal(await rest(reflecting), 0, "the session's public id and the exit's own proof are not enough");

  const proxying = dial();
  proxying.socket.write('CONNECT 127.0.0.1:9 HTTP/1.1\r\nHost: x\r\n\r\n');
  t.equal(await rest(proxying), 0, 'the API is no proxy');
  t.same((await open('probe', { service: 'of-west' })).welcome, { refused: 'service' });
  t.same((await open('probe')).welcome, { congestion: 'cubic' });
});

t.test('bounds beyond the hard limits, and malformed messages, close the connection', async (t) => {
  const { open } = await startExit(t);
  for (const change of [
    { seconds: 31 },
    { megabytes: 20_001 },
    { seconds: '1' },
    { job: 'dial' },
    { test: 'x'.repeat(5_000) },
  ])
    t.equal((await open('probe', change)).welcome, 'closed', Object.keys(change).join());
});

t.test('the bounds of the first connection hold for the whole test', async (t) => {
  const { open, pass } = await startExit(t);
  t.same((await open('download')).welcome, { refused: 'over' }, 'a transfer needs a test');
  const probe = await open('probe');

  const download = await open('download', { megabytes: 20_000, seconds: 30 });
  let bytes = 0;
  while (bytes < 1e6) bytes += await download.channel.skip();
  t.same((await open('download')).welcome, { refused: 'over' }, 'each transfer runs once');

  const upload = await open('upload');
  upload.channel.socket.write(Buffer.alloc(1e6 + 1));
  await t.resolves(rest(upload.channel), 'one byte too many ends an upload');

  pass(transferLimitMs(BOUNDS));
  t.equal(
    bytes + (await rest(download.channel)),
    1e6,
    'a download has a quarter of the bytes, and ends on time',
  );
  t.same((await open('probe', {}, WEST)).welcome, { refused: 'busy' });
  pass(testLimitMs(BOUNDS));
  await rest(probe.channel);
  t.same((await open('probe', {}, WEST)).welcome, { congestion: 'cubic' }, 'a silent entry loses the exit');
});

t.test('a test ends with its probe, or with the next test of its entry', async (t) => {
  const { open } = await startExit(t);
  const [probe, upload] = [await open('probe'), await open('upload')];
  probe.channel.close();
  await t.resolves(rest(upload.channel));

  const old = await open('probe', { test: 'second' });
  t.same((await open('probe', { test: 'third' })).welcome, { congestion: 'cubic' });
  await t.resolves(rest(old.channel));
});
