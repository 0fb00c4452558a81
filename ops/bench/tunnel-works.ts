/** What the tunnel's benchmark runs between two namespaces. */

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import type { Netns } from '../../test/kernel/netns.ts';
import { requirePrograms } from '../lab/packages.ts';
import type { Contender } from './tunnel-peers.ts';

const run = promisify(execFile);
const CLOCK_TICKS = 100;
const UDP_PORT = 7_700;

/** Figures of one run, by name. */
export type Outcome = Readonly<Record<string, number>>;

export interface Measure {
  /** Which figure of the outcome. */
  readonly figure: string;
  readonly unit: string;
  readonly digits: number;
}

export interface Work {
  readonly name: string;
  /** All works of a part, three rounds of 3 s, take at most seven minutes. */
  readonly part: 'throughput' | 'latency' | 'loss';
  /** All when undefined. */
  readonly contenders?: readonly string[];
  readonly run: (contender: Contender, tool: string, seconds: number) => Promise<Outcome>;
  readonly measures: readonly Measure[];
}

/** User and system time of a process with all its threads, s. */
function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    ticks += Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
  }
  return ticks / CLOCK_TICKS;
}

const inside = async (netns: Netns, argv: readonly string[]): Promise<unknown> =>
  JSON.parse((await run('ip', [...netns.prefix, ...argv], { maxBuffer: 32 << 20 })).stdout);

interface IperfEnd {
  readonly end: {
    readonly sum_received?: { readonly bits_per_second: number; readonly bytes: number };
    readonly sum: { readonly packets: number; readonly lost_packets: number };
  };
}

async function iperf(
  { from, address }: Contender,
  seconds: number,
  ...args: string[]
): Promise<IperfEnd['end']> {
  const argv = ['iperf3', '-J', '-c', address, '-t', String(seconds), ...args];
  return ((await inside(from, argv)) as IperfEnd).end;
}

export interface Flood {
  readonly offered: number;
  readonly delivered: number;
  /** Delivered a second, between the first and the last. */
  readonly steady: number;
  readonly loss: number;
  readonly late: number;
  readonly p50_us: number;
  readonly p99_us: number;
}

/** Packets of `bytes` payload, as fast as the sender can or `rate` a second. */
export const flood = async (
  { from, address }: Pick<Contender, 'from' | 'address'>,
  tool: string,
  bytes: number,
  seconds: number,
  rate = 0,
  flows = 1,
): Promise<Flood> => {
  const argv = [tool, 'flood', address, ...[UDP_PORT, bytes, seconds, Math.round(rate), flows].map(String)];
  return (await inside(from, argv)) as Flood;
};

interface Echo {
  readonly sent: number;
  readonly received: number;
  readonly p50_us: number;
  readonly p99_us: number;
}

const echo = async (
  { from, address }: Contender,
  tool: string,
  seconds: number,
  gapMicroseconds: number,
): Promise<Echo> => {
  const argv = [tool, 'echo', address, String(UDP_PORT), '64', String(seconds), String(gapMicroseconds)];
  return (await inside(from, argv)) as Echo;
};

/** Sinks of the load; both take every address of the namespace. */
export function serveLoad(netns: Netns, tool: string): readonly ChildProcess[] {
  requirePrograms({ iperf3: 'iperf3' });
  // The servers also end when the benchmark is killed.
  const start = (...argv: string[]) =>
    spawn('ip', [...netns.prefix, 'setpriv', '--pdeathsig=KILL', ...argv], { stdio: 'ignore' });
  return [start('iperf3', '-s'), start(tool, 'serve', String(UDP_PORT))];
}

/** The highest of a few rates at which at most 0.5 % is lost, packets a second. */
async function lossFreeRate(contender: Contender, tool: string, bytes: number): Promise<number> {
  let low = 0;
  let high = (await flood(contender, tool, bytes, 0.5)).delivered * 1.2;
  for (let step = 0; step < 5; step += 1) {
    const middle = (low + high) / 2;
    if ((await flood(contender, tool, bytes, 0.7, middle)).loss <= 0.005) low = middle;
    else high = middle;
  }
  return low;
}

/** Ordinary `iperf3 -u`, default socket buffers, at `rate` packets a second, there and over the bare wire: percent lost. */
async function ordinaryLoss(
  contender: Contender,
  bytes: number,
  seconds: number,
  rate: number,
): Promise<Outcome> {
  const bits = String(Math.round(rate * bytes * 8));
  const lost = async (address: string): Promise<number> => {
    const { sum } = await iperf({ ...contender, address }, seconds, '-u', '-b', bits, '-l', String(bytes));
    return (100 * sum.lost_packets) / Math.max(1, sum.packets);
  };
  const loss = await lost(contender.address);
  const wire = contender.wire === undefined ? loss : await lost(contender.wire);
  return { loss, wire, excess: loss - wire, rate: rate / 1000 };
}

const ORDINARY_LOSS: readonly Measure[] = [
  { figure: 'loss', unit: '%', digits: 3 },
  { figure: 'wire', unit: '%', digits: 3 },
  { figure: 'excess', unit: '%', digits: 3 },
  { figure: 'rate', unit: 'kpps', digits: 0 },
];

const packetsPerSecond =
  (bytes: number) =>
  async (contender: Contender, tool: string, seconds: number): Promise<Outcome> => {
    const { offered, delivered, p50_us } = await flood(contender, tool, bytes, seconds);
    return { kpps: delivered / 1000, offered: offered / 1000, delay: p50_us };
  };

export const OURS = ['arctic', 'arctic-aegis'] as const;

export const WORKS: readonly Work[] = [
  {
    name: 'tcp',
    part: 'throughput',
    async run(contender, _tool, seconds) {
      const before = cpuSeconds(contender.pids);
      const { sum_received } = await iperf(contender, seconds);
      const bytes = sum_received?.bytes ?? 1;
      const cpu = cpuSeconds(contender.pids) - before;
      return { throughput: (sum_received?.bits_per_second ?? 0) / 1e9, cpu: cpu / (bytes / 1e9) };
    },
    measures: [
      { figure: 'throughput', unit: 'Gbit/s', digits: 2 },
      { figure: 'cpu', unit: 's/GB', digits: 2 },
    ],
  },
  {
    name: '64 B',
    part: 'throughput',
    run: packetsPerSecond(64),
    measures: [{ figure: 'kpps', unit: 'kpps', digits: 0 }],
  },
  {
    name: 'round trip at rest',
    part: 'latency',
    async run(contender, tool, seconds) {
      const { p50_us, p99_us } = await echo(contender, tool, seconds, 1_000);
      return { p50: p50_us, p99: p99_us };
    },
    measures: [{ figure: 'p50', unit: 'us', digits: 0 }],
  },
  {
    name: 'round trip under TCP load',
    part: 'latency',
    async run(contender, tool, seconds) {
      const load = iperf(contender, seconds + 1);
      const { p50_us, p99_us } = await echo(contender, tool, seconds, 1_000);
      await load;
      return { p50: p50_us, p99: p99_us };
    },
    measures: [
      { figure: 'p99', unit: 'us', digits: 0 },
      { figure: 'p50', unit: 'us', digits: 0 },
    ],
  },
  ...[64, 1372].map(
    (bytes): Work => ({
      name: `iperf3 -u ${bytes} B`,
      part: 'loss',
      contenders: OURS,
      run: async (contender, tool, seconds) =>
        ordinaryLoss(contender, bytes, seconds, (await lossFreeRate(contender, tool, bytes)) / 2),
      measures: ORDINARY_LOSS,
    }),
  ),
];
