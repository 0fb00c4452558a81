/** How the relay behaves when somebody does not read, and when nobody answers. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { digest, failure, readAll, resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { type Lab, SERVER, SERVICES, type Transport } from './lab.ts';
import { lineOf } from './line.ts';
import { whenQuiet } from './quiet.ts';

/** Milliseconds for which a peer may leave what was sent without an answer. */
export const PATIENCE = 2_000;

/** More than all buffers between a server and its client hold. */
export const LARGE = 120 * 2 ** 20;

/** Writes `block` again and again until `bytes` have been taken, then ends. Answers how many have been so far. */
export function pour(socket: Socket, block: Buffer, bytes: number): () => number {
  let written = 0;
  const more = (): void => {
    while (written < bytes && !socket.destroyed) {
      written += block.length;
      if (!socket.write(block)) return;
    }
    socket.end();
  };
  socket.on('drain', more);
  more();
  return () => written;
}

/** Resolves when the sender is held: for half a second nothing more has been taken. */
export async function whenHeld(taken: () => number): Promise<void> {
  let last = -1;
  let steady = 0;
  await until(() => {
    const now = taken();
    steady = now === last && now > 0 ? steady + 1 : 0;
    last = now;
    return steady > 25;
  }, 'the sender is held');
}

/** A firewall that has lost its state: what belongs to the links there are goes nowhere, new ones are let through. */
async function forgetLinks(lab: Lab): Promise<() => Promise<void>> {
  const { entry, exit } = lab.spaces;
  const links = await exit.exec('ss', '-Htn', 'sport', '=', ':61000');
  const ports = links
    .trim()
    .split('\n')
    .map((line) => line.trim().split(':').at(-1));
  for (const [space, fields] of [
    [exit, 'dport 61000 tcp sport'],
    [entry, 'sport 61000 tcp dport'],
  ] as const) {
    await space.exec(
      'nft',
      `table inet forgot { chain drops { type filter hook input priority filter; tcp ${fields} { ${ports.join(', ')} } drop; }; }`,
    );
  }
  return async () => {
    for (const space of [entry, exit]) await space.exec('nft', 'delete table inet forgot');
  };
}

/** Leaves both engines with their ordinary options. */
export async function runStallCompliance(t: Test, lab: Lab, transport: Transport): Promise<void> {
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, { link: { userTimeout: PATIENCE } });

  await t.test('a reader may pause for as long as it likes, however much is on its way', async (t) => {
    const block = Buffer.alloc(2 ** 20, 'arctic');
    let taken = (): number => 0;
    const listener = await lab.serve(4, 5_100, (socket) => {
      taken = pour(socket, block, LARGE);
    });
    const client = lab.dial(SERVER.v4, 5_100);
    await once(client, 'connect');
    await whenHeld(() => taken());
    t.ok(taken() < LARGE, 'what is left waits for the reader');
    await sleep(3 * PATIENCE);
    const whole = createHash('sha256');
    for (let at = 0; at < LARGE; at += block.length) whole.update(block);
    t.equal(await digest(client), whole.digest('hex'));
    client.end();
    await whenQuiet(lab);
    listener.close();
  });

  await t.test('a client that is reset while the server does not read ends at the server, too', async (t) => {
    const servers: Socket[] = [];
    const listener = await lab.serve(4, 5_102, (socket) => {
      // The second has nothing more to say.
      if (servers.push(socket.pause()) === 2) socket.end();
    });
    for (const _ of ['open', 'half closed']) {
      const client = lab.dial(SERVER.v4, 5_102);
      await whenHeld(pour(client, Buffer.alloc(2 ** 20), LARGE));
      resetSocket(client);
    }
    await whenQuiet(lab);
    t.same(await Promise.all(servers.map(failure)), ['ECONNRESET', 'ECONNRESET']);
    listener.close();
  });

  await t.test('a server that has ended and does not read holds up nobody but its own client', async (t) => {
    await lab.restart('entry', { pool: { warm: 1, most: 2 } });
    const silent: Socket[] = [];
    const listeners = [
      await lab.serve(4, 5_103, (socket) => void silent.push(socket.pause().end('bye'))),
      await lab.serve(4, 5_104, (socket) => socket.pipe(socket)),
    ];
    const first = lab.dial(SERVER.v4, 5_103);
    await readAll(first);
    // What the buffers of the links hold, and not those of the server. A conversation over KCP holds less, and ends with its flow.
    const sent = Buffer.alloc((transport === 'kcp' ? 1 : 12) * 2 ** 20);
    const taken = async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.bytesIn ?? 0;
    first.end(sent);
    await until(async () => (await taken()) === sent.length, 'the entry has all of it');
    await sleep(50);
    const next = lab.dial(SERVER.v4, 5_104);
    next.end('next');
    t.equal(String(await readAll(next)), 'next');
    const [server] = silent;
    t.equal(server && (await readAll(server)).length, sent.length, 'what it has not read is still whole');
    await whenQuiet(lab);
    for (const listener of listeners) listener.close();
    await lab.restart('entry', { link: { userTimeout: PATIENCE } });
  });

  if (transport === 'tcp')
    await t.test('when the way forgets its links, later connections get new ones', async (t) => {
      // Longer than this test may take: the dead links must be found without it.
      await lab.restart('entry', { link: { userTimeout: 300_000 } });
      const listener = await lab.serve(4, 5_105, (socket) => socket.pipe(socket));
      const dial = (): Socket => lab.dial(SERVER.v4, 5_105);
      await until(async () => ((await lab.entry.stats()).carriers['exit']?.idle ?? 0) > 1, 'links are warm');
      const remember = await forgetLinks(lab);
      const first = dial();
      const answer = readAll(first).then(String, () => 'reset');
      first.end('x');
      const greeter = await lab.serve(4, 5_106, (socket) => socket.end('hello'));
      const silent = lab.dial(SERVER.v4, 5_106);
      const greeting = readAll(silent);
      await sleep(2 * PATIENCE);
      const later = Array.from({ length: 6 }, async () => {
        const client = dial();
        client.end('later');
        return String(await readAll(client));
      });
      t.same(await Promise.all(later), Array(6).fill('later'));
      t.equal(await answer, 'x', 'a flow that has sent data');
      t.equal(String(await greeting), 'hello', 'a flow that has sent nothing moves to another link');
      silent.end();
      greeter.close();
      await remember();
      await whenQuiet(lab);
      listener.close();
      await lab.restart('entry', { link: { userTimeout: PATIENCE } });
    });

  // The last: links that were idle meanwhile may have been given up on one side only, until both start again.
  await t.test('a path that answers no more ends its connections, on both sides', async (t) => {
    for (const side of ['exit', 'entry'] as const) {
      await lab.restart(side, { link: { userTimeout: PATIENCE }, resumeTimeout: PATIENCE });
    }
    let server: Socket | undefined;
    const listener = await lab.serve(4, 5_101, (socket) => {
      server = socket;
      socket.once('data', () => socket.write('x'));
    });
    const client = lab.dial(SERVER.v4, 5_101);
    client.write('x');
    await once(client, 'data');
    if (server === undefined) throw new Error('nobody was accepted');
    const mend = await lineOf(lab).down();
    const ends = Promise.all([failure(client), failure(server)]);
    client.write('lost');
    server.write('lost');
    t.same(await ends, ['ECONNRESET', 'ECONNRESET']);
    await mend();
    await whenQuiet(lab);
    listener.close();
  });

  for (const side of ['exit', 'entry'] as const) await lab.restart(side, {});
}
