/** Hundreds of connections exchange checked bytes while links are cut, addresses change and engines restart. */
import { createCipheriv, createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { consume, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { createRandom } from './compliance.ts';
import { type Lab, SERVER, startLab, type Transport } from './lab.ts';
import { type Line, lineOf } from './line.ts';
import { whenWarm } from './quiet.ts';

type Random = (below: number) => number;
const CONNECTIONS = 200;
/** Of them, those that are opened during the faults. */
const LATE = 60;

/** Each call answers the next bytes of one direction's stream. Both ends make their own. */
function streamOf(seed: number, index: number, from: string): (length: number) => Buffer {
  const key = createHash('md5').update(`${seed} ${index} ${from}`).digest();
  const cipher = createCipheriv('aes-128-ctr', key, Buffer.alloc(16));
  return (length) => cipher.update(Buffer.alloc(length));
}

interface Storm {
  readonly seed: number;
  readonly over: Promise<void>;
  isOver(): boolean;
}

/** One end of a connection. Answers how many bytes it has sent and checked. */
async function converse(socket: Socket, storm: Storm, index: number, me: string, other: string) {
  const random = createRandom(storm.seed * 1_000 + index * 2 + (me === 'client' ? 0 : 1));
  const [writer, reader] = [
    ['bulk', 'keys', 'keys', 'idle', 'ends early', 'ends in the storm'][random(6)],
    ['eager', 'eager', 'halting', 'stalled'][random(4)],
  ];
  const [mine, theirs] = [streamOf(storm.seed, index, me), streamOf(storm.seed, index, other)];
  let [sent, received] = [0, 0];
  const reading = consume(socket, (chunk) => {
    if (!chunk.equals(theirs(chunk.length))) socket.destroy(new Error(`wrong bytes after ${received}`));
    received += chunk.length;
    if (storm.isOver() || reader === 'eager') return;
    socket.pause();
    void (reader === 'stalled' ? storm.over : sleep(random(300))).then(() => socket.resume());
  });
  async function write(length: number): Promise<void> {
    sent += length;
    if (!socket.write(mine(length))) await once(socket, 'drain');
  }
  async function writing(): Promise<void> {
    await write(1 + random(3_000));
    for (let left = random(40); writer !== 'ends early' && !storm.isOver(); left -= 1) {
      if (writer === 'ends in the storm' && left === 0) break;
      await (writer === 'idle' ? storm.over : sleep(random(600)));
      await write(1 + random(writer === 'keys' ? 100 : sent < 2_000_000 ? 200_000 : 5_000));
    }
    socket.end();
  }
  await Promise.all([reading, writing()]);
  return { sent, received };
}

async function during(fault: Promise<() => Promise<void>>, ms: number): Promise<void> {
  const mend = await fault;
  await sleep(ms);
  await mend();
}

/** The farewell of a stopping agent may be lost. */
async function restart(lab: Lab, side: 'entry' | 'exit', random: Random): Promise<void> {
  if (random(2) === 0) await lab.farewell(side);
  await lab.handOver(side, () => sleep(random(500)));
}

function faultsOf(lab: Lab, line: Line, random: Random): Record<string, () => Promise<unknown>> {
  return {
    cuts: () => during(line.cut(10 + random(40)), 1_000),
    outage: () => during(line.down(), 2_500 + random(1_000)),
    'no UDP': () => during(line.blockUdp(), 2_500),
    'the entry moves': () => line.renumber('entry'),
    'the exit moves': () => line.renumber('exit'),
    'the entry restarts': () => restart(lab, 'entry', random),
    'the exit restarts': () => restart(lab, 'exit', random),
    'both restart': () => lab.handOver('entry', () => lab.handOver('exit')),
  };
}

/** Each fault comes `rounds` times, in the seed's order, and often before the flows have got over the one before. */
export async function runStorm(
  t: Test,
  transport: Transport,
  seed: number,
  rounds = 1,
  dialsOut = false,
  twoLines = false,
): Promise<void> {
  const lab = await startLab(transport, dialsOut, twoLines);
  t.teardown(() => lab.stop());
  await whenWarm(lab);
  if (transport === 'kcp')
    await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP');
  const random = createRandom(seed);
  let end = (): void => undefined;
  let isOver = false;
  const storm: Storm = { seed, over: new Promise((resolve) => (end = resolve)), isOver: () => isOver };
  const told = (error: Error) => error.message;

  // The port names the connection, so the server knows it even if it speaks first, and sees a second dial.
  const portOf = (index: number): number => (index % 5 === 0 ? 7_000 : 2_000) + index;
  const servers: Promise<unknown>[][] = [];
  for (let index = 0; index < CONNECTIONS; index += 1) {
    const accepted: Promise<unknown>[] = [];
    servers.push(accepted);
    await lab.serve(index % 3 === 0 ? 6 : 4, portOf(index), (socket) => {
      accepted.push(converse(socket, storm, index, 'server', 'client').catch(told));
    });
  }
  const clients: Promise<{ sent: number; received: number } | string>[] = [];
  const undialed: string[] = [];
  function open(): void {
    const [index, at] = [clients.length, Date.now()];
    const socket = lab.dial(index % 3 === 0 ? SERVER.v6 : SERVER.v4, portOf(index));
    socket.once('error', ({ message }) => {
      if (servers[index]?.length === 0) undialed.push(`${index}: ${message} after ${Date.now() - at} ms`);
    });
    clients.push(converse(socket, storm, index, 'client', 'server').catch(told));
  }
  function allDialed(): boolean {
    if (undialed.length > 0) throw new Error(`clients failed before the dial: ${undialed.join(', ')}`);
    return clients.every((_, index) => servers[index]?.length);
  }
  while (clients.length < CONNECTIONS - LATE) open();
  await until(allDialed, 'the first are connected', 60);

  // A new connection is reset after 5 s without a new link, so these begin while links can be had.
  const line = lineOf(lab);
  const mend = await line.cut(12);
  for (; clients.length < CONNECTIONS; await sleep(random(40))) open();
  await mend();
  await until(allDialed, 'the late ones are connected', 60);

  const faults = faultsOf(lab, line, random);
  // conntrack fails when it finds no entry, as right after a move.
  const forget = () => `conntrack -D -d ${line.entry()} 2>&1 | grep 'have been deleted'`;
  if (dialsOut) faults['the NAT forgets'] = () => lab.spaces.exit.exec('sh', '-c', forget());
  for (const dying of twoLines ? ([0, 1] as const) : []) {
    faults[`line ${dying} has a gap`] = () => during(line.kill(dying), 100 + random(900));
    faults[`line ${dying} dies`] = () => during(line.kill(dying), 2_000 + random(5_000));
    faults[`line ${dying} is dead through a restart`] = async () => {
      const mend = await line.kill(dying);
      await restart(lab, random(2) === 0 ? 'entry' : 'exit', random);
      await sleep(2_000);
      await mend();
    };
  }
  const left = Array.from({ length: rounds }, () => Object.keys(faults)).flat();
  while (left.length > 0) {
    const [name = ''] = left.splice(random(left.length), 1);
    t.comment(name);
    await faults[name]?.();
    await sleep(random(1_500));
  }
  isOver = true;
  end();

  const wrong: unknown[] = [];
  for (const [index, client] of (await Promise.all(clients)).entries()) {
    const seen = await Promise.all(servers[index] ?? []);
    const due = typeof client === 'string' ? [] : [{ sent: client.received, received: client.sent }];
    if (due.length === 0 || JSON.stringify(seen) !== JSON.stringify(due)) wrong.push({ index, client, seen });
  }
  t.strictSame(wrong, [], `seed ${seed}: one dial each, and every byte and end arrives`);
  // A flow whose last ACK was lost stays until keepalives end its link (30 s), and the next PING of an idle link comes (15 s).
  const isEmpty = async (): Promise<boolean> =>
    (await Promise.all([lab.entry.stats(), lab.exit.stats()])).every(
      ({ retained, threads }) => retained.bytes === 0 && threads.every(({ flows }) => flows === 0),
    );
  await t.resolves(until(isEmpty, 'both are empty', 90), 'no flow and no data is left');
}
