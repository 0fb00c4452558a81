/** The loads of the lines benchmark. Every rate is counted at the receiver and includes the start. */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { median, quantile } from '../statistics.ts';
import { cpuSeconds } from '../tcp-lab.ts';
import { SERVER, type Sites } from './sites.ts';

/** By the heading of their column. Infinity stands for no answer in time. */
export type Figures = Readonly<Record<string, number>>;

export interface Work {
  readonly title: string;
  /** The Debian package of each program that the work runs. */
  readonly packages?: Readonly<Record<string, string>>;
  /** The ways that cannot carry this work. */
  readonly skips?: readonly string[];
  /** The share of a slot that a run takes; 1 by default. A run with 0 never waits. */
  weight?(sites: Sites): number;
  /** Runs in each lab before any measurement. */
  prepare?(sites: Sites): Promise<unknown>;
  run(sites: Sites, seconds: number): Promise<Figures>;
}

const PINGS_A_SECOND = 50;

/** Sends pings of a voice packet's size. Returns the RTT of each reply in milliseconds, and the loss in percent. */
export async function call(sites: Sites, seconds: number): Promise<{ times: number[]; loss: number }> {
  const count = Math.ceil(seconds * PINGS_A_SECOND);
  const ping = `ping -n -i ${1 / PINGS_A_SECOND} -s 160 -c ${count} -W 2 ${SERVER}`;
  const { stdout } = await sites.run(ping.split(' '), 3 * seconds + 10);
  const times = [...stdout.matchAll(/time=([\d.]+) ms$/gm)].map(([, time]) => Number(time));
  return { times, loss: 100 * (1 - times.length / count) };
}

/** A call and a terminal's ping-pong. Both skip the first fifth of the load and end before it. */
export async function sparse(sites: Sites, seconds: number): Promise<Figures> {
  await sleep(seconds * 200);
  const span = (seconds * 2) / 3;
  const [{ times, loss }, terminal] = await Promise.all([
    call(sites, span),
    sites.load('rr', 1, span, 64, 64),
  ]);
  return {
    'call p50, ms': times.length === 0 ? Infinity : quantile(times, 0.5),
    'call p95, ms': times.length === 0 ? Infinity : quantile(times, 0.95),
    'call loss, %': loss,
    'terminal p50, ms': terminal.ops === 0 ? Infinity : terminal.p50_us / 1_000,
  };
}

export async function download(sites: Sites, flows: number, seconds: number): Promise<Figures> {
  const before = sites.sent();
  const [{ mbit, bytes, errors }, after] = await Promise.all([
    sites.load('down', flows, seconds),
    // Later bytes cannot arrive before the end.
    sleep(seconds * 1_000 - sites.link.delayMs).then(sites.sent),
  ]);
  return { 'down, Mbit/s': mbit, 'bytes per byte': (after - before) / bytes, errors };
}

export async function upload(sites: Sites, flows: number, seconds: number): Promise<Figures> {
  const [before, begun] = [sites.uploaded(), performance.now()];
  const [{ errors }, mbit] = await Promise.all([
    sites.load('up', flows, seconds),
    sleep(seconds * 1_000).then(() => (sites.uploaded() - before) / 125 / (performance.now() - begun)),
  ]);
  return { 'up, Mbit/s': mbit, errors };
}

export async function together(...parts: readonly Promise<Figures>[]): Promise<Figures> {
  const sum: Record<string, number> = {};
  for (const [name, value] of (await Promise.all(parts)).flatMap(Object.entries)) {
    sum[name] = (sum[name] ?? 0) + value;
  }
  return sum;
}

const addedDelay = (title: string, transfer: typeof download): Work => ({
  title,
  async run(sites, seconds) {
    const idle = median((await call(sites, 1)).times);
    const loaded = sleep(seconds * 200).then(() => call(sites, (seconds * 2) / 3));
    const [figures, { times }] = await Promise.all([transfer(sites, 1, seconds), loaded]);
    return {
      'added p50, ms': median(times) - idle,
      'added p95, ms': quantile(times, 0.95) - idle,
      ...figures,
    };
  },
});

