/** Idle links cost little. The witness is the kernel's counter of the entry's interface. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { type Lab, SERVER, startLab } from './lab.ts';
import { emulate } from './line.ts';
import { whenQuiet, whenWarm } from './quiet.ts';

t.jobs = 2;

/** Both directions together. */
function countOn(lab: Lab, device: string): { readonly bytes: number; readonly packets: number } {
  const row = readFileSync(`/proc/${lab.entry.pid}/net/dev`, 'utf8').split(`${device}:`)[1] ?? '';
  const figures = row.trim().split(/\s+/);
  const both = (at: number): number => Number(figures[at]) + Number(figures[at + 8]);
  return { bytes: both(0), packets: both(1) };
}

const dialed = async (lab: Lab): Promise<number> => (await lab.entry.stats()).carriers['exit']?.dialed ?? 0;

t.test('idle links stay open with one PING each in 40 s, and no keepalive', async (t) => {
  const lab = await startLab();
  t.teardown(() => lab.stop());
  // A tenth of the default times.
  const times = { pool: { pingEvery: 1_500 }, link: { userTimeout: 3_000 }, silenceTimeout: 6_000 };
  for (const side of ['exit', 'entry'] as const) await lab.restart(side, times);
  await whenWarm(lab);
  const [before, links, begun] = [countOn(lab, 'x0'), await dialed(lab), performance.now()];
  await sleep(7_000);
  const packets = countOn(lab, 'x0').packets - before.packets;
  const rounds = (performance.now() - begun) / 4_000;
  // PING, PONG and ACK on eight links. One link's own turns and neighbour discovery come on top.
  t.ok(packets <= rounds * 8 * 3 + 30, `${packets} packets`);
  t.equal(await dialed(lab), links, 'the exit has closed none');
});

t.test('a new session trains its links only after a bulk flow', async (t) => {
  const TRAINED = 100_000;
  const lab = await startLab();
  t.teardown(() => lab.stop());
  await emulate(t, lab, 100, 5);
  const bytes = (): number => countOn(lab, 'long0').bytes;

  /** Bytes from the step until the pool is warm and the line is quiet. */
  async function costOf(step: () => Promise<unknown>): Promise<number> {
    const before = bytes();
    await step();
    await whenWarm(lab);
    await until(async () => bytes() === (await sleep(500).then(bytes)), 'the line is quiet');
    return bytes() - before;
  }
  async function renew(): Promise<void> {
    const [old, links] = [lab.sessionId(), await dialed(lab)];
    await lab.agree();
    for (const side of ['entry', 'exit'] as const) await lab.retire(side, old, 'renewed');
    await until(async () => (await dialed(lab)) >= links + 8, 'the links are replaced');
  }
  async function fetch(port: number, size: number): Promise<void> {
    await lab.serve(4, port, (socket) => socket.resume().end(Buffer.alloc(size)));
    await readAll(lab.dial(SERVER.v4, port).end());
    await whenQuiet(lab);
  }

  await lab.restart('exit', {});
  t.ok((await costOf(() => lab.restart('entry', {}))) > TRAINED, 'the first links are trained');
  await fetch(5_000, 1_000);
  // No more links are trained within 10 s anyway.
  await sleep(10_000);
  const idle = await costOf(renew);
  t.ok(idle < 20_000, `a renewal at rest costs ${idle} bytes`);
  await fetch(5_001, 1_000_000);
  t.ok((await costOf(renew)) > TRAINED);
});
