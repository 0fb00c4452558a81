/**
 * `npm test`: the checks, then the test files of a tier (tiers.ts), then a look at what was left behind.
 *
 *   npm test                        the checks, the quick tests of every room, and the main job on real agents
 *   npm run test:slow               the other unit, simulation, kernel and end-to-end tests
 *   npm run test:long               fault, fuzz and *.long.test.ts, with a few seeds
 *   npm run test:long -- --all      every file with all its seeds, and at the end the end-to-end tests once more with the native parts under
 *                                   sanitizers (ops/lab/asan.ts), and the kernel suites on Debian's kernels in an emulator (ops/lab/kernels)
 *   npm run test:long -- --continue skips the files and stages that have passed with the same inputs (inputs.ts); for any tier
 *   npm run test:long -- --all --part=2/6   one of six parts, so that several hosts can share the work
 *   npm test -- --kernel=6.1        the kernel suites, or the files given, on that kernel
 *   npm test -- test/unit/events    the quick and slow files whose path begins so
 *
 * The last line is `N passed, N failed`, with `, N skipped` if any. The exit code is 0 only when nothing failed and
 * something ran.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { pruneCache } from '../lab/cache.ts';
import { KERNEL_SUITES, KERNELS } from '../lab/kernels/suites.ts';
import { startTimeOf, sweepDeadLabs } from '../lab/namespaces.ts';
import { CHECKS, ROOT } from './checks.ts';
import { COMPILED_VARIABLE, compile, compiledPath, withSourcePositions } from './compile.ts';
import { readInputs } from './inputs.ts';
import { RUN_VARIABLE, removeLeftovers } from './leftovers.ts';
import { childrenCpuMs, idleCores, runPool } from './pool.ts';
import { openResults } from './results.ts';
import {
  filesOfTests,
  kernelStage,
  partOf,
  RESULTS_FILE,
  runnerSettings,
  SANITIZERS,
  wholeSuite,
} from './suite.ts';
import { createTapReader, type FileReport } from './tap-report.ts';
import { runsAlone, tierOf } from './tiers.ts';

/** Rooms of test/ that make network namespaces. */
const NEED_NAMESPACES = ['kernel', 'e2e', 'fault'];

const SCRATCH = join(ROOT, '.lab');

const SHOWN_FAILURES = 10;
const RECAP_WIDTH = 240;

const options = process.argv.slice(2);
const long = options.includes('--long');
const all = long && options.includes('--all');
const slow = options.includes('--slow');
const optionOf = (name: string) =>
  options.findLast((option) => option.startsWith(`--${name}=`))?.split('=')[1];
const kernel = optionOf('kernel');
const part = new Set(partOf(wholeSuite(ROOT), optionOf('part') ?? '1/1'));
const wanted = options
  .filter((option) => !option.startsWith('-'))
  .map((path) => relative(ROOT, join(ROOT, path)));
/** Of one file. The crash points of the long tier need more than half an hour. */
const LIMIT_S = long ? 10_800 : 600;
/** Of all files on one emulated kernel. */
const EMULATED_LIMIT_S = 7_200;
const total = { passed: 0, failed: 0, skipped: 0, assertions: 0, files: 0 };
/** One line for each failed test. They are repeated at the end, because CI cuts the middle of a long output. */
const recap: string[] = [];
const begun = Date.now();
/** What runs now, each in a process group of its own; nothing else is begun after a stop. */
const running = new Set<ChildProcess>();
const started = new Set<number>();
let stopped = false;
mkdirSync(SCRATCH, { recursive: true });
const SETTINGS = { ...process.env, ...runnerSettings(all) };
const inputsOf = readInputs(ROOT, SETTINGS);
const results = openResults(RESULTS_FILE);
const hasPassed = (name: string): boolean =>
  options.includes('--continue') && results.hasPassed(inputsOf(name));
/** The CPU time of the children that have been accounted for. */
let accountedMs = childrenCpuMs();

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

function seconds(milliseconds: number): string {
  return `${(milliseconds / 1000).toFixed(1)} s`;
}

function indent(text: string): string {
  return text.replaceAll(/^(?=.)/gm, '      ');
}

function countOne(passed: boolean, what: string): void {
  total[passed ? 'passed' : 'failed'] += 1;
  if (!passed) recap.push(what);
}