async function downloadCost(sites: Sites, seconds: number): Promise<Figures> {
  const { hosts, agents } = sites.lab;
  const pidsIn = (namespace: string): number[] =>
    execFileSync('ip', ['netns', 'pids', namespace], { encoding: 'utf8' }).match(/\d+/g)?.map(Number) ?? [];
  const read = () => ({
    lab: cpuSeconds(hosts.flatMap(({ namespace }) => pidsIn(namespace))),
    agents: cpuSeconds(agents.map(({ process }) => process.pid)),
  });
  const before = read();
  // The second reading must see the client's process, so it comes just before the end.
  const [{ mbit, bytes, errors }, after] = await Promise.all([
    sites.load('down', 1, seconds),
    sleep(seconds * 1_000 - 200).then(read),
  ]);
  return {
    'down, Mbit/s': mbit,
    'CPU, s/GB': (after.lab - before.lab) / (bytes / 1e9),
    'of that the agents': (after.agents - before.agents) / (bytes / 1e9),
    errors,
  };
}

const QUERIES = 100;
/** The bytes of PostgreSQL's request and reply for `select 42;`. */
const QUERY_BYTES = [15, 66];

async function queries(sites: Sites): Promise<Figures> {
  const sent = (): number => sites.sent() + sites.sentByEntry();
  const before = sent();
  const { ops, seconds, errors } = await sites.load('rr', 1, 120, ...QUERY_BYTES, QUERIES);
  // Closing the connection takes another round trip.
  await sleep(3 * sites.link.delayMs + 50);
  return {
    'time, s': ops === QUERIES ? seconds : Infinity,
    'both directions, kB': (sent() - before) / 1_000,
    errors,
  };
}

export const LOADS: Readonly<Record<string, Work>> = {
  idle: { title: 'A call and a terminal on the idle line', weight: () => 0, run: sparse },
  one: { title: '1 download', run: (sites, seconds) => download(sites, 1, seconds) },
  eight: {
    title: '8 downloads, a call and a terminal',
    run: (sites, seconds) => together(download(sites, 8, seconds), sparse(sites, seconds)),
  },
  neighbour: {
    title: "4 downloads and a neighbour's direct cubic download",
    async run(sites, seconds) {
      const [own, other] = await Promise.all([sites.load('down', 4, seconds), sites.neighbour(seconds)]);
      return { 'down, Mbit/s': own.mbit, 'neighbour, Mbit/s': other.mbit, errors: own.errors + other.errors };
    },
  },
  clients: {
    title: "A client's download beside another client's 32",
    async run(sites, seconds) {
      const [one, many] = await Promise.all([
        sites.secondLoad('down', 1, seconds),
        sites.load('down', 32, seconds),
      ]);
      const mbit = one.mbit + many.mbit;
      return { 'down, Mbit/s': mbit, 'share of the one': one.mbit / mbit, errors: one.errors + many.errors };
    },
  },
  upload: { title: '1 upload', run: (sites, seconds) => upload(sites, 1, seconds) },
  both: {
    title: '4 downloads, 4 uploads, a call and a terminal',
    async run(sites, seconds) {
      const down = sites
        .load('down', 4, seconds)
        .then(({ mbit, errors }) => ({ 'down, Mbit/s': mbit, errors }));
      return together(down, upload(sites, 4, seconds), sparse(sites, seconds));
    },
  },
  delay: addedDelay('The delay that 1 download adds to a call', download),
  'delay-up': addedDelay('The delay that 1 upload adds to a call', upload),
  cost: { title: 'The CPU time of 1 download', run: downloadCost },
  queries: { title: `${QUERIES} small queries on one connection`, weight: () => 0, run: queries },
};
