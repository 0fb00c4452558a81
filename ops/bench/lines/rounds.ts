/** Chooses and runs the rounds of the benchmarks on emulated lines. */
import { cpus } from 'node:os';
import { record } from '../figures/record.ts';
import type { Result } from './tables.ts';
import type { Figures } from './works.ts';

export function wholeNumber(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${option} takes a whole number from 1`);
  return Number(text);
}

/** The entries that an option names, or all. */
export function choose<Option extends string, T>(
  option: Option,
  options: { readonly [Name in NoInfer<Option>]?: string | undefined } & { readonly list: boolean },
  all: Readonly<Record<string, T>>,
): [string, T][] {
  const names = Object.keys(all);
  if (options.list) console.log(`--${option}=${names}`);
  const wanted = (options[option] as string | undefined)?.split(',') ?? names;
  const unknown = wanted.filter((name) => !names.includes(name));
  if (unknown.length > 0) throw new Error(`--${option} has no ${unknown}; choose from ${names}`);
  return Object.entries(all).filter(([name]) => wanted.includes(name));
}

interface Ticket {
  readonly weight: number;
  start(own: Ticket): void;
}

/** Starts jobs in the order of their arrival, while their weights add up to at most `size`. A job of weight 0 never waits. */
export function createSlots(size: number): <T>(job: () => Promise<T>, weight?: number) => Promise<T> {
  const waiting: Ticket[] = [];
  const running = new Set<Ticket>();
  function admit(): void {
    for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
      const used = [...running].reduce((sum, { weight }) => sum + weight, 0);
      if (used > 0 && used + next.weight > size) return;
      waiting.shift();
      running.add(next);
      next.start(next);
    }
  }
  return async (job, weight = 1) => {
    if (weight === 0) return job();
    const ticket = await new Promise<Ticket>((start) => {
      waiting.push({ weight, start });
      admit();
    });
    return job().finally(() => {
      running.delete(ticket);
      admit();
    });
  };
}

/** Milliseconds of all cores since the machine's start. */
function processorTime(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((core) => core.times);
  const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0);
  return { idle: sum(times.map(({ idle }) => idle)), all: sum(times.flatMap(Object.values)) };
}

/** Adds a round to the result, with the load of the machine meanwhile. */
export async function measureRound(result: Result, run: () => Promise<Figures>): Promise<void> {
  const before = processorTime();
  const figures = await run();
  const after = processorTime();
  const busy = 100 * (1 - (after.idle - before.idle) / (after.all - before.all));
  result.rounds.push({ ...figures, 'machine busy, %': busy });
  record(`${result.line} ${result.work}`, result.way, figures);
  const shown = JSON.stringify(result.rounds.at(-1), (_, value) =>
    typeof value === 'number' ? Number(value.toFixed(2)) : value,
  );
  process.stderr.write(`${result.line} ${result.way} ${result.work}: ${shown}\n`);
}
