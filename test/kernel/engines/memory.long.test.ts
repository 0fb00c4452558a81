/** The sockets' memory under a crowd of transfers. The witness is the kernel's list of sockets. */
import type { Socket } from 'node:net';
import t, { type Test } from 'tap';
import { socketBytes } from '../../../ops/lab/socket-bytes.ts';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { LARGE, pour, whenHeld } from './compliance-stalls.ts';
import { type Lab, SERVER, startLab, type Transport } from './lab.ts';
import { distance, lengthen } from './line.ts';
import { whenWarm } from './quiet.ts';

const BLOCK = Buffer.alloc(2 ** 16);
const scene = (name: string, run: (t: Test) => Promise<void>) => t.test(name, { timeout: 200_000 }, run);

async function labOf(t: Test, transport: Transport = 'tcp'): Promise<Lab> {
  const lab = await startLab(transport);
  t.teardown(() => lab.stop());
  return lab;
}

const megabytesAt = async (lab: Lab) => socketBytes(await lab.spaces.entry.exec('ss', '-Htunam')) / 1e6;

async function whenReady(lab: Lab, transport: Transport): Promise<void> {
  if (transport === 'tcp') return whenWarm(lab);
  await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'KCP is up');
}

for (const transport of ['tcp', 'kcp'] as const)
  scene(`200 uploads over a slow line take less than 50 MB of sockets, over ${transport}`, async (t) => {
    const lab = await labOf(t, transport);
    await lengthen(t, lab, 30, 30);
    await whenReady(lab, transport);
    const servers: Socket[] = [];
    await lab.serve(4, 5_000, (socket) => servers.push(socket.resume()));
    for (let count = 0; count < 200; count += 1) pour(lab.dial(SERVER.v4, 5_000), BLOCK, LARGE);
    let peak = 0;
    const hasRun = async () => {
      peak = Math.max(peak, await megabytesAt(lab));
      return servers.length === 200 && servers.every(({ bytesRead }) => bytesRead > 200_000);
    };
    await until(hasRun, 'every upload has moved', 150);
    t.ok(peak > 10 && peak < 50, `${peak} MB`);
  });

scene('a small host gives readers that have stopped small buffers, towards the clients too', async (t) => {
  const lab = await labOf(t);
  // Of a host that has 256 MB.
  await lab.restart('entry', { socketBudget: 2 ** 23 });
  await whenWarm(lab);
  const poured: (() => number)[] = [];
  await lab.serve(4, 5_000, (socket) => poured.push(pour(socket, BLOCK, LARGE)));
  for (let count = 0; count < 20; count += 1) lab.dial(SERVER.v4, 5_000).pause();
  await until(() => poured.length === 20, 'all are open');
  await whenHeld(() => poured.reduce((sum, taken) => sum + taken(), 0));
  const megabytes = await megabytesAt(lab);
  t.ok(megabytes > 5 && megabytes < 65, `${megabytes} MB`);
});

scene("a distant server's connection gets the buffer that its round trip needs", async (t) => {
  const lab = await labOf(t);
  await distance(t, lab, 200, 40);
  await whenWarm(lab);
  await lab.serve(4, 5_000, (socket) => void pour(socket, BLOCK, Number.POSITIVE_INFINITY));
  lab.dial(SERVER.v4, 5_000).resume();
  const buffer = async () =>
    Number(/rb(\d+)/.exec(await lab.spaces.exit.exec('ss', '-Htm', 'dport', '=', '5000'))?.[1]);
  await t.resolves(until(async () => (await buffer()) > 2e6, 'the kernel enlarges it', 60));
});
