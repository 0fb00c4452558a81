/**
 * What is left of a connection whose agent dies in the middle. The kernel closes the sockets of a process that is killed, with
 * FIN unless told otherwise; to a client or a server that would be the orderly end of everything.
 */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import t from 'tap';
import { failure, readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { LARGE, PATIENCE, pour, whenHeld } from './compliance-stalls.ts';
import { type Lab, SERVER, SERVICES, startLab } from './lab.ts';

/** Both ends of a connection over which something has gone both ways. */
async function middle(lab: Lab, port: number): Promise<readonly [client: Socket, server: Socket]> {
  let accepted: Socket | undefined;
  await lab.serve(4, port, (socket) => {
    accepted = socket;
    socket.once('data', () => socket.write('the first half'));
  });
  const client = lab.dial(SERVER.v4, port);
  client.write('the request');
  await once(client, 'data');
  if (accepted === undefined) throw new Error('nobody was accepted');
  return [client, accepted];
}

/** The end that does not read, of a connection whose other end has sent until all buffers between them were full. */
async function stalled(lab: Lab, port: number, reader: 'client' | 'server'): Promise<Socket> {
  let accepted: Socket | undefined;
  await lab.serve(4, port, (socket) => {
    accepted = socket.pause();
  });
  const client = lab.dial(SERVER.v4, port);
  client.on('error', () => undefined);
  await until(() => accepted !== undefined, 'the server has accepted');
  if (accepted === undefined) throw new Error('nobody was accepted');
  await whenHeld(pour(reader === 'server' ? client : accepted, Buffer.alloc(2 ** 20), LARGE));
  return reader === 'server' ? accepted : client;
}

for (const side of ['entry', 'exit'] as const) {
  t.test(`the ${side} is killed`, async (t) => {
    const lab = await startLab();
    t.teardown(() => lab.stop());
    await lab.serve(4, 5_001, (socket) => socket.end('all of it'));
    await lab.serve(4, 5_002, (socket) => socket.end('all of it'));
    const whole = lab.dial(SERVER.v4, 5_001);
    whole.end();
    t.equal((await readAll(whole)).toString(), 'all of it', 'one that ends before is whole');
    const half = lab.dial(SERVER.v4, 5_002);
    t.equal((await readAll(half)).toString(), 'all of it', 'so is the half of one that has ended before');
    const [client, server] = await middle(lab, 5_003);

    const ends = [failure(client), failure(server)];
    await lab[side].kill();
    t.same(await Promise.all(ends), ['ECONNRESET', 'ECONNRESET'], 'both see that it was cut off');
    half.destroy();
  });

  t.test(`the ${side} is killed while the other end does not read`, async (t) => {
    const lab = await startLab();
    t.teardown(() => lab.stop());
    const [survivor, other, reader] =
      side === 'entry' ? (['exit', lab.exit, 'server'] as const) : (['entry', lab.entry, 'client'] as const);
    await lab.restart(survivor, { link: { userTimeout: PATIENCE } });
    const end = await stalled(lab, 5_004, reader);
    await lab[side].kill();
    await until(
      async () => (await other.stats()).services[SERVICES.plain.id]?.[survivor].active === 0,
      'the connection is given up',
    );
    t.equal(await failure(end), 'ECONNRESET');
  });
}

t.test('an exit that is killed during a handshake is not taken for a full one', async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  await lab.restart('entry', { pool: { warm: 1 } });
  const [open] = await middle(lab, 5_005);
  const links = await lab.spaces.exit.exec('ss', '-Htn', 'state', 'established', 'sport', '=', '61000');
  const ports = [...links.matchAll(/:(\d+) *$/gm)].map(([, port]) => port);
  // The kernel closes the sockets of a dead process one after another. Here the ends of the old links arrive last.
  await lab.spaces.exit.exec(
    'nft',
    `table inet late { chain ends { type filter hook output priority filter; tcp dport { ${ports} } tcp flags rst drop; }; }`,
  );
  process.kill(lab.exit.pid, 'SIGSTOP');
  const ends = [open, ...Array.from({ length: 4 }, () => lab.dial(SERVER.v4, 5_005))].map(failure);
  const backlog = () => lab.spaces.exit.exec('ss', '-Hltn', 'sport', '=', '61000');
  await until(async () => /LISTEN +[3-9]/.test(await backlog()), 'new links wait for the exit');
  await lab.exit.kill();
  await lab.spaces.exit.exec('nft', 'delete table inet late');
  await Promise.all(ends);
  const { services } = await lab.entry.stats();
  t.equal(services[SERVICES.plain.id]?.full, undefined);
});