function isChosen(file: string): boolean {
  const tier = tierOf(file);
  if (wanted.length === 0) return all || tier === (long ? 'long' : slow ? 'slow' : 'quick');
  return (long || tier === 'quick' || tier === 'slow') && wanted.some((path) => file.startsWith(path));
}

function reportFile(report: FileReport, cpuMs?: number): void {
  const { file, passed, failed, skipped, assertions, milliseconds } = report;
  total.passed += passed;
  total.failed += failed;
  total.skipped += skipped;
  total.assertions += assertions;
  total.files += 1;
  const counts = [`${passed} passed`, ...(failed > 0 ? [`${failed} failed`] : [])];
  if (skipped > 0) counts.push(`${skipped} skipped`);
  const cost = `${seconds(milliseconds)}${cpuMs ? `, ${seconds(cpuMs)} of CPU` : ''}`;
  say(`${failed > 0 ? 'FAIL ' : 'ok   '} ${file}: ${counts.join(', ')} (${assertions} assertions, ${cost})`);
  const firstOfTest = new Map<string, string>();
  for (const { path } of report.failures.toReversed())
    firstOfTest.set(path.slice(0, -1).join(), path.join(' > '));
  recap.push(...[...firstOfTest.values()].reverse());
  // A property that fails says so for every case it tried.
  for (const failure of report.failures.slice(0, SHOWN_FAILURES)) {
    say(`   -> ${failure.path.join(' > ')}`);
    if (failure.diagnostic.length > 0) say(indent(withSourcePositions(ROOT, failure.diagnostic.join('\n'))));
  }
  const more = report.failures.length - SHOWN_FAILURES;
  if (more > 0) say(`   -> and ${more} more in this file`);
}

/** Each check has a process, so that they can share the cores. */
async function runCheck(name: string): Promise<void> {
  const at = Date.now();
  const lines: string[] = [];
  const script = join(ROOT, 'ops', 'test', 'check.ts');
  const { end, cpuMs } = await runNode(['--import=tsx', script, name], process.env, (line) =>
    lines.push(line),
  );
  const [first = '', ...report] = lines;
  const passed = end === 0 && !first.startsWith('skip');
  results.note({ name, inputs: inputsOf(name), passed, ms: Date.now() - at, cpuMs });
  if (first.startsWith('skip')) total.skipped += 1;
  else countOne(end === 0, name);
  say(end === 0 ? `${first} (${seconds(Date.now() - at)})` : `FAIL  ${name}\n${indent(report.join('\n'))}`);
}

/** Tests with real agents wait more than they compute, and the long ones most of the time. */
function sideBySide(jobs: readonly (() => Promise<void>)[]): Promise<void> {
  const min = availableParallelism();
  return runPool(jobs, { min, max: long ? 3 * min : min + 2, idleCores });
}

/** A stopped run still removes what it made: the stage ends, then the end of this file is reached. */
function stopOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      if (!stopped) {
        say(`stopped by ${signal}`);
        countOne(false, `stopped by ${signal}`);
      }
      stopped = true;
      for (const child of running) endGroup(child, 'SIGTERM');
    });
  }
}

function endGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, signal);
  } catch {
    // It ended by itself meanwhile.
  }
}

/** A program of Node's, line by line; answers how it ended, and the CPU time that it took. */
async function runNode(
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
  take: (line: string) => void,
  limitSeconds?: number,
): Promise<{ end: number | NodeJS.Signals; cpuMs: number }> {
  if (stopped) return { end: 'SIGTERM', cpuMs: 0 };
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'inherit'],
    env: environment,
    detached: true,
  });
  running.add(child);
  if (child.pid !== undefined) started.add(child.pid);
  let cpuMs = 0;
  child.once('exit', () => {
    cpuMs = childrenCpuMs() - accountedMs;
    accountedMs += cpuMs;
  });
  const ended = new Promise<number | NodeJS.Signals>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code, signal) => resolve(code ?? signal ?? 'SIGKILL'));
  });
  const limit = limitSeconds && setTimeout(() => endGroup(child, 'SIGKILL'), limitSeconds * 1000);
  for await (const line of createInterface({ input: child.stdout })) take(line);
  const end = await ended;
  clearTimeout(limit);
  running.delete(child);
  return { end, cpuMs };
}

