/** The loads of the lines benchmark. Every rate is counted at the receiver and includes the start. */
import { setTimeout as sleep } from 'node:timers/promises';
import { quantile } from '../statistics.ts';
import { SERVER, type Sites } from './sites.ts';

/** By the heading of their column. Infinity stands for no answer in time. */
export type Figures = Readonly<Record<string, number>>;

export interface Work {
  readonly title: string;
  run(sites: Sites, seconds: number): Promise<Figures>;
}

const PINGS_A_SECOND = 50;

/** Pings of a voice packet's size, and a terminal's ping-pong. Both skip the first fifth of the load and end before it. */
export async function sparse(sites: Sites, seconds: number): Promise<Figures> {
  await sleep(seconds * 200);
  const span = (seconds * 2) / 3;
  const count = Math.ceil(span * PINGS_A_SECOND);
  const [call, terminal] = await Promise.all([
    sites.run(
      `ping -n -i ${1 / PINGS_A_SECOND} -s 160 -c ${count} -W 2 ${SERVER}`.split(' '),
      2 * seconds + 10,
    ),
    sites.load('rr', 1, span, 64, 64),
  ]);
  const times = [...call.stdout.matchAll(/time=([\d.]+) ms$/gm)].map(([, time]) => Number(time));
  return {
    'call p50, ms': times.length === 0 ? Infinity : quantile(times, 0.5),
    'call p95, ms': times.length === 0 ? Infinity : quantile(times, 0.95),
    'call loss, %': 100 * (1 - times.length / count),
    'terminal p50, ms': terminal.ops === 0 ? Infinity : terminal.p50_us / 1_000,
  };
}

async function download(sites: Sites, flows: number, seconds: number): Promise<Figures> {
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

export const LOADS: Readonly<Record<string, Work>> = {
  idle: { title: 'A call and a terminal on the idle line', run: sparse },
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
};
