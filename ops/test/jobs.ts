/** Runs a check, a test file or a group of files (groups.ts), reports each outcome, and records it. */
import { join } from 'node:path';
import type { createChildren } from './children.ts';
import { COMPILED_VARIABLE, compiledPath } from './compile.ts';
import { type Report, seconds } from './report.ts';
import { type Results, STOPPED } from './results.ts';
import { createTapReader, type FileReport } from './tap-report.ts';
import { tierOf } from './tiers.ts';
import { parseName } from './variants.ts';

export const BATCH_SCRIPT = 'ops/test/batch.ts';

/** Of one file. The crash points at full size need more than half an hour. */
const LIMIT_S = { everyday: 600, long: 10_800 };
/** tap ends a test that takes too long, and says which. The runner's later limit is for a test that blocks tap. */
const TAP_GRACE_S = 30;

export interface JobOptions {
  readonly environment: NodeJS.ProcessEnv;
  /** The directory of the compiled tests. */
  readonly compiled: string;
  inputsOf(name: string): string;
  onFailure?(name: string, failure: string): void;
}

interface Dependencies {
  readonly children: ReturnType<typeof createChildren>;
  readonly report: Report;
  readonly results: Results;
}

const isProof = ({ passed, failed, skipped }: FileReport): boolean => passed > 0 && failed + skipped === 0;

export function createJobs(options: JobOptions, { children, report, results }: Dependencies) {
  const { environment, compiled, inputsOf, onFailure } = options;

  function noteFile(name: string, outcome: FileReport, ms: number, cpuMs: number): void {
    results.note({ name, inputs: inputsOf(name), passed: isProof(outcome), ms, cpuMs });
    if (outcome.failed > 0) onFailure?.(name, outcome.failures[0]?.path.slice(1).join(' > ') || 'failed');
  }

  const noteStopped = (name: string, ms: number): void =>
    results.note({ name, inputs: STOPPED, passed: false, ms, cpuMs: 0 });

  function settingsOf(name: string) {
    const { file, variant } = parseName(name);
    const limit = variant === undefined && tierOf(file) !== 'long' ? LIMIT_S.everyday : LIMIT_S.long;
    // A variant with a command compiles the tests itself, or runs their sources.
    const programs = variant?.command ? {} : { [COMPILED_VARIABLE]: compiled };
    const env = { ...environment, ...programs, ...variant?.variables, TAP_TIMEOUT: String(limit) };
    return { file, command: variant?.command, env, limit: limit + TAP_GRACE_S };
  }

  async function runCheck(name: string): Promise<void> {
    const at = Date.now();
    const lines: string[] = [];
    const argv = ['--import=tsx', join('ops', 'test', 'check.ts'), name];
    const { end, cpuMs } = await children.runNode(argv, environment, (line) => lines.push(line));
    if (children.isStopped()) return;
    const [first = '', ...details] = lines;
    const [skipped, ms] = [first.startsWith('skip'), Date.now() - at];
    results.note({ name, inputs: inputsOf(name), passed: end === 0 && !skipped, ms, cpuMs });
    const text = first.replace(/^\w+ +/, '');
    if (skipped) report.skip(1, text);
    else if (end === 0) report.step(true, `${text} (${seconds(ms)}, ${seconds(cpuMs)} of CPU)`);
    else report.step(false, name, details.join('\n'));
  }

  /** Nests the file's output, as tap does with a file that it starts itself. */
  async function runFile(name: string): Promise<void> {
    const { file, env, limit } = settingsOf(name);
    const outcomes: FileReport[] = [];
    const reader = createTapReader((outcome) => outcomes.push(outcome));
    const at = Date.now();
    reader.line(`# Subtest: ${name}`);
    const take = (line: string): void => reader.line(`    ${line}`);
    const { end, cpuMs } = await children.runNode([compiledPath(compiled, file)], env, take, limit);
    const ms = Date.now() - at;
    if (children.isStopped()) return noteStopped(name, ms);
    reader.line(`${end === 0 ? 'ok' : 'not ok'} 1 - ${name} # time=${ms}ms`);
    for (const line of ['---', `ended with: ${end}`, '...']) reader.line(`  ${line}`);
    reader.end();
    for (const outcome of outcomes) {
      report.file(outcome, cpuMs);
      noteFile(name, outcome, ms, cpuMs);
    }
  }

  /** One process runs all the files, so its CPU time is divided by their durations. */
  async function runBatch(names: readonly string[]): Promise<void> {
    const { command, env, limit } = settingsOf(names[0] ?? '');
    const files = names.map((name) => parseName(name).file);
    const done = new Map<string, FileReport>();
    const reader = createTapReader((outcome) => {
      const name = names[files.indexOf(outcome.file.split(' ')[0] ?? '')];
      // tap reports an error that comes after the end of its test as one more test of the batch.
      if (name === undefined) return report.file(outcome);
      if (children.isStopped() && outcome.failed > 0) return;
      done.set(name, outcome);
      report.file(outcome);
    });
    const script = command ? ['--import=tsx', ...command] : [compiledPath(compiled, BATCH_SCRIPT), compiled];
    const at = Date.now();
    const { end, cpuMs } = await children.runNode([...script, ...files], env, reader.line, limit);
    reader.end();
    const [ms, outcomes] = [Date.now() - at, [...done.values()]];
    const isComplete = done.size === names.length && (end === 0 || outcomes.some(({ failed }) => failed > 0));
    const sum = outcomes.reduce((all, { milliseconds }) => all + milliseconds + 1, 0);
    // A batch that ends badly without a failed file has a fault that no file owns, so none of them has passed.
    if (isComplete || done.size < names.length)
      for (const [name, outcome] of done) {
        const share = (outcome.milliseconds + 1) / sum;
        noteFile(name, outcome, Math.round(ms * share), Math.round(cpuMs * share));
      }
    if (isComplete) return;
    const [culprit, ...rest] = names.filter((name) => !done.has(name));
    if (children.isStopped()) return noteStopped(culprit ?? names[0] ?? '', ms);
    const text = `its process ended with ${end}`;
    report.step(false, `${culprit ?? `the batch of ${names.join(', ')}`}: ${text}`);
    if (culprit !== undefined) {
      results.note({ name: culprit, inputs: inputsOf(culprit), passed: false, ms, cpuMs: 0 });
      onFailure?.(culprit, text);
    }
    if (rest.length > 0) await runBatch(rest);
  }

  function runTests(group: readonly string[]): Promise<void> {
    const [name = ''] = group;
    return group.length > 1 || settingsOf(name).command ? runBatch(group) : runFile(name);
  }

  return { runCheck, runTests };
}
