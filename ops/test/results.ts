/** The record of test results and their costs. All clones on this host append to one file. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { release } from 'node:os';
import { dirname } from 'node:path';

export interface Result {
  /** A check, a test file, or a test file with its variant. */
  readonly name: string;
  /** The digest of inputs.ts. */
  readonly inputs: string;
  /** The system that ran it. */
  readonly host: string;
  /** False also if a test was skipped. */
  readonly passed: boolean;
  readonly ms: number;
  readonly cpuMs: number;
  /** The time at which it ended, in ISO 8601. */
  readonly at?: string;
}

/** The inputs of a run that was stopped. It proves nothing, except that the test takes longer than it had. */
export const STOPPED = 'stopped';

const THIS_HOST = `Linux ${release()} ${process.arch}, Node ${process.version}, uid ${process.getuid?.()}`;

/** About 20 runs of every tier. */
const KEPT = 15_000;
const UNKNOWN_MS = 86_400_000;

function parsed(line: string): readonly Result[] {
  try {
    const result = JSON.parse(line);
    return typeof result.inputs === 'string' ? [result] : [];
  } catch {
    // A full disk or a power cut has torn the line.
    return [];
  }
}

const linesOf = (file: string): string[] => (existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []);

export const readResults = (file: string): Result[] => linesOf(file).flatMap(parsed);

export type Results = ReturnType<typeof openResults>;

export function openResults(file: string, host = THIS_HOST) {
  mkdirSync(dirname(file), { recursive: true });
  const lines = linesOf(file);
  if (lines.length > 2 * KEPT) {
    writeFileSync(`${file}.${process.pid}`, lines.slice(-KEPT).join('\n'));
    renameSync(`${file}.${process.pid}`, file);
  }
  const earlier = lines.flatMap(parsed);
  const verdicts = new Map(earlier.map((one) => [one.inputs, one.passed && one.host === host]));
  const costs = new Map(earlier.filter(({ passed }) => passed).map(({ name, ms }) => [name, ms]));
  const own: Result[] = [];
  const append = (result: Result): void => appendFileSync(file, `\n${JSON.stringify(result)}`);
  return {
    /** The last result for these inputs decides, and must be from a system like this one. */
    hasPassed: (inputs: string): boolean => verdicts.get(inputs) === true,
    /** By the last pass. A group with a file that has none comes first, because it may be the longest. */
    longestFirst(groups: readonly (readonly string[])[]): (readonly string[])[] {
      const costOf = (group: readonly string[]): number =>
        Math.min(
          UNKNOWN_MS,
          group.reduce((sum, name) => sum + (costs.get(name) ?? UNKNOWN_MS), 0),
        );
      return groups.toSorted((a, b) => costOf(b) - costOf(a));
    },
    note(given: Omit<Result, 'host' | 'at'>): void {
      const result = { ...given, host, at: new Date().toISOString() };
      own.push(result);
      append(result);
    },
    /** Withdraws this run's passes whose inputs were edited meanwhile, and gives their count. */
    withdrawStale(inputsOf: (name: string) => string): number {
      const stale = own.filter(({ name, inputs, passed }) => passed && inputsOf(name) !== inputs);
      for (const result of stale) append({ ...result, passed: false });
      return stale.length;
    },
  };
}
