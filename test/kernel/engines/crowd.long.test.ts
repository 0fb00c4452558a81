/** An office's load on the relay. The witnesses are the kernel's counters and sockets. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { failure, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { pour, whenHeld } from './compliance-stalls.ts';
import { type Lab, SERVER, SERVICES, startLab } from './lab.ts';
import { lengthen, lineOf } from './line.ts';
import { whenWarm } from './quiet.ts';

t.setTimeout(600_000);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 200_000 }, run);

async function labOf(t: Test, ...options: Parameters<typeof startLab>): Promise<Lab> {
  const lab = await startLab(...options);
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  return lab;
}

/** Both directions together. */
function bytesOn(lab: Lab, device: string): number {
  const row = readFileSync(`/proc/${lab.entry.pid}/net/dev`, 'utf8').split(`${device}:`)[1] ?? '';
  const figures = row.trim().split(/\s+/);
  return Number(figures[0]) + Number(figures[8]);
}

async function connect(lab: Lab, count: number, greeting = 1) {
  const [clients, servers]: [Socket[], Socket[]] = [[], []];
  await lab.serve(4, 5_000, (socket) => servers.push(socket) && socket.write(Buffer.alloc(greeting)));
  while (clients.length < count) {
    const client = lab.dial(SERVER.v4, 5_000).on('error', () => undefined);
    while (client.bytesRead < greeting) await once(client, 'data');
    clients.push(client);
  }
  return { clients, servers };
}

const detail = async (lab: Lab) => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.detail;

scene('idle connections cost little, and sit an outage out as direct ones do', async (t) => {
  const COUNT = 1_000;
  const lab = await labOf(t);
  const memory = () =>
    Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${lab.entry.pid}/status`, 'utf8'))?.[1]);
  const empty = memory();
  const { clients, servers } = await connect(lab, COUNT, 150_000);
  await sleep(12_000);
  t.ok(memory() - empty < 10 * COUNT + 10_000, `${memory() - empty} kB`);
  const before = bytesOn(lab, 'x0');
  await sleep(15_000);
  const bits = ((bytesOn(lab, 'x0') - before) * 8) / 15;
  t.ok(bits < 20_000, `${bits} bit/s`);

  const mend = await lineOf(lab).down();
  servers[0]?.write('in the outage');
  await until(async () => (await lab.entry.stats()).carriers['exit']?.phase === 'down', 'it is found', 60);
  const heard = Promise.all(clients.map((client) => once(client, 'data')));
  await mend();
  for (const server of servers.slice(1)) server.write('after it');
  await heard;
  const resumed = (await detail(lab))?.resumed ?? 0;
  t.ok(resumed >= 1 && resumed < COUNT / 10, `${resumed} have needed a new link`);
});

scene('the exit drops the idle crowd of an entry that has lost power', async (t) => {
  const lab = await labOf(t);
  await connect(lab, 1_000);
  const active = async () => (await lab.exit.stats()).services[SERVICES.plain.id]?.exit.active;
  // The keepalives are spread by now.
  await sleep(6_000);
  const mend = await lineOf(lab).down();
  await lab.restart('entry', {});
  await mend();
  t.ok(((await active()) ?? 0) > 900, 'no end has arrived');
  await lab.agree();
  await t.resolves(until(async () => (await active()) === 0, 'the flows have ended', 100));
});

scene('a reader that pauses pulls only a few megabytes', async (t) => {
  const lab = await labOf(t);
  await lengthen(t, lab, 20, 25);
  await whenWarm(lab);
  const accepted = new Promise<Socket>((resolve) => void lab.serve(4, 5_000, resolve));
  const isQuiet = async () => {
    const earlier = bytesOn(lab, 'long0');
    await sleep(1_000);
    return bytesOn(lab, 'long0') - earlier < 10_000;
  };
  const whenQuiet = () => until(isQuiet, 'the line is quiet', 60);
  // The training of the links must not count.
  await whenQuiet();
  const before = bytesOn(lab, 'long0');
  lab.dial(SERVER.v4, 5_000).pause();
  await whenHeld(pour(await accepted, Buffer.alloc(2 ** 20), 2 ** 27));
  await whenQuiet();
  const megabytes = (bytesOn(lab, 'long0') - before) / 1e6;
  t.ok(megabytes > 1 && megabytes < 9, `${megabytes} MB`);
});

scene('the entry sees that an exit that calls back has ended, although a CALL was unread', async (t) => {
  const lab = await labOf(t, 'tcp', true);
  const { clients } = await connect(lab, 1);
  const ends = clients.map(failure);
  process.kill(lab.exit.pid, 'SIGSTOP');
  for (let link = 0; link < 3; link += 1) lab.dial(SERVER.v4, 5_000).on('error', () => undefined);
  const unread = async () =>
    /^[1-9]\d* /gm.exec(await lab.spaces.exit.exec('ss', '-Htn', 'state', 'established'));
  await until(async () => (await unread()) !== null, 'the calls have arrived');
  await lab.exit.kill();
  t.same(await Promise.race([Promise.all(ends), sleep(20_000, 'waits', { ref: false })]), ['ECONNRESET']);
});

scene('flows over KCP are admitted only if they could return to TCP', async (t) => {
  const lab = await labOf(t, 'kcp');
  await lab.spaces.entry.exec('prlimit', `--pid=${lab.entry.pid}`, '--nofile=400');
  await lab.restart('entry', {});
  await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP is up');
  await lab.serve(4, 5_000, (socket) => socket.pipe(socket));
  const echoes = (client: Socket) =>
    once(client.resume(), 'data').then(
      () => client,
      () => undefined,
    );
  const admitted: Socket[] = [];
  for (let one = 0; one < 200; one += 1) {
    const client = lab.dial(SERVER.v4, 5_000);
    client.write('a');
    if (await echoes(client)) admitted.push(client);
  }
  await lineOf(lab).blockUdp();
  for (const client of admitted) client.write('b');
  t.strictSame(
    (await Promise.all(admitted.map(echoes))).filter((one) => !one),
    [],
  );
  t.ok(
    admitted.length > 50 && lab.entry.descriptors() < 300,
    `${admitted.length}, ${lab.entry.descriptors()}`,
  );
});
