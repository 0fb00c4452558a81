/** The limits of resuming: flows that have to end, the budget, and the way back to KCP. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { Socket } from 'node:net';
import t, { type Test } from 'tap';
import type { FlowView } from '../../../src/engines/tproxy/contract.ts';
import { digest, failure, readAll, resetSocket, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { pour, whenHeld } from './compliance-stalls.ts';
import { type EngineHost, SERVER, SERVICES, startLab, type Transport } from './lab.ts';
import { lineOf } from './line.ts';
import { whenQuiet, whenWarm } from './quiet.ts';

const flowsOf = async (host: EngineHost) => (await host.call({ verb: 'flows' })) as readonly FlowView[];

async function sceneOf(t: Test, transport: Transport) {
  const lab = await startLab(transport);
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  if (transport === 'kcp')
    await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP');
  let port = 5_000;
  async function connect(): Promise<{ client: Socket; server: Socket }> {
    let server = new Socket();
    port += 1;
    await lab.serve(4, port, (socket) => {
      server = socket;
      socket.write('hello');
    });
    const client = lab.dial(SERVER.v4, port);
    await once(client, 'data');
    return { client: client.pause(), server };
  }
  const whenWaiting = () =>
    until(
      async () => (await flowsOf(lab.entry)).some(({ suspendedMs }) => suspendedMs !== null),
      'a flow waits',
    );
  return { lab, line: lineOf(lab), connect, whenWaiting };
}

// The scenes mostly wait, each in namespaces of its own.
t.jobs = 4;
t.setTimeout(200_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 120_000 }, run);

for (const transport of ['tcp', 'kcp'] as const) {
  scene(`${transport}: a dropped parcel resets both ends`, async (t) => {
    const { lab, connect } = await sceneOf(t, transport);
    for (const side of ['entry', 'exit'] as const) {
      const { client, server } = await connect();
      const ends = Promise.all([failure(client), failure(server)]);
      await lab.handOver(side, async () => {
        await lab[side].call({ verb: 'drop' });
        t.same(await ends, ['ECONNRESET', 'ECONNRESET'], side);
      });
      await whenWarm(lab);
    }
  });

  scene(`${transport}: an end during an outage arrives after it`, async (t) => {
    const { lab, line, connect, whenWaiting } = await sceneOf(t, transport);
    const [finished, reset] = [await connect(), await connect()];
    finished.client.end();
    await readAll(finished.server);
    const mend = await line.down();
    finished.server.end('the last words');
    await whenWaiting();
    resetSocket(reset.client);
    const ended = failure(reset.server);
    await mend();
    t.equal(String(await readAll(finished.client)), 'the last words');
    t.equal(await ended, 'ECONNRESET');
    await whenQuiet(lab);
  });
}

for (const side of ['entry', 'exit'] as const) {
  scene(`the ${side} loses its flows during an outage`, async (t) => {
    const { lab, line, connect, whenWaiting } = await sceneOf(t, 'tcp');
    const { client, server } = await connect();
    const ends = Promise.all([failure(client), failure(server)]);
    const mend = await line.down();
    server.write('x');
    await whenWaiting();
    await until(async () => (await flowsOf(lab.exit))[0]?.state === 'waiting', 'the exit waits, too');
    await lab.restart(side, {});
    await lab.agree();
    await mend();
    t.same(await ends, ['ECONNRESET', 'ECONNRESET'], 'the other end does not wait any longer');
  });
}

scene('a firewall that refuses new links during an outage does not end a flow', async (t) => {
  const { lab, line, connect } = await sceneOf(t, 'tcp');
  const { client, server } = await connect();
  const mend = await line.fault('refusing', 'meta l4proto tcp reject');
  await until(async () => ((await lab.entry.stats()).carriers['exit']?.failed ?? 0) > 10, 'dials fail');
  await mend();
  server.end('still here');
  t.equal(String(await readAll(client)), 'still here');
});

scene('an answer that is lost with its link is asked for again, also in a crowd', async (t) => {
  const { lab, line } = await sceneOf(t, 'tcp');
  await lab.serve(4, 4_000, (socket) => socket.write('hello'));
  await Promise.all(Array.from({ length: 600 }, () => once(lab.dial(SERVER.v4, 4_000), 'data')));
  // Only a RESET frame has this length. Its sender loses the link, and the other end notices nothing.
  const mend = await line.fault(
    'answer',
    `meta length ${20 + 32 + 4 + 6 + 16} counter reject with tcp reset`,
  );
  const forbidden = failure(lab.dial(SERVER.v4, 8_000).end('x').resume());
  const cut = async () => /packets [1-9]/.test(await lab.spaces.entry.exec('nft', 'list table inet answer'));
  await until(cut, 'the refusal is lost');
  await mend();
  // The keepalives of so many links are 160 s apart.
  t.equal(await forbidden, 'ECONNRESET');
});

scene('a flow leaves KCP while UDP is blocked, and returns', async (t) => {
  const { lab, line, connect } = await sceneOf(t, 'kcp');
  const { client, server } = await connect();
  const whenOver = (transport: string) =>
    until(async () => (await flowsOf(lab.entry))[0]?.path?.transport === transport, transport, 30);
  const unblock = await line.blockUdp();
  server.write('over TCP');
  t.equal(String(await once(client.resume(), 'data')), 'over TCP');
  await whenOver('tcp');
  await unblock();
  await whenOver('kcp');
  server.end('over KCP');
  t.equal(String(await readAll(client)), 'over KCP');
});

scene('a flow stays on KCP while the whole line pauses for a few seconds', async (t) => {
  const { line, connect, whenWaiting } = await sceneOf(t, 'kcp');
  const { client, server } = await connect();
  const pausedAt = performance.now();
  const mend = await line.down();
  client.end('after the pause');
  await whenWaiting();
  t.ok(performance.now() - pausedAt > 4_500, 'it leaves only in a longer outage');
  await mend();
  t.equal(String(await readAll(server)), 'after the pause');
});

scene('beyond the budget a flow loses only its ability to resume', async (t) => {
  const { lab, line, connect, whenWaiting } = await sceneOf(t, 'tcp');
  const [budget, block, bytes] = [2 ** 21, Buffer.alloc(2 ** 20, 'abc'), 80 * 2 ** 20];
  await lab.restart('exit', { resumeBudget: budget });
  const [kept, cut, login] = [await connect(), await connect(), await connect()];
  await Promise.all([kept, cut].map(({ server }) => whenHeld(pour(server, block, bytes))));
  const { retained } = await lab.exit.stats();
  t.ok(retained.bytes <= budget && retained.overflows >= 2, JSON.stringify(retained));

  const mend = await line.down();
  login.server.write('in the outage');
  await whenWaiting();
  await mend();
  t.equal(String(await once(login.client.resume(), 'data')), 'in the outage', 'a small flow still resumes');
  const expected = createHash('sha256');
  for (let at = 0; at < bytes; at += block.length) expected.update(block);
  t.equal(await digest(kept.client), expected.digest('hex'), 'a large one keeps its link, and is whole');

  await lab.handOver('entry');
  t.equal(await failure(cut.client), 'ECONNRESET', 'without its link it is reset');
  t.equal((await lab.exit.stats()).services[SERVICES.plain.id]?.exit.detail?.notResumed, 1);
});
