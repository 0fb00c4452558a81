/** What one service, one peer, one source or one idle flow may take of the native relay, and what operators see of it. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type {
  FlowCounters,
  FlowDetail,
  FlowView,
  TproxyConfig,
} from '../../../src/engines/tproxy/contract.ts';
import { failure, readAll, resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { LARGE, pour } from './compliance-stalls.ts';
import { CLIENT, type EngineHost, SERVER, SERVICES, startLab } from './lab.ts';

const lab = await startLab();
t.teardown(() => lab.stop());
await lab.serve(4, 5_000, (socket) => socket.pipe(socket));
await lab.serve(4, 9_000, (socket) => socket.pipe(socket));

const flowsOf = async (host: EngineHost, serviceId?: string): Promise<readonly FlowView[]> =>
  (await host.call({
    verb: 'flows',
    ...(serviceId === undefined ? {} : { serviceId }),
  })) as readonly FlowView[];

async function countersOf(
  host: EngineHost,
  side: 'entry' | 'exit',
): Promise<FlowCounters & { readonly detail?: FlowDetail }> {
  const found = (await host.stats()).services[SERVICES.plain.id];
  if (found === undefined) throw new Error('the service is not configured');
  return found[side];
}

async function established(port = 5_000): Promise<Socket> {
  const client = lab.dial(SERVER.v4, port);
  client.write('hello');
  await once(client, 'data');
  return client;
}

const whenEmpty = (): Promise<void> =>
  until(
    async () => (await flowsOf(lab.entry)).length + (await flowsOf(lab.exit)).length === 0,
    'no flow is left',
  );

t.test('each flow can be seen on both sides, with where it goes and how it fares', async (t) => {
  const client = await established();
  for (const host of [lab.entry, lab.exit]) {
    const [flow, ...others] = await flowsOf(host, SERVICES.plain.id);
    t.same(others, []);
    t.match(flow, {
      serviceId: SERVICES.plain.id,
      side: host === lab.entry ? 'entry' : 'exit',
      client: { address: CLIENT.v4, port: client.localPort },
      destination: { address: SERVER.v4, port: 5_000 },
      state: 'open',
      bytesIn: 5,
      bytesOut: 5,
    });
    t.ok((flow?.openMs ?? 0) > 0, 'it has been timed');
    t.ok((flow?.path?.rttMs ?? 0) > 0, 'the path has been measured');
  }
  t.same(await flowsOf(lab.entry, SERVICES.transparent.id), []);
  client.end();
  await readAll(client);
  await whenEmpty();
  const second = await established();
  t.equal((await flowsOf(lab.entry))[0]?.reused, true, 'the next flow takes the same link');
  const { detail } = await countersOf(lab.entry, 'entry');
  t.equal(detail?.reused, 1);
  t.equal(
    detail?.opened.reduce((sum, count) => sum + count, 0),
    2,
  );
  resetSocket(second);
  await whenEmpty();
});

t.test('one service cannot take the room of the others', async (t) => {
  await lab.restart('entry', { mostFlows: 8, mostServiceFlows: 3 });
  const taken = [await established(), await established(), await established()];
  t.equal(await failure(lab.dial(SERVER.v4, 5_000)), 'ECONNRESET', 'the fourth is turned away');
  t.equal((await countersOf(lab.entry, 'entry')).refused, 1);
  t.match((await lab.entry.stats()).services[SERVICES.plain.id]?.full, { limit: 'one service' });
  const other = await established(9_000);
  for (const socket of [...taken, other]) resetSocket(socket);
  await whenEmpty();
});

t.test('one peer cannot take all of an exit', async (t) => {
  await lab.restart('entry', {});
  await lab.restart('exit', { mostFlows: 8, mostPeerFlows: 2 });
  const taken = [await established(), await established()];
  t.equal(await failure(lab.dial(SERVER.v4, 5_000)), 'ECONNRESET');
  t.equal((await countersOf(lab.exit, 'exit')).refused, 1);
  await until(
    async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.full?.limit === null,
    'the entry knows why',
  );
  for (const socket of taken) resetSocket(socket);
  await whenEmpty();
  resetSocket(await established());
  await whenEmpty();
});

t.test('connections that have just ended leave their ports to new ones', async (t) => {
  await lab.restart('entry', {});
  await lab.restart('exit', {});
  await lab.spaces.exit.exec(
    'sysctl',
    '-qw',
    'net.ipv4.ip_local_port_range=40000 40019',
    'net.ipv4.ip_local_reserved_ports=40010-40019',
  );
  const ports: number[] = [];
  await lab.serve(4, 5_001, (socket) => ports.push(socket.pipe(socket).remotePort ?? 0));
  for (let count = 0; count < 30; count += 1) {
    const client = await established(5_001);
    // The client ends first, so its connection is the one that stays in TIME_WAIT.
    client.end();
    await readAll(client);
  }
  await lab.spaces.exit.exec('sysctl', '-qw', 'net.ipv4.ip_local_port_range=32768 60999');
  const { failed, connections } = await countersOf(lab.exit, 'exit');
  t.same([connections, failed], [30, 0]);
  t.same(
    ports.filter((port) => port >= 40_010),
    [],
    'reserved ports stay free',
  );
  await whenEmpty();
});

t.test('a flow waits for a link where the peer may have no more', async (t) => {
  await lab.restart('exit', { pool: { most: 2 } });
  const before = (await lab.exit.stats()).refused.carriers;
  const flow = async (): Promise<void> => {
    const client = await established();
    client.end();
    await once(client, 'close');
  };
  await Promise.all(Array.from({ length: 6 }, flow));
  t.ok((await lab.exit.stats()).refused.carriers > before, 'a link was refused');
  await whenEmpty();
});

t.test('a flow that nothing moves on is reset on both ends, one that moves is not', async (t) => {
  await lab.restart('exit', {});
  await lab.restart('entry', { flowIdleTimeout: 1_500 });
  const idle = await established();
  const busy = await established();
  const beat = setInterval(() => busy.write('x'), 100);
  busy.resume();
  t.equal(await failure(idle), 'ECONNRESET');
  t.equal((await countersOf(lab.entry, 'entry')).detail?.timedOut, 1);
  t.notOk(busy.destroyed);
  clearInterval(beat);
  resetSocket(busy);
  await whenEmpty();
  await lab.restart('entry', {});
});

t.test('a vanished client is noticed, with or without data on its way; a quiet one stays', async (t) => {
  await lab.restart('entry', { keepalive: 2_000 });
  const servers: Socket[] = [];
  await lab.serve(4, 5_002, (socket) => servers.push(socket.pipe(socket)));
  const quiet = await established();
  const gone = [await established(5_002), await established(5_002)];
  await lab.spaces.client.exec(
    'nft',
    'table inet gone { chain drops { type filter hook input priority filter; tcp sport 5002 drop; }; }',
  );
  servers[0]?.write('never acknowledged');
  t.same(await Promise.all(servers.map(failure)), ['ECONNRESET', 'ECONNRESET']);
  t.equal(String(await readAll(quiet.end('still here'))), 'still here');
  for (const socket of gone) resetSocket(socket);
  await whenEmpty();
});

t.test('open flows outlive a change of exit, and waiting flows follow it', async (t) => {
  const config = (await lab.entry.call({ verb: 'configured' })) as TproxyConfig;
  const carryBy = (peerId: string, standby: string) =>
    lab.entry.call({
      verb: 'configure',
      config: {
        ...config,
        entries: config.entries.map((one) => ({ ...one, peerId, standbyPeerIds: [standby] })),
      },
    });
  const open = await established();
  await carryBy('absent', 'exit');
  const waiting = readAll(lab.dial(SERVER.v4, 5_000).end('waiting'));
  await until(async () => (await flowsOf(lab.entry)).some(({ state }) => state === 'waiting'), 'it waits');
  t.equal(String(await readAll(open.end('open'))), 'open');
  await carryBy('exit', 'absent');
  t.equal(String(await waiting), 'waiting');
  await whenEmpty();
});

t.test('a connection at rest outlives a path that loses two packets of three', async (t) => {
  // One link, so that nothing else is counted; and only this end asks whether the other is there.
  await lab.restart('entry', { link: { userTimeout: 4_000 }, pool: { warm: 1, most: 1 } });
  const client = await established();
  const ended = failure(client);
  await lab.spaces.exit.exec(
    'nft',
    'table inet lossy { chain drops { type filter hook input priority filter; iifname "n0" tcp dport 61000 numgen inc mod 3 < 2 drop; }; }',
  );
  t.equal(await Promise.race([ended, sleep(4_500, 'open')]), 'open');
  await lab.spaces.exit.exec('nft', 'delete table inet lossy');
  resetSocket(client);
  await whenEmpty();
  await lab.restart('entry', {});
});

t.test('a slow reader is not taken for an idle one, on either end', async (t) => {
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, { flowIdleTimeout: 1_500 });
  // So that what it reads is seen from outside soon.
  await lab.spaces.client.exec('sysctl', '-qw', 'net.ipv4.tcp_rmem=4096 65536 65536');
  await lab.serve(4, 5_070, (socket) => {
    // The server has nothing more to say long before the client has read it.
    socket.write(Buffer.alloc(12 * 2 ** 20));
  });
  const client = lab.dial(SERVER.v4, 5_070);
  let ended = false;
  let reading = true;
  client.on('error', () => {
    ended = true;
  });
  client.on('data', (chunk: Buffer) => {
    client.pause();
    setTimeout(() => reading && client.resume(), chunk.length / 200);
  });
  await sleep(8_000);
  t.notOk(ended);
  for (const [side, host] of [
    ['entry', lab.entry],
    ['exit', lab.exit],
  ] as const) {
    t.equal((await countersOf(host, side)).detail?.timedOut, 0, side);
  }
  reading = false;
  await until(async () => (await countersOf(lab.entry, 'entry')).detail?.timedOut === 1, 'one that stops is');
  client.destroy();
  await whenEmpty();
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, {});
});

t.test('readers that have stopped do not take the memory that TCP has', async (t) => {
  // Of a host that has 1 GB.
  await lab.restart('entry', { socketBudget: 2 ** 25 });
  await lab.serve(4, 5_080, (socket) => void pour(socket, Buffer.alloc(2 ** 20), LARGE));
  const readers = Array.from({ length: 8 }, () => lab.dial(SERVER.v4, 5_080).pause());
  const waiting = async (): Promise<number> => {
    const lines = await lab.spaces.entry.exec('ss', '-Htn', 'dport', '=', '61000');
    return lines.split('\n').reduce((sum, line) => sum + Number(line.split(/ +/)[1] ?? 0), 0);
  };
  let before = -1;
  await until(async () => {
    const now = await waiting();
    const steady = now > 0 && now === before;
    before = now;
    return steady;
  }, 'nothing more comes');
  t.ok(before < 3 * 2 ** 25, `${before} bytes wait`);
  for (const reader of readers) resetSocket(reader);
  await whenEmpty();
  await lab.restart('entry', {});
});

for (const [cap, whose] of [
  ['mostSourceHandshakes', 'of one source'],
  ['mostHandshakes', 'all together'],
] as const)
  t.test(`strangers that say nothing take a few places and no more, ${whose}`, async (t) => {
    await lab.restart('entry', { [cap]: 4 });
    const refused = async (): Promise<number> => (await lab.entry.stats()).refused.carriers;
    const come = (count: number): readonly Socket[] => {
      const silent = Array.from({ length: count }, () => lab.dial('10.71.1.1', 61_000));
      for (const socket of silent) socket.on('error', () => undefined).resume();
      return silent;
    };
    const silent = come(12);
    await until(async () => (await refused()) >= 8, 'eight are turned away');
    t.equal(silent.filter((socket) => !socket.destroyed && !socket.readableEnded).length >= 4, true);
    const client = await established();
    resetSocket(client);
    for (const socket of silent) socket.destroy();
    // Places are given back once the relay has seen the silent ones go.
    const again: Socket[] = [];
    await until(async () => {
      for (const socket of again.splice(0)) socket.destroy();
      const before = await refused();
      again.push(...come(4));
      // By when this one is through, the relay has seen those.
      resetSocket(await established());
      return (await refused()) === before;
    }, 'four are taken again');
    for (const socket of again) socket.destroy();
    await whenEmpty();
  });
