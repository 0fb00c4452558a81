/**
 * A busy hub beside one of wireguard-go: its CPU time for a gigabyte, and each thread's share. README.md has the method.
 *
 *   node --import=tsx ops/bench/hub.ts [--branches=3,8] [--works=tcp-lan,tcp-between,udp-lan,udp-between] [--threads=4]
 *     [--rounds=3] [--seconds=8] [--list]
 */
import './lab-programs.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { compileTool } from '../lab/build-tools.ts';
import { createLab, type Lab, until } from '../lab/lab.ts';
import { requirePrograms } from '../lab/packages.ts';
import { lanHostOf } from '../lab/topology.ts';
import { cpuSecondsOf, threadsOf } from './cpu-quota.ts';
import { choose } from './lines/rounds.ts';
import { startWireguardHub } from './lines/wireguard.ts';
import { describeMachine } from './machine.ts';
import { operatorOf } from './sites/arctic.ts';
import { median, spread } from './statistics.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const { values: options } = parseArgs({
  options: {
    branches: { type: 'string', default: '3,8' },
    works: { type: 'string' },
    threads: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '8' },
    list: { type: 'boolean', default: false },
  },
});
const works = choose('works', options, {
  'tcp-lan': { protocol: 'tcp', between: false },
  'tcp-between': { protocol: 'tcp', between: true },
  'udp-lan': { protocol: 'udp', between: false },
  'udp-between': { protocol: 'udp', between: true },
} as const);
if (options.list) process.exit();
type Work = (typeof works)[number][1];

/** Of all lines together, and of one. Two cores emulate no more. */
const [MAX_TOTAL_MBIT, MAX_MBIT] = [320, 100];
const PACKET_BYTES = 1_250;
const UDP_SHARE_OF_LINE = 0.25;
/** The provider passes no packet of a LAN, so a bypass cannot produce a result. */
const NO_BYPASS = `table ip provider { chain forward { type filter hook forward priority 0;
  ip saddr 10.91.0.0/20 drop; ip daddr 10.91.0.0/20 drop; }; }`;

requirePrograms({ wg: 'wireguard-tools', 'wireguard-go': 'wireguard-go' });
const [loadtool, udptool] = [await compileTool('loadtool'), await compileTool('udptool')];
const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0);

async function startArctic(lab: Lab, branches: readonly string[]): Promise<number> {
  const { arctic, found, join } = operatorOf(lab);
  const env = { RELAY_THREADS: options.threads, TUNNEL_THREADS: options.threads };
  const hub = await lab.startAgent('hq', { env });
  await found(hub);
  await arctic(hub, 'sites connect --direct-paths off');
  for (const branch of branches) await join(hub, await lab.startAgent(branch));
  return hub.process.pid;
}

async function measure(count: number): Promise<void> {
  const branches = Array.from({ length: count }, (_, at) => `b${at + 1}`);
  const agents = ['hq', ...branches];
  const [headOffice = '', ...lans] = agents.map((agent) => lanHostOf(agents, agent));
  const rateMbit = Math.min(MAX_MBIT, MAX_TOTAL_MBIT / count);
  const uplinks = Object.fromEntries(branches.map((name) => [name, [{ rateMbit, delayMs: 10 }]]));
  const labs: Lab[] = [];

  async function open(start: (lab: Lab, branches: readonly string[]) => Promise<number>) {
    const lab = await createLab({ agents, uplinks });
    labs.push(lab);
    await lab.exec('core', ['nft', NO_BYPASS]);
    for (const host of [headOffice, ...lans]) {
      lab.spawn(host, [loadtool, 'serve', '7000']);
      lab.spawn(host, [udptool, 'serve', '7700']);
    }
    const pid = await start(lab, branches);
    for (const host of lans) {
      const ping = ['ping', '-nc1', '-W1', lab.host(lans[0] ?? '').address.ipv4];
      await until(
        `${host} is connected`,
        60_000,
        async () => (await lab.exec(host, ping, { check: false })).code === 0,
      );
    }
    return { lab, pid };
  }

  /** Answers the payload that has arrived. */
  async function transfer(lab: Lab, { protocol }: Work, from: string, to: string): Promise<number> {
    const run = async (host: string, ...argv: readonly (string | number)[]) =>
      JSON.parse((await lab.exec(host, argv.map(String), { timeout: 120_000 })).stdout);
    const addressOf = (host: string): string => lab.host(host).address.ipv4;
    if (protocol === 'tcp')
      return (await run(to, loadtool, 'down', addressOf(from), 7_000, 4, options.seconds, 0)).bytes;
    const perSecond = Math.round((UDP_SHARE_OF_LINE * rateMbit * 1e6) / 8 / PACKET_BYTES);
    const { received } = await run(
      from,
      udptool,
      'flood',
      addressOf(to),
      7_700,
      PACKET_BYTES,
      options.seconds,
      perSecond,
      4,
    );
    return received * PACKET_BYTES;
  }

  async function sample({ lab, pid }: Awaited<ReturnType<typeof open>>, work: Work) {
    const pairs = lans.flatMap((to, at) => {
      const from = !work.between ? headOffice : at % 2 === 1 ? lans[at - 1] : undefined;
      return from === undefined ? [] : [[from, to] as const];
    });
    const before = new Map(threadsOf(pid, /./).map((thread) => [thread, cpuSecondsOf(thread)]));
    const bytes = sum(await Promise.all(pairs.map(([from, to]) => transfer(lab, work, from, to))));
    const usedBy = (name: RegExp): number =>
      sum(threadsOf(pid, name).map((thread) => cpuSecondsOf(thread) - (before.get(thread) ?? 0)));
    const plane = work.protocol === 'tcp' ? 'relay-' : 'tun-(in|out)';
    const used = Array.from({ length: Number(options.threads) }, (_, at) =>
      usedBy(new RegExp(`^arctic-${plane}${at}\n`)),
    );
    const cost = usedBy(/./) / (bytes / 1e9);
    // The connections close.
    await sleep(1_000);
    return {
      cost,
      mbit: (bytes * 8) / 1e6 / Number(options.seconds),
      shares: used.map((one) => one / sum(used)),
    };
  }

  try {
    const [arctic, wireguard] = [await open(startArctic), await open(startWireguardHub)];
    // `auto` measures the lines, and chooses its transport.
    await sleep(10_000);
    for (const [name, work] of works) {
      const own: Awaited<ReturnType<typeof sample>>[] = [];
      const other: typeof own = [];
      while (own.length < Number(options.rounds)) {
        own.push(await sample(arctic, work));
        other.push(await sample(wireguard, work));
      }
      const cells = [
        `${count} at ${rateMbit.toFixed(0)} Mbit/s`,
        name,
        [own, other].map((samples) => median(samples.map(({ mbit }) => mbit)).toFixed(0)).join(', '),
        ...[own, other].map((samples) => spread(samples.map(({ cost }) => cost))),
        median(own.map(({ cost }, round) => cost / (other[round]?.cost ?? Number.NaN))).toFixed(2),
        own[0]?.shares.map((_, at) => median(own.map(({ shares }) => shares[at] ?? 0)).toFixed(2)).join(', '),
      ];
      console.log(`| ${cells.join(' | ')} |`);
    }
  } finally {
    for (const lab of labs) await lab.destroy();
  }
}

console.log(`${describeMachine()}\n`);
console.log(
  '| branches | work | Mbit/s: Arctic, wireguard-go | Arctic, s/GB | wireguard-go, s/GB | ratio | shares |',
);
console.log(`|${'---|'.repeat(7)}`);
for (const count of options.branches.split(',')) await measure(Number(count));
