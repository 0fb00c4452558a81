/**
 * The growth table: the cost of each operation at 1, 10 and 100 times 5 services, 500 routes and 10,000 events.
 *
 *   node --import=tsx ops/bench/growth.ts [--scales 1,10,100] [--rows drift,one-route] [--events N] [--data DIR] [--profile DIR]
 *
 * --events fixes the length of the log. --data keeps the agents' data for the next run.
 * --profile writes a CPU profile for each row and agent.
 */
import './lab-programs.ts';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { record } from './figures/record.ts';
import { isApplied, ROWS, type Row } from './growth/rows.ts';
import { openSite, type Reading, type Site } from './growth/site.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

/** Keeps the reconcilers from serving several rounds in one pass. */
const BETWEEN_ROUNDS_MS = 25;
const IDLE_MS = 500;

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
const { values: options } = parseArgs({
  options: {
    scales: { type: 'string', default: '1,10,100' },
    rows: { type: 'string', default: Object.keys(ROWS).join() },
    events: { type: 'string' },
    data: { type: 'string' },
    profile: { type: 'string' },
  },
});
const scales = options.scales.split(',').map(Number);
const table = options.rows.split(',').map((name) => {
  const row = ROWS[name];
  if (row === undefined) throw new Error(`no row ${name}; choose from ${Object.keys(ROWS).join(', ')}`);
  return { name, row, results: [] as (readonly number[])[] };
});
if (options.profile !== undefined) mkdirSync(options.profile, { recursive: true });

const COLUMNS = [
  'time, ms',
  'CPU of the entry, ms',
  'CPU of the exit, ms',
  'longest turn, ms',
  '`/livez` p99, ms',
  'peak memory, MB',
  'CPU of the commands, ms',
];
const show = (value: number | undefined): string =>
  value?.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? 'failed';

/** Of the child processes that have ended: cutime and cstime of proc_pid_stat(5), in ticks of 10 ms. */
function commandCpuMs(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? [];
  return 10 * (Number(fields[13]) + Number(fields[14]));
}

async function measure(site: Site, name: string, { prepare, run, rounds = 1 }: Row): Promise<number[]> {
  await prepare?.(site);
  // Otherwise the agents' next commit waits for the gigabyte that the row before has written.
  execFileSync('sync', ['-f', site.lab.directory]);
  if (run !== isApplied) await isApplied(site).then(site.quiet);
  const times: number[] = [];
  const cpuBefore = commandCpuMs();
  const readings = await site.measure(name, async () => {
    for (let round = 0; round < rounds; round += 1) {
      const began = performance.now();
      await run(site, round);
      times.push(performance.now() - began);
      await sleep(BETWEEN_ROUNDS_MS);
    }
  });
  const commands = (commandCpuMs() - cpuBefore) / rounds;
  const each = (field: keyof Reading): number[] => readings.map((reading) => reading[field]);
  // The meter and the probes cost as much as a small change. The lower share is that without background work.
  const idle = await site.measure('idle', () => sleep(IDLE_MS));
  const idleShare = Math.min(...idle.map(({ cpuMs, spanMs }) => cpuMs / spanMs));
  const cpu = readings.map(({ cpuMs, spanMs }) => Math.max(0, cpuMs - idleShare * spanMs) / rounds);
  const worst = [each('turnMs'), each('livezP99Ms'), each('peakMB')];
  record(name, `${site.scale}`, { ms: median(times), memory: Math.max(...each('peakMB')) });
  const [cpus, turns, waits, peaks] = [cpu, ...worst].map((pair) => pair.map(show).join(' / '));
  console.error(
    `${site.scale}x ${name}: ${show(median(times))} ms; entry / exit: CPU ${cpus}, turn ${turns}, /livez ${waits}, MB ${peaks}`,
  );
  return [median(times), ...cpu, ...worst.map((pair) => Math.max(...pair)), commands];
}

for (const scale of scales) {
  const site = await openSite(scale, options);
  for (const { name, row, results } of table) {
    const result = await measure(site, name, row).catch((error: unknown) => {
      console.error(`${scale}x ${name}: ${error}`);
      process.exitCode = 1;
      return [];
    });
    results.push(result);
  }
  await site.lab.destroy();
}

console.log(`${describeMachine()}; load ${loadavg()[0]}\nEach cell: ${scales.join('x / ')}x.\n`);
console.log(`| operation | ${COLUMNS.join(' | ')} |\n|---|${'---|'.repeat(COLUMNS.length)}`);
for (const { name, results } of table) {
  const cells = COLUMNS.map((_, column) => results.map((result) => show(result[column])).join(' / '));
  console.log(`| ${name} | ${cells.join(' | ')} |`);
}
