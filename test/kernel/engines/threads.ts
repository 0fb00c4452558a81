/** The guarantees that hold for all threads of a relay together. The two ends have different numbers of threads. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { Test } from 'tap';
import type { FlowView, TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import type { RelayOptions } from '../../../src/engines/tproxy/relay-options.ts';
import { consume, failure, readAll, resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { pour } from './compliance-stalls.ts';
import { type EngineHost, LIMIT_BITS, SERVER, SERVICES, startLab } from './lab.ts';

const ECHO = 5_000;
const LIMITED_ECHO = 9_000;
const BURST = 128 * 1_024;
const FRAME = 64 * 1_024;

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));
const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0);
const flowsByThread = async (host: EngineHost) => (await host.stats()).threads.map(({ flows }) => flows);

/** Keeps a connection busy with messages, and checks each echo. `stop` answers the bytes sent. */
function chatter(socket: Socket): { stop(): Promise<number> } {
  let expected = Buffer.alloc(0);
  let sent = 0;
  let stopping = false;
  const send = (): void => {
    expected = randomBytes(2_000);
    sent += expected.length;
    socket.write(expected);
  };
  const stopped = new Promise<number>((resolve, reject) => {
    socket.once('error', reject).on('data', function check(chunk: Buffer) {
      if (!chunk.equals(expected.subarray(0, chunk.length))) reject(new Error('the echo differs'));
      expected = expected.subarray(chunk.length);
      if (expected.length > 0) return;
      if (!stopping) return send();
      socket.off('data', check);
      resolve(sent);
    });
  });
  send();
  return {
    stop() {
      stopping = true;
      return stopped;
    },
  };
}