/** As tap nests a file that it starts itself. */
async function runFile(file: string, compiled: string, environment: NodeJS.ProcessEnv): Promise<void> {
  if (stopped) return;
  const reports: FileReport[] = [];
  const reader = createTapReader((report) => reports.push(report));
  const at = Date.now();
  reader.line(`# Subtest: ${file}`);
  const take = (line: string): void => reader.line(`    ${line}`);
  // tap itself ends a test that takes too long, and says which; this is for one that does not even let it.
  const limit = LIMIT_S + 30;
  const { end, cpuMs } = await runNode([compiled], environment, take, limit);
  reader.line(`${end === 0 ? 'ok' : 'not ok'} 1 - ${file} # time=${Date.now() - at}ms`);
  for (const line of ['---', `ended with: ${end}`, '...']) reader.line(`  ${line}`);
  reader.end();
  for (const report of reports) {
    reportFile(report, cpuMs);
    const passed = end === 0 && report.failed + report.skipped === 0;
    results.note({ name: file, inputs: inputsOf(file), passed, ms: report.milliseconds, cpuMs });
  }
}

async function runFiles(files: readonly string[], environment: NodeJS.ProcessEnv): Promise<void> {
  // Below the root, where packages are found.
  const directory = mkdtempSync(join(SCRATCH, `arctic-run-${process.pid}-`));
  try {
    // Tests start these programs beside themselves (ops/lab/program.ts).
    await compile(ROOT, [...files, ...filesOfTests(ROOT, '-process.ts')], directory);
    const own = { ...environment, [COMPILED_VARIABLE]: directory };
    const jobOf = (file: string) => () => runFile(file, compiledPath(directory, file), own);
    await sideBySide(results.longestFirst(files.filter((file) => !runsAlone(file))).map(jobOf));
    for (const job of files.filter(runsAlone).map(jobOf)) await job();
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function buildOthers(environment: NodeJS.ProcessEnv): Promise<void> {
  const at = Date.now();
  const script = join(ROOT, 'ops', 'test', 'other-builds.ts');
  const { end } = await runNode(['--import=tsx', script, ...options], environment, say);
  countOne(end === 0, 'the other builds');
  say(`${end === 0 ? 'ok   ' : 'FAIL '} the other builds (${seconds(Date.now() - at)})`);
}

/** A file that fails is one that failed; what a sanitizer found is printed with it. */
async function runSanitized(environment: NodeJS.ProcessEnv): Promise<void> {
  const script = join(ROOT, 'ops', 'lab', 'asan.ts');
  const before = total.failed;
  const { end: code } = await runNode(['--import=tsx', script], environment, (line) => {
    const verdict = /^(ok|FAIL) {2}/.exec(line)?.[1];
    if (verdict !== undefined) countOne(verdict !== 'FAIL', `${line.slice(6)} with sanitizers`);
    say(verdict === undefined ? indent(line) : `${line} with sanitizers`);
  });
  if (code === 0 || total.failed > before) return;
  countOne(false, 'ops/lab/asan.ts');
  say(`FAIL  ops/lab/asan.ts ended with ${code}`);
}

async function runEmulated(
  version: string,
  files: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  if (files.length === 0) return;
  say(`booting Linux ${version} in an emulator`);
  const script = join(ROOT, 'ops', 'lab', 'kernels', 'guest.ts');
  const reader = createTapReader((report) => reportFile(report));
  const { end } = await runNode(
    ['--import=tsx', script, version, ...files],
    environment,
    reader.line,
    EMULATED_LIMIT_S,
  );
  reader.end();
  if (end === 0) return;
  countOne(false, `the emulator of Linux ${version}`);
  say(`FAIL  the emulator of Linux ${version} ended with ${end} before its last test`);
}

/** Stages run one at a time, so every failure meanwhile is this stage's. */
async function runStage(name: string, run: () => Promise<void>): Promise<void> {
  if (!part.has(name)) return;
  if (hasPassed(name)) return say(`ok    ${name} passed earlier with the same inputs`);
  const [unproven, at, cpuMs] = [total.failed + total.skipped, Date.now(), accountedMs];
  await run();
  const passed = total.failed + total.skipped === unproven && !stopped;
  results.note({ name, inputs: inputsOf(name), passed, ms: Date.now() - at, cpuMs: accountedMs - cpuMs });
}

/** Removes the directories of runs that were killed. */
function sweepRuns(): void {
  for (const place of [tmpdir(), SCRATCH]) {
    for (const name of readdirSync(place)) {
      const pid = /^arctic-run-(\d+)-/.exec(name)?.[1];
      if (pid !== undefined && startTimeOf(Number(pid)) === undefined) {
        rmSync(join(place, name), { recursive: true, force: true });
      }
    }
  }
}

async function main(): Promise<void> {
  stopOnSignals();
  sweepDeadLabs();
  sweepRuns();
  pruneCache(Date.now());
  const directory = mkdtempSync(join(tmpdir(), `arctic-run-${process.pid}-`));
  // An agent that is tested without privileges has its program below it.
  chmodSync(directory, 0o711);
  const run = basename(directory);
  const environment = {
    ...SETTINGS,
    TMPDIR: directory,
    [RUN_VARIABLE]: run,
    TAP_TIMEOUT: String(LIMIT_S),
  };
  let earlier = 0;
  try {
    const everything = wanted.length === 0 && kernel === undefined;
    if (everything && (all || !(slow || long)))
      await sideBySide(
        CHECKS.filter(({ name }) => part.has(name)).map(
          ({ name }) =>
            () =>
              runCheck(name),
        ),
      );
    if (everything && (slow || long)) await buildOthers(environment);
    const chosen = filesOfTests(ROOT, '.test.ts').filter((file) => part.has(file) && isChosen(file));
    let files = chosen.filter((file) => !hasPassed(file));
    earlier = chosen.length - files.length;
    if (earlier > 0) say(`ok    ${earlier} files passed earlier with the same inputs`);
    if (process.env['ARCTIC_WITHOUT_NAMESPACES'] === '1') {
      const possible = files.filter((file) => !NEED_NAMESPACES.includes(file.split('/')[1] ?? ''));
      total.skipped += files.length - possible.length;
      say(`skip  ${files.length - possible.length} test files that need network namespaces`);
      files = possible;
    }
    if (kernel !== undefined)
      await runEmulated(kernel, wanted.length > 0 ? files : KERNEL_SUITES, environment);
    else if (files.length > 0) await runFiles(files, environment);
    const namespaces = process.env['ARCTIC_WITHOUT_NAMESPACES'] !== '1';
    if (all && everything && namespaces) {
      await runStage(SANITIZERS, () => runSanitized(environment));
      for (const version of Object.keys(KERNELS))
        await runStage(kernelStage(version), () => runEmulated(version, KERNEL_SUITES, environment));
    }
    const left = await removeLeftovers(run, directory, started);
    countOne(left.length === 0, `left behind: ${left[0]}`);
    say(
      left.length === 0 ? 'ok    nothing was left behind' : `FAIL  left behind\n${indent(left.join('\n'))}`,
    );
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }

  const stale = results.withdrawStale(readInputs(ROOT, SETTINGS));
  if (stale > 0) say(`The tree was edited during the run, so --continue will repeat ${stale} of its files.`);
  if (total.assertions === 0 && earlier === 0) {
    countOne(false, 'no test was executed');
    say('FAIL  no test was executed');
  }
  say(
    `\n${total.assertions} assertions in ${total.files} files, ${seconds(Date.now() - begun)}, ${seconds(accountedMs)} of CPU`,
  );
  process.exitCode = total.failed === 0 ? 0 : 1;
  const summary = process.env['ARCTIC_TEST_SUMMARY'];
  const failures = recap.map((what) => `failed: ${what.slice(0, RECAP_WIDTH)}\n`).join('');
  if (summary === undefined) {
    process.stdout.write(failures);
    say(
      `${total.passed} passed, ${total.failed} failed${total.skipped > 0 ? `, ${total.skipped} skipped` : ''}`,
    );
  } else {
    // The caller adds these to its own counts and prints the closing lines itself.
    writeFileSync(summary, `${total.passed} ${total.failed} ${total.skipped}\n${failures}`);
  }
}

await main();
