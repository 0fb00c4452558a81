/**
 * The price of connections that wait out an outage, beside the last release. Needs root and `npm run build`.
 *
 *   node --import=tsx ops/bench/resume.ts
 */
import './lab-programs.ts';
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../test/e2e/scenes/cluster.ts';
import { arcticCommand } from '../lab/agent.ts';
import { LAST_RELEASE, optimizedRelease } from '../lab/release.ts';
import { describeMachine } from './machine.ts';
import { type Contender, createTcpLab, type TcpLab } from './tcp-lab.ts';

const FLOWS = 1_000;
const FAR = { rateMbit: 200, delayMs: 30 };
const OUTAGE_SECONDS = 15;
const CUT = 'table inet cut { chain in { type filter hook prerouting priority -500; iifname wan0 drop; }; }';

const ECHO = `require('node:net').createServer((s) => s.on('error', () => {}).pipe(s)).listen({ port: 7100, backlog: 4096 }, () => console.log('ready'))`;
/** Each connection sends 3 kB when it opens and on SIGUSR2, and prints the time at which the echo is complete. */
const CLIENTS = `
const data = Buffer.alloc(3000), all = [];
process.on('SIGUSR2', () => all.forEach((s) => s.write(data)));
(function open() {
  if (all.length === ${FLOWS}) return;
  const s = require('node:net').connect(7100, process.argv[1]);
  s.on('data', () => s.bytesRead % data.length || console.log(s.bytesRead > data.length ? 'moved' : 'open', Date.now()));
  s.on('error', () => console.log('reset', Date.now())).write(data);
  all.push(s);
  setTimeout(open, 2);
})()`;

const printRow = (...cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`);

function arcticOf({ contenders }: TcpLab): Contender {
  const found = contenders.find(({ name }) => name === 'arctic');
  if (found === undefined) throw new Error('the lab has no service');
  return found;
}

/** The figures of one outage, by their titles. */
async function measureOutage(program: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const tcpLab = await createTcpLab([], FAR, ['tcp'], { program });
  try {
    const { lab } = tcpLab;
    const { address, processes } = arcticOf(tcpLab);
    const megabytes = (pid: number) =>
      (Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1_024) / 1e6;
    const memory = () => processes.map(({ pid }) => megabytes(pid).toFixed(1)).join(', ');
    const onBoth = (commands: string) =>
      Promise.all(['entry', 'exit'].map((host) => lab.exec(host, ['nft', commands])));
    const server = lab.spawn('server', [process.execPath, '-e', ECHO]);
    await eventually('the server starts', async () => server.output().includes('ready'));
    const empty = memory();
    const clients = lab.spawn('client', [process.execPath, '-e', CLIENTS, address], { NO_COLOR: '1' });
    const times = (word: string) =>
      [...clients.output().matchAll(RegExp(`^(?:${word}) (\\d+)`, 'gm'))].map(([, at]) => Number(at));
    await eventually('all connections are open', async () => times('open').length === FLOWS, 60_000);
    const open = memory();

    await onBoth(CUT);
    clients.kill('SIGUSR2');
    await sleep(OUTAGE_SECONDS * 1_000);
    const waiting = memory();
    await onBoth('delete table inet cut');
    const back = Date.now();
    await eventually(
      'each connection moves or is reset',
      async () => times('moved|reset').length >= FLOWS,
      60_000,
    );
    return {
      'memory of exit and entry, no connection, MB': empty,
      [`with ${FLOWS} open, MB`]: open,
      [`with ${FLOWS} waiting, 3 kB sent on each, MB`]: waiting,
      [`after ${OUTAGE_SECONDS} s of outage at ${2 * FAR.delayMs} ms: the first moves, ms`]: String(
        Math.min(...times('moved')) - back,
      ),
      'the last moves, ms': String(Math.max(...times('moved')) - back),
      'connections reset': String(times('reset').length),
    };
  } finally {
    await tcpLab.destroy();
  }
}

// Sources that run through tsx would take more memory than the release.
process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
const [released, current] = [await optimizedRelease(LAST_RELEASE), arcticCommand()];
console.log(`${describeMachine()}\nload average before: ${loadavg()[0]?.toFixed(1)}\n`);
console.log(`| figure | ${LAST_RELEASE} | this tree |\n|---|---|---|`);
const [before, now] = [await measureOutage(released), await measureOutage(current)];
for (const [title, figure] of Object.entries(now)) printRow(title, before[title] ?? '', figure);
