/** Runs jobs side by side: one for each core, and more while those mostly wait. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Job {
  run(): Promise<void>;
  /** It needs every core. */
  readonly alone?: boolean;
}

export interface Limits {
  readonly min: number;
  readonly max: number;
  /** Watches the CPUs for a while, and gives the number of cores that were idle. */
  idleCores(): Promise<number>;
}

/** A test with real agents needs about half a core. */
const ROOM_FOR_ONE_MORE = 0.5;
const SATURATED = 0.1;
/** Longer than the pause between two commands of a test. */
const WATCH_MS = 1_500;
/** USER_HZ is 100 on every architecture that Node supports. */
const TICK_MS = 10;

export async function idleCores(): Promise<number> {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const [before, begun] = [idleMs(), performance.now()];
  await sleep(WATCH_MS);
  return (idleMs() - before) / (performance.now() - begun);
}

/** The CPU time of this process's ended children and their descendants; 0 without /proc. */
export function childrenCpuMs(): number {
  if (process.platform !== 'linux') return 0;
  const fields = readFileSync('/proc/self/stat', 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ');
  return (Number(fields[13]) + Number(fields[14])) * TICK_MS;
}

/** The number of jobs to run, after `idle` cores were seen beside so many. */
function widthFor({ min, max }: Limits, running: number, idle: number): number {
  const step = idle >= ROOM_FOR_ONE_MORE ? 1 : idle < SATURATED ? -1 : 0;
  return Math.max(min, Math.min(max, running + step));
}

/** Starts the jobs in their order. It asks for the next job only when it has room for one. */
export async function runPool(jobs: Iterable<Job>, limits: Limits): Promise<void> {
  const running = new Set<Promise<unknown>>();
  const errors: unknown[] = [];
  let width = limits.min;
  let watch: Promise<void> | undefined;
  for (const job of jobs) {
    if (job.alone) await Promise.all(running);
    const run: Promise<unknown> = job
      .run()
      .catch((error) => errors.push(error))
      .finally(() => running.delete(run));
    running.add(run);
    if (job.alone) await run;
    while (running.size >= width) {
      watch ??= limits.idleCores().then((idle) => {
        width = widthFor(limits, running.size, idle);
        watch = undefined;
      });
      await Promise.race([watch, ...running]);
    }
  }
  await Promise.all(running);
  if (errors.length > 0) throw errors[0];
}