export async function runThreads(t: Test): Promise<void> {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  const hosts = [lab.entry, lab.exit];
  for (const port of [ECHO, LIMITED_ECHO]) await lab.serve(4, port, (socket) => socket.pipe(socket));
  const pool = async () => (await lab.entry.stats()).carriers['exit'];
  const isSpread = async () =>
    (await Promise.all(hosts.map(flowsByThread))).flat().every((flows) => flows > 0);
  const whenEmpty = () =>
    until(async () => sum((await Promise.all(hosts.map(flowsByThread))).flat()) === 0, 'no flow is left');
  const echo = async (text: string, port = ECHO) =>
    String(await readAll(lab.dial(SERVER.v4, port).end(text)));

  async function restart(entry: Partial<RelayOptions> = {}, exit: Partial<RelayOptions> = {}): Promise<void> {
    await lab.restart('exit', { threads: 3, ...exit });
    await lab.restart('entry', { threads: 8, ...entry });
  }

  /** 16 silent connections, with some on every thread. */
  async function spreadOut(port = ECHO): Promise<Socket[]> {
    const clients = times(16, () => lab.dial(SERVER.v4, port));
    const busy = clients.map(chatter);
    await until(isSpread, 'every thread carries a flow');
    await Promise.all(busy.map((one) => one.stop()));
    return clients;
  }

  async function reconfigure(host: EngineHost, change: (config: TproxyConfig) => Partial<TproxyConfig>) {
    const config = (await host.call({ verb: 'configured' })) as TproxyConfig;
    await host.call({ verb: 'configure', config: { ...config, ...change(config) } });
  }

  await t.test('eight threads keep as many warm links as one', async (t) => {
    await restart();
    await until(async () => ((await pool())?.idle ?? 0) >= 8, 'the pool is warm');
    t.match(await pool(), { idle: 8, dialed: 8 });
  });

  await t.test('busy flows spread over the threads, with their data, keys and counters intact', async (t) => {
    await restart({ link: { rekeyFrames: 16 } }, { link: { rekeyFrames: 16 } });
    const clients = times(16, () => lab.dial(SERVER.v4, ECHO));
    const busy = clients.map(chatter);
    await Promise.all(clients.map((client) => once(client, 'data')));
    const listed = new Set<string>();
    await until(async () => {
      for (const host of hosts) {
        await reconfigure(host, () => ({}));
        const flows = (await host.call({ verb: 'flows' })) as readonly FlowView[];
        listed.add(String(flows.map(({ client }) => client.port).sort()));
      }
      return (await isSpread()) && Math.max(...(await flowsByThread(lab.entry))) <= 3;
    }, 'the threads carry about as many flows each');
    t.same(
      [...listed],
      [String(clients.map(({ localPort }) => localPort).sort())],
      'each list has each flow once',
    );
    const bytes = sum(await Promise.all(busy.map((one) => one.stop())));
    await Promise.all(clients.map((client) => readAll(client.end())));
    await whenEmpty();
    for (const side of ['entry', 'exit'] as const) {
      const { services, threads } = await lab[side].stats();
      t.match(services[SERVICES.plain.id]?.[side], {
        connections: 16,
        failed: 0,
        bytesIn: bytes,
        bytesOut: bytes,
      });
      t.ok(threads.length > 0 && threads.every(({ busyMs }) => busyMs > 0));
    }
  });

  for (const [side, options, limit] of [
    ['entry', { mostServiceFlows: 20 }, 'one service'],
    ['exit', { mostPeerFlows: 20 }, 'one peer'],
  ] as const) {
    await t.test(`the cap for ${limit} counts the flows of all threads`, async (t) => {
      await (side === 'entry' ? restart(options) : restart({}, options));
      const clients = await spreadOut();
      const late = times(30, () => lab.dial(SERVER.v4, ECHO));
      for (const client of late) client.write('hello');
      const outcomes = await Promise.allSettled(late.map((client) => once(client, 'data')));
      t.equal(outcomes.filter(({ status }) => status === 'fulfilled').length, 4);
      t.match((await lab[side].stats()).services[SERVICES.plain.id], {
        [side]: { active: 20, refused: 26 },
        full: { limit },
      });
      for (const client of [...clients, ...late]) resetSocket(client);
      await whenEmpty();
    });
  }

  await t.test('with fewer links than threads, every connection gets its turn', async (t) => {
    await restart({ pool: { most: 2, waitTimeout: 60_000 } });
    const texts = times(300, String);
    t.same(await Promise.all(texts.map((text) => echo(text))), texts);
    t.match(await pool(), { dialed: 2, reused: 298 });
  });

  await t.test('flows of all threads share one bandwidth limit, and each gets a part', async (t) => {
    await restart();
    const limit = (host: EngineHost, limitBitsPerSecond: number) =>
      reconfigure(host, ({ entries, exits }) => ({
        entries: entries.map((service) => ({ ...service, limitBitsPerSecond })),
        exits: exits.map((service) => ({ ...service, limitBitsPerSecond })),
      }));
    for (const host of hosts) await limit(host, 0);
    const clients = await spreadOut(LIMITED_ECHO);
    const begun = performance.now();
    await limit(lab.entry, LIMIT_BITS);
    // Each thread answers this after it has applied the limit.
    await lab.entry.call({ verb: 'flows' });
    const ended = clients.map((client) => consume(client, () => undefined));
    const before = sum(clients.map(({ bytesRead }) => bytesRead));
    const goals = new Map(clients.map((client) => [client, client.bytesRead + 3 * FRAME]));
    for (const client of clients) pour(client, Buffer.alloc(FRAME), 32 * FRAME);
    await until(
      () => [...goals].every(([client, goal]) => client.bytesRead >= goal),
      'each flow has had turns',
    );
    const bytes = sum(clients.map(({ bytesRead }) => bytesRead)) - before;
    t.ok(bytes <= (LIMIT_BITS / 8_000) * (performance.now() - begun) + BURST + FRAME, `${bytes} bytes`);
    t.ok(
      clients.every(({ readableEnded }) => !readableEnded),
      'no flow has finished ahead of the others',
    );
    await limit(lab.entry, 8);
    await limit(lab.entry, 0);
    await t.resolves(Promise.all(ended), 'no flow waits for a limit that is gone');
  });

  /** A new rate begins without a burst. */
  const limitEntry = (limitBitsPerSecond: number) =>
    reconfigure(lab.entry, ({ entries }) => ({
      entries: entries.map((service) => ({ ...service, limitBitsPerSecond })),
    }));

  await t.test('a terminal passes the bulk flows of a limited service', async (t) => {
    await restart();
    // 100 turns take 20 s at this rate.
    await limitEntry(80_000);
    const accepted: Socket[] = [];
    await lab.serve(4, LIMITED_ECHO + 2, (socket) => accepted.push(socket.resume()));
    const crowd = times(100, () =>
      failure(lab.dial(SERVER.v4, LIMITED_ECHO + 2).end(Buffer.alloc(FRAME / 2))),
    );
    await until(() => accepted.length === crowd.length, 'the server has them all');
    const terminal = lab.dial(SERVER.v4, LIMITED_ECHO);
    for (let key = 0; key < 30; key += 1) {
      terminal.write('x');
      await once(terminal, 'data');
    }
    t.ok(
      accepted.some(({ bytesRead }) => bytesRead === 0),
      '30 keys are echoed before each bulk flow has had one turn',
    );
    for (const socket of [terminal, ...accepted]) resetSocket(socket);
  });

  await t.test('many small flows neither break a limit nor starve a bulk flow', async (t) => {
    await restart();
    const bitsPerSecond = 8_000_000;
    const begun = performance.now();
    await limitEntry(bitsPerSecond);
    // Together they are sparse up to nine times the limit.
    const small = times(300, () => lab.dial(SERVER.v4, LIMITED_ECHO));
    const busy = small.map(chatter);
    const bulk = lab.dial(SERVER.v4, LIMITED_ECHO).resume();
    bulk.write(Buffer.alloc(FRAME / 2));
    await until(() => bulk.bytesRead === FRAME / 2, 'the bulk flow has had its turns');
    const bytes = sum([bulk, ...small].map(({ bytesRead }) => bytesRead));
    t.ok(bytes <= (bitsPerSecond / 8_000) * (performance.now() - begun) + FRAME, `${bytes} bytes`);
    await Promise.all(busy.map((one) => one.stop()));
    for (const socket of [bulk, ...small]) resetSocket(socket);
  });

  await t.test('a limited flow does not wait for the turns of flows that have ended', async (t) => {
    await restart();
    // A turn takes 2 s at this rate.
    await limitEntry(8_000);
    const whenWaiting = (count: number) =>
      until(async () => {
        const flows = (await lab.entry.call({ verb: 'flows' })) as readonly FlowView[];
        return (
          flows.filter(({ limiterWaits, state }) => limiterWaits > 0 && state === 'open').length === count
        );
      }, `${count} flows wait`);
    const accepted: Socket[] = [];
    await lab.serve(4, LIMITED_ECHO + 1, (socket) => accepted.push(socket));
    const crowd = times(40, () =>
      failure(lab.dial(SERVER.v4, LIMITED_ECHO + 1).end(Buffer.alloc(FRAME / 2))),
    );
    await whenWaiting(crowd.length);
    const last = lab
      .dial(SERVER.v4, LIMITED_ECHO)
      .end(Buffer.alloc(FRAME / 2))
      .resume();
    await whenWaiting(crowd.length + 1);
    await until(() => accepted.length === crowd.length, 'the server has them all');
    for (const socket of accepted) resetSocket(socket);
    await t.resolves(until(() => last.bytesRead > 0, 'the last flow has its turn'));
    resetSocket(last);
  });

  await t.test('the dial for a held SYN meets its connection on any thread', async (t) => {
    await restart();
    const rule = ['INPUT', '-i', 'c0', '-p', 'tcp', '--syn', '-j', 'NFQUEUE', '--queue-num', '61001'];
    await lab.spaces.entry.exec('iptables', '-A', ...rule);
    t.teardown(() => lab.spaces.entry.exec('iptables', '-D', ...rule));
    const ports = times(40, (index) => 6_000 + index);
    let accepted = 0;
    for (const port of ports) await lab.serve(4, port, (socket) => socket.resume().end(String(accepted++)));
    for (const round of [1, 2]) {
      await Promise.all(ports.map((port) => echo('', port)));
      t.equal(accepted, round * ports.length, 'the server sees one connection for each client');
    }
    await whenEmpty();
  });

  for (const [cause, act] of Object.entries({
    'removing the service': () => reconfigure(lab.exit, () => ({ exits: [] })),
    stopping: () => lab.entry.call({ verb: 'stop', graceMs: 0 }),
    'removing the peer': () => lab.retire('exit', lab.sessionId(), 'removed'),
  })) {
    await t.test(`${cause} resets the flows of all threads`, async (t) => {
      await restart();
      const ends = (await spreadOut()).map(failure);
      await act();
      t.same(
        await Promise.all(ends),
        times(16, () => 'ECONNRESET'),
      );
      await whenEmpty();
    });
  }
}
