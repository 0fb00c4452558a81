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

  /**
   * Runs one process that prints a subtest for each file. Its CPU time is divided by their durations. If the process ends early,
   * the file that was running has failed, and the later ones get a new process.
   */
  async function runTogether(names: readonly string[]): Promise<void> {
    const { command, env, limit } = settingsOf(names[0] ?? '');
    const files = names.map((name) => parseName(name).file);
    const argv = command ? ['--import=tsx', ...command, ...files] : [compiledPath(compiled, BATCH_SCRIPT)];
    const all: FileReport[] = [];
    const reader = createTapReader((outcome) => all.push(outcome));
    const at = Date.now();
    const variables = { ...env, ...(!command && { ARCTIC_TEST_BATCH: files.join(' ') }) };
    const { end, cpuMs } = await children.runNode(argv, variables, reader.line, limit);
    reader.end();
    const ms = Date.now() - at;
    const sum = all.reduce((total, { milliseconds }) => total + milliseconds + 1, 0);
    const outcomes = files.map((one) => all.find(({ file }) => file.split(' ')[0] === one));
    // A failure that no file owns, such as a late exception, may be that of any file.
    const isUnexplained = end !== 0 && outcomes.every((outcome) => outcome?.failed === 0);
    const left = names.filter((name, index) => {
      const outcome = outcomes[index];
      if (outcome === undefined || isUnexplained || (outcome.failed > 0 && children.isStopped())) return true;
      const share = (outcome.milliseconds + 1) / sum;
      report.file(outcome, cpuMs * share);
      noteFile(name, outcome, Math.round(ms * share), Math.round(cpuMs * share));
      return false;
    });
    if (children.isStopped()) return left[0] === undefined ? undefined : noteStopped(left[0], ms);
    const text = `its process ended with ${end}`;
    for (const name of left.splice(0, isUnexplained ? left.length : 1)) {
      report.step(false, `${name}: ${text}`);
      results.note({ name, inputs: inputsOf(name), passed: false, ms, cpuMs: 0 });
      onFailure?.(name, text);
    }
    if (left.length > 0) await runTogether(left);
  }

  function runTests(group: readonly string[]): Promise<void> {
    const [name = ''] = group;
    return settingsOf(name).command || group.length > 1 ? runTogether(group) : runFile(name);
  }

  return { runCheck, runTests };
}
