/**
 * The throughput of the `tcp` transport by number of threads. README.md has the method. Needs root and `npm run build`.
 *
 *   node --import=tsx ops/bench/threads.ts [--parts=relay,cost] [--threads=1,2,4,8] [--share=0.1]
 *     [--rounds=3] [--seconds=2] [--flows=64] [--by=haproxy,haproxy-64k]
 */
import './lab-programs.ts';
import { cpus, loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuSecondsOf, LEAST_SHARE, threadsOf, withQuota } from './cpu-quota.ts';
import { describeMachine } from './machine.ts';
import { median, spread } from './statistics.ts';
import { createTcpLab, type Outcome } from './tcp-lab.ts';
import { installPeers } from './tcp-peers.ts';

const { values: options } = parseArgs({
  options: {
    parts: { type: 'string' },
    threads: { type: 'string', default: '1,2,4,8' },
    share: { type: 'string', default: '0.1' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '2' },
    flows: { type: 'string', default: '64' },
    by: { type: 'string', default: 'haproxy,haproxy-64k' },
  },
});

function whole(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${option} takes a whole number from 1`);
  return Number(text);
}

const COUNTS = options.threads.split(',').map((text) => whole('threads', text));
const ROUNDS = whole('rounds', options.rounds);
const SECONDS = whole('seconds', options.seconds);
const FLOWS = whole('flows', options.flows);
const SHARE = Number(options.share);
if (!(SHARE >= LEAST_SHARE && SHARE <= 1)) throw new Error(`--share takes a number from ${LEAST_SHARE} to 1`);
const PEERS = (['haproxy', 'haproxy-64k'] as const).filter((name) => options.by.split(',').includes(name));

interface Sample {
  readonly mbit: number;
  /** Cores that the threads used at the sending and at the receiving end. */
  readonly cores: readonly number[];
  /** Share of the machine. */
  readonly idle: number;
}

interface Candidate {
  readonly name: string;
  readonly count: number;
  /** Ids of the data threads at the sending and at the receiving end. */
  readonly ends: readonly (readonly number[])[];
  /** Seconds of the load that do not count: handshakes, and buffers that fill. */
  readonly warmup: number;
  readonly load: () => Promise<Pick<Outcome, 'mbit' | 'errors'>>;
  readonly samples: Sample[];
}

const teardowns: (() => unknown)[] = [];
const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);
const percent = (share: number): string => `${(share * 100).toFixed(0)} %`;
const printRow = (...cells: readonly (string | number)[]): void => console.log(`| ${cells.join(' | ')} |`);

function printHead(title: string, ...columns: readonly string[]): void {
  console.log(`\n### ${title}\n`);
  printRow(...columns);
  console.log(`|${'---|'.repeat(columns.length)}`);
}

/** The median of the ratios of the rounds. */
function ratio(own: readonly number[], other: readonly number[]): string {
  if (other.length === 0) return '';
  return median(own.map((one, round) => one / (other[round] ?? Number.NaN))).toFixed(2);
}

async function relays(count: number, emulated: boolean): Promise<Candidate[]> {
  const lab = await createTcpLab(PEERS, undefined, ['tcp'], { threads: count });
  teardowns.push(lab.destroy);
  const warmup = emulated ? 1.5 : 0.3;
  return lab.contenders
    .filter(({ processes }) => processes.length > 0)
    .map((contender) => ({
      name: contender.name,
      count,
      ends: contender.processes.map(({ pid }) => threadsOf(pid, /^(arctic-relay|haproxy)/)),
      warmup,
      load: () => lab.load(contender, 'drain', FLOWS, warmup + SECONDS, warmup),
      samples: [],
    }));
}

async function sample({ name, ends, warmup, load }: Candidate): Promise<Sample> {
  const readAfter = async (seconds: number) => {
    await sleep(seconds * 1_000);
    return {
      at: performance.now() / 1_000,
      used: ends.map((threads) => sum(threads.map(cpuSecondsOf))),
      idle: sum(cpus().map(({ times }) => times.idle)) / 1_000 / cpus().length,
    };
  };
  const [{ mbit, errors }, from, to] = await Promise.all([
    load(),
    readAfter(warmup),
    readAfter(warmup + SECONDS),
  ]);
  if (errors > 0) throw new Error(`${errors} connections through ${name} failed`);
  const seconds = to.at - from.at;
  const cores = to.used.map((used, end) => (used - (from.used[end] ?? 0)) / seconds);
  return { mbit, cores, idle: (to.idle - from.idle) / seconds };
}

/** The share of its budget that each end used, and the limit that this points to. */
function budgetCells({ samples, ends }: Candidate, share: number): string[] {
  const used = ends.map(({ length }, end) =>
    median(samples.map(({ cores }) => (cores[end] ?? 0) / length / share)),
  );
  const idle = median(samples.map((one) => one.idle));
  const limit = Math.max(...used) >= 0.9 ? 'quota' : idle < 0.15 ? '**machine: invalid**' : 'idle threads';
  return [used.map(percent).join(', '), percent(idle), limit];
}

/** Every round visits every candidate. Without `share` the threads have no quota. */
async function compare(counts: readonly number[], share?: number): Promise<void> {
  const emulated = share !== undefined;
  const all: Candidate[] = [];
  for (const count of counts) all.push(...(await relays(count, emulated)));
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const one of all) {
      const taken = await (share === undefined
        ? sample(one)
        : withQuota(one.ends.flat(), share, () => sample(one)));
      one.samples.push(taken);
      process.stderr.write(`${one.name} x ${one.count}: ${taken.mbit.toFixed(0)} Mbit/s\n`);
      // The candidate closes its connections.
      await sleep(200);
    }
  }
  const rates = (name: string, count: number): number[] =>
    all.find((one) => one.name === name && one.count === count)?.samples.map(({ mbit }) => mbit) ?? [];
  printHead(
    `Relay, ${FLOWS} flows, ${emulated ? `emulated: ${share} of a core for each thread` : 'no quota'}`,
    ...['threads', 'by', 'Mbit/s', 'to one thread', 'Arctic to it', 'CPU, s/GB'],
    ...(emulated ? ['budget used: sender, receiver', 'machine idle', 'limit'] : []),
  );
  for (const one of all) {
    const { name, count, samples } = one;
    const own = rates(name, count);
    printRow(
      count,
      name,
      spread(own, 0),
      ratio(own, rates(name, 1)),
      name.startsWith('haproxy') ? ratio(rates('arctic', count), own) : '',
      spread(
        samples.map(({ cores, mbit }) => sum(cores) / (mbit / 8_000)),
        2,
      ),
      ...(emulated ? budgetCells(one, share) : []),
    );
  }
}

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  relay: () => compare(COUNTS, SHARE),
  cost: () => compare([1, 2]),
};
const parts = (options.parts?.split(',') ?? Object.keys(PARTS)).map((name) => {
  const part = PARTS[name];
  if (part === undefined)
    throw new Error(`no such part: ${name}; there are ${Object.keys(PARTS).join(', ')}`);
  return part;
});

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
console.log(`${describeMachine()}\n${await installPeers()}`);
console.log(`medians of ${ROUNDS} rounds; load average before: ${loadavg()[0]?.toFixed(1)}`);
for (const part of parts) {
  try {
    await part();
  } finally {
    for (const undo of teardowns.splice(0).reverse()) await undo();
  }
}
