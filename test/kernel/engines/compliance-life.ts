/** How the relay behaves over its life: keys renewed and withdrawn, short times, a peer that dies, its own end. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import type { TproxyConfig } from '../../../src/engines/tproxy/contract.ts';
import { failure, readAll, resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { routesOf } from '../../unit/projections/route-tables.ts';
import { type Lab, SERVER, SERVICES } from './lab.ts';
import { whenQuiet, whenWarm } from './quiet.ts';

/** The last of all: both engines are gone after it. */
export async function runLifeCompliance(t: Test, lab: Lab): Promise<void> {
  await t.test('a renewed session drains: open flows go on, new ones use the new key', async (t) => {
    const listener = await lab.serve(4, 5_040, (socket) => socket.pipe(socket));
    const old = lab.sessionId();
    const client = lab.dial(SERVER.v4, 5_040);
    client.write('before');
    t.equal(String(await once(client, 'data')), 'before');
    await lab.agree();
    await lab.retire('exit', old, 'renewed');
    await lab.retire('entry', old, 'renewed');
    client.write('after');
    t.equal(String(await once(client, 'data')), 'after');
    const fresh = lab.dial(SERVER.v4, 5_040);
    fresh.end('fresh');
    t.equal((await readAll(fresh)).toString(), 'fresh');
    client.end();
    await readAll(client);
    await whenQuiet(lab);
    listener.close();
  });

  await t.test(
    'a renewal that the exit hears of first does no harm to flows that begin meanwhile',
    async (t) => {
      await lab.restart('entry', { pool: { most: 1 } });
      const listener = await lab.serve(4, 5_042, (socket) => socket.pipe(socket));
      const old = lab.sessionId();
      const first = lab.dial(SERVER.v4, 5_042);
      first.write('first');
      t.equal(String(await once(first, 'data')), 'first');
      await lab.agree();
      await lab.retire('exit', old, 'renewed');
      // With one link at most, it waits for that of the first.
      const come = async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.connections ?? 0;
      const before = await come();
      const second = lab.dial(SERVER.v4, 5_042);
      second.end('second');
      await until(async () => (await come()) > before, 'the second has come');
      first.end();
      await readAll(first);
      t.equal((await readAll(second)).toString(), 'second');
      await lab.retire('entry', old, 'renewed');
      await whenQuiet(lab);
      await lab.restart('entry', {});
      await whenWarm(lab);
      listener.close();
    },
  );

  await t.test(
    'a session that the other end has forgotten does not hold up flows once there is another',
    async (t) => {
      const listener = await lab.serve(4, 5_041, (socket) => socket.pipe(socket));
      const old = lab.sessionId();
      await lab.retire('exit', old, 'removed');
      // A link that is closed just when a flow begins on it would take that along.
      const idle = async (): Promise<number> => (await lab.entry.stats()).carriers['exit']?.idle ?? 0;
      await until(async () => (await idle()) === 0, 'the links under the old session are gone');
      await lab.agree();
      const started = performance.now();
      const client = lab.dial(SERVER.v4, 5_041);
      client.end('x');
      t.equal((await readAll(client)).toString(), 'x');
      t.comment(`after ${(performance.now() - started).toFixed(0)} ms`);
      await lab.retire('entry', old, 'renewed');
      await whenQuiet(lab);
      listener.close();
    },
  );

  await t.test(
    'a service that is no longer transparent ends its connections, and takes new ones',
    async (t) => {
      const listener = await lab.serve(4, 7_040, (socket) => socket.pipe(socket));
      const client = lab.dial(SERVER.v4, 7_040);
      client.write('x');
      await once(client, 'data');
      const ended = failure(client);
      const before = (await lab.exit.call({ verb: 'configured' })) as TproxyConfig;
      const exits = before.exits.map((service) => ({ ...service, fullyTransparent: false }));
      await lab.exit.call({ verb: 'configure', config: { ...before, exits } });
      t.equal(await ended, 'ECONNRESET', 'replies to the address of the client would find nobody');
      const next = lab.dial(SERVER.v4, 7_040);
      next.end('next');
      t.equal((await readAll(next)).toString(), 'next');
      await lab.exit.call({ verb: 'configure', config: before });
      await whenQuiet(lab);
      listener.close();
    },
  );

  await t.test('a removed service resets its connections; a malformed route changes nothing', async (t) => {
    const listener = await lab.serve(4, 5_044, (socket) => socket.pipe(socket));
    const client = lab.dial(SERVER.v4, 5_044);
    client.write('x');
    await once(client, 'data');
    const ended = failure(client);
    const before = (await lab.entry.call({ verb: 'configured' })) as TproxyConfig;
    for (const destination of ['10.0.0.0', '10.0.0.0/33', '10.0.0.0/300', '10.0/8', '::/129']) {
      const exits = before.entries.map((one) => ({
        ...one,
        allowed: routesOf(one.serviceId, [destination]),
      }));
      await t.rejects(lab.entry.call({ verb: 'configure', config: { ...before, exits } }), destination);
    }
    t.same(await lab.entry.call({ verb: 'configured' }), before);
    await lab.entry.call({ verb: 'configure', config: { ...before, entries: [] } });
    t.equal(await ended, 'ECONNRESET');
    await lab.entry.call({ verb: 'configure', config: before });
    await whenQuiet(lab);
    listener.close();
  });

  await t.test('an open connection may finish while the engine stops', async (t) => {
    const listener = await lab.serve(4, 5_045, (socket) => socket.pipe(socket));
    const client = lab.dial(SERVER.v4, 5_045);
    client.write('a');
    await once(client, 'data');
    const stopped = lab.entry.call({ verb: 'stop', graceMs: 10_000 });
    // Calls are handled in order, so the stop has begun.
    await lab.entry.stats();
    client.end('b');
    t.equal(String(await readAll(client)), 'b');
    await stopped;
    await lab.restart('entry', {});
    await whenWarm(lab);
    listener.close();
  });

  await t.test(
    'a removed peer loses its flows, on either side, and those of sessions before, too',
    async (t) => {
      const listener = await lab.serve(4, 5_050, (socket) => socket.pipe(socket));
      for (const side of ['exit', 'entry'] as const) {
        const client = lab.dial(SERVER.v4, 5_050);
        client.write('x');
        await once(client, 'data');
        // It stays on what was made under the session before.
        const old = lab.sessionId();
        await lab.agree();
        await lab.retire('exit', old, 'renewed');
        await lab.retire('entry', old, 'renewed');
        const ended = failure(client);
        await lab.retire(side, lab.sessionId(), 'removed');
        t.equal(await ended, 'ECONNRESET');
        await lab.retire(side === 'exit' ? 'entry' : 'exit', lab.sessionId(), 'removed');
        await lab.agree();
      }
      const again = lab.dial(SERVER.v4, 5_050);
      again.end('again');
      t.equal((await readAll(again)).toString(), 'again', 'a new handshake brings the peer back');
      listener.close();
    },
  );

  await t.test('a connection that comes before the exit has heard of its route is carried', async (t) => {
    const listener = await lab.serve(4, 5_052, (socket) => socket.pipe(socket));
    const known = (await lab.exit.call({ verb: 'configured' })) as TproxyConfig;
    await lab.exit.call({ verb: 'configure', config: { ...known, exits: [] } });
    const sent = randomBytes(300_000);
    const client = lab.dial(SERVER.v4, 5_052);
    client.end(sent);
    await sleep(400);
    await lab.exit.call({ verb: 'configure', config: known });
    t.ok((await readAll(client)).equals(sent));
    listener.close();
    await whenQuiet(lab);
  });

  await t.test('a connection whose client leaves before a link could be had has failed', async () => {
    for (const side of ['exit', 'entry'] as const) await lab.retire(side, lab.sessionId(), 'removed');
    const counted = async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry;
    const before = (await counted())?.failed ?? 0;
    const client = lab.dial(SERVER.v4, 5_051);
    await until(async () => (await counted())?.active === 1, 'it waits');
    resetSocket(client);
    await until(async () => (await counted())?.failed === before + 1, 'it is counted');
    await lab.agree();
    await whenQuiet(lab);
  });

  await t.test(
    'started again with short times: keys change in mid-flow, idle links live and are trimmed',
    async (t) => {
      for (const side of ['exit', 'entry'] as const) {
        await lab.restart(side, {
          link: { handshakeTimeout: 5_000, rekeyFrames: 3, rekeyAfter: 3_600_000 },
          pool: { warm: 2, pingEvery: 800, idleTimeout: 600 },
          silenceTimeout: 2_400,
        });
      }
      const listener = await lab.serve(4, 5_055, (socket) => socket.pipe(socket));
      const sent = randomBytes(3_000_000);
      const answers = await Promise.all(
        Array.from({ length: 10 }, () => {
          const client = lab.dial(SERVER.v4, 5_055);
          client.end(sent);
          return readAll(client);
        }),
      );
      t.ok(answers.every((answer) => answer.equals(sent)));
      await whenQuiet(lab);
      const carriers = async () => (await lab.entry.stats()).carriers['exit'];
      await until(async () => (await carriers())?.idle === 2, 'idle links are trimmed to the warm ones');
      const { dialed } = (await carriers()) ?? { dialed: 0 };
      await sleep(3_500);
      t.equal((await carriers())?.dialed, dialed, 'PING keeps idle links alive on both sides');
      listener.close();
    },
  );

  const overKcp = (await lab.entry.stats()).kcp['exit'] !== undefined;
  // There are no links to keep over KCP.
  if (!overKcp)
    await t.test('a link outlives a flow in which its dialer says nothing for long', async (t) => {
      // Only within one thread does the next flow always take the link that was used last.
      await lab.restart('entry', { threads: 1, pool: { warm: 1, pingEvery: 800 } });
      const listener = await lab.serve(4, 5_056, async (socket) => {
        socket.resume();
        // Longer than the exit bears the silence of an idle link.
        for (let times = 0; times < 35; times += 1) {
          socket.write('x');
          await sleep(100);
        }
        socket.end();
      });
      const flow = async (): Promise<void> => {
        const client = lab.dial(SERVER.v4, 5_056);
        client.end('x');
        await readAll(client);
      };
      await flow();
      await sleep(1_000);
      await flow();
      t.equal((await lab.entry.stats()).carriers['exit']?.reused, 1, 'the next takes the same');
      await whenQuiet(lab);
      listener.close();
    });

  await t.test('flows die with the exit, and new ones work when it is back or are reset', async (t) => {
    const listener = await lab.serve(4, 5_060, (socket) => socket.pipe(socket));
    const client = lab.dial(SERVER.v4, 5_060);
    client.write('x');
    await once(client, 'data');
    const ended = failure(client);
    await lab.exit.kill();
    t.equal(await ended, 'ECONNRESET');
    t.equal(await failure(lab.dial(SERVER.v4, 5_060)), 'ECONNRESET', 'after waiting for a link');
    listener.close();
  });

  await t.test('stop closes the listeners and every descriptor it opened', async (t) => {
    await lab.entry.call({ verb: 'stop', graceMs: 100 });
    t.match(await failure(lab.dial(SERVER.v4, 5_000)), /ECONN|EHOST|ENET|ETIMEDOUT/);
    t.strictSame((await lab.entry.stats()).carriers, {});
  });
}
