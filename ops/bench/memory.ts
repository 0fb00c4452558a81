/**
 * The entry's memory while many clients on its LAN upload over a slow line. Needs root and `npm run build`.
 *
 *   node --import=tsx ops/bench/memory.ts [--ways=tcp,kcp] [--uploads=200] [--seconds=20] [--mbit=30] [--rtt=60] [--program=ANOTHER/dist/cli/main.js]
 */
import './lab-programs.ts';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createCluster } from '../../test/e2e/scenes/cluster.ts';
import { socketBytes } from '../lab/socket-bytes.ts';
import { wholeNumber } from './lines/rounds.ts';
import { equipSites, SERVER } from './lines/sites.ts';
import { upload } from './lines/works.ts';
import { describeMachine } from './machine.ts';
import { addService } from './tcp-lab.ts';

const option = (value: string) => ({ type: 'string', default: value }) as const;
const { values } = parseArgs({
  options: {
    ways: option('tcp,kcp'),
    uploads: option('200'),
    seconds: option('20'),
    mbit: option('30'),
    rtt: option('60'),
    program: { type: 'string' },
  },
});
const count = (name: 'uploads' | 'seconds' | 'mbit' | 'rtt'): number => wholeNumber(name, values[name]);
const LINK = { rateMbit: count('mbit'), delayMs: count('rtt') / 2, queueMs: 200 };
const { program } = values;
/** V8 gives back about 50 MB of the agent's start meanwhile. */
const SETTLE_MS = 45_000;

const residentBytes = (pid: number): number =>
  1024 * Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);

console.log(
  `${describeMachine()}\n${count('uploads')} uploads, ${LINK.rateMbit} Mbit/s; the peaks at the entry\n`,
);
console.log('| Transport | Agent, MB | Socket buffers, MB | Mbit/s | Errors |\n|---|---|---|---|---|');
for (const way of values.ways.split(',')) {
  const cluster = await createCluster({ link: LINK, ...(program && { programOf: async () => [program] }) });
  try {
    await addService(cluster, way, SERVER);
    const sites = await equipSites(cluster.lab, way, LINK);
    await sleep(SETTLE_MS);
    const load = upload(sites, count('uploads'), count('seconds'));
    let [agent, sockets] = [0, 0];
    for (
      const end = performance.now() + count('seconds') * 1_000;
      performance.now() < end;
      await sleep(500)
    ) {
      agent = Math.max(agent, residentBytes(cluster.member(0).agent.process.pid));
      sockets = Math.max(sockets, socketBytes((await cluster.lab.exec('entry', ['ss', '-Htunam'])).stdout));
    }
    const figures = await load;
    const cells = [agent / 1e6, sockets / 1e6, figures['up, Mbit/s'], figures['errors']];
    console.log(`| ${way} | ${cells.map((cell) => cell?.toFixed(0)).join(' | ')} |`);
  } finally {
    await cluster.lab.destroy();
  }
}
