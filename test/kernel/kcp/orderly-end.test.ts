/** What a sender has seen acknowledged arrives, however slowly it is read: over a renewal of the session, and a stop of the agent. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { type Lab, SERVER, startLab } from '../engines/lab.ts';

const BYTES = 1_500_000;

const flowsOverKcp = async (lab: Lab): Promise<number> => (await lab.entry.stats()).kcp['exit']?.flows ?? 0;

t.setTimeout(60_000);
t.test('an upload is whole that is read after its session was renewed', async (t) => {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'the exit answers over KCP');
  const servers: Socket[] = [];
  // They have nothing more to say, and are read late.
  const listener = await lab.serve(4, 5_000, (socket) => void servers.push(socket.end('go on')));
  t.teardown(() => listener.close());
  const client = lab.dial(SERVER.v4, 5_000);
  client.write('x');
  await once(client, 'data');
  client.resume();
  client.end(Buffer.alloc(BYTES - 1));
  await until(async () => (await flowsOverKcp(lab)) === 0, 'all is acknowledged');
  const before = lab.sessionId();
  await lab.agree();
  for (const side of ['entry', 'exit'] as const) await lab.retire(side, before, 'renewed');
  await sleep(200);
  const [server] = servers;
  t.equal(server && (await readAll(server)).length, BYTES);
});

t.test('a stop waits until the end of an answer has arrived', async (t) => {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'the exit answers over KCP');
  // So slow that the exit has taken all of the answer long before it is there.
  const shaped = 'qdisc add dev n0 root tbf rate 20mbit burst 32k latency 100ms';
  await lab.spaces.exit.exec('tc', ...shaped.split(' '));
  const listener = await lab.serve(4, 5_000, (socket) => {
    socket.resume();
    socket.on('end', () => socket.end(Buffer.alloc(BYTES)));
  });
  t.teardown(() => listener.close());
  const client = lab.dial(SERVER.v4, 5_000);
  client.end('x');
  const answer = readAll(client);
  await once(client, 'readable');
  await lab.exit.call({ verb: 'stop', graceMs: 20_000 });
  t.equal((await answer).length, BYTES);
});
