/**
 * `npm test`: the checks, then the test files of a tier (tiers.ts), then a look at what was left behind.
 *
 *   npm test                        the checks, the quick tests of every room, and the main job on real agents
 *   npm run test:slow               the other unit, simulation, kernel and end-to-end tests
 *   npm run test:long               fault, fuzz and *.long.test.ts, with a few seeds
 *   npm run test:long -- --all      every file with all its seeds, and then the variants (variants.ts)
 *   npm run test:long -- --continue skips the files that have passed with the same inputs (inputs.ts); for any tier
 *   npm run test:long -- --all --part=2/6   one of six parts, so that several hosts can share the work
 *   npm test -- --kernel=6.1        the kernel suites, or the files given, on that kernel
 *   npm test -- --sanitizers        most of test/e2e, or the files given, with sanitizers in the add-ons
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
import { startTimeOf, sweepDeadLabs } from '../lab/namespaces.ts';
import { CHECKS, ROOT } from './checks.ts';
import { COMPILED_VARIABLE, compile, compiledPath, withSourcePositions } from './compile.ts';
import { readInputs } from './inputs.ts';
import { RUN_VARIABLE, removeLeftovers } from './leftovers.ts';
import { childrenCpuMs, idleCores, runPool } from './pool.ts';
import { openResults } from './results.ts';
import { filesOfTests, partOf, RESULTS_FILE, runnerSettings, wholeSuite } from './suite.ts';
import { createTapReader, type FileReport } from './tap-report.ts';
import { runsAlone, tierOf } from './tiers.ts';
import { onKernel, resultName, VARIANTS, type Variant, WITH_SANITIZERS } from './variants.ts';

/** Rooms of test/ that make network namespaces. */
const NEED_NAMESPACES = ['kernel', 'e2e', 'fault'];

const SCRATCH = join(ROOT, '.lab');

const STOP_GRACE_MS = 15_000;
const SHOWN_FAILURES = 10;
const RECAP_WIDTH = 240;

const options = process.argv.slice(2);
const long = options.includes('--long');
const all = long && options.includes('--all');
const slow = options.includes('--slow');
const optionOf = (name: string) =>
  options.findLast((option) => option.startsWith(`--${name}=`))?.split('=')[1];
const kernel = optionOf('kernel');
const onlyVariants = [
  ...(kernel === undefined ? [] : [onKernel(kernel)]),
  ...(options.includes('--sanitizers') ? [WITH_SANITIZERS] : []),
];
const part = optionOf('part');
const ofPart = part === undefined ? undefined : new Set(partOf(wholeSuite(ROOT), part));
const isInPart = (name: string): boolean => ofPart?.has(name) ?? true;
const wanted = options
  .filter((option) => !option.startsWith('-'))
  .map((path) => relative(ROOT, join(ROOT, path)));
/** Of one file. The crash points of the long tier need more than half an hour. */
const LIMIT_S = long ? 10_800 : 600;
/** So many files of a variant share a boot or a build. */
const BATCH = 8;
const BATCH_LIMIT_S = 7_200;
const total = { passed: 0, failed: 0, skipped: 0, assertions: 0, files: 0, earlier: 0 };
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

/** The files that this run must test. Counts the others as passed earlier or as skipped. */
function pending(files: readonly string[], nameOf = (file: string) => file): string[] {
  const own = files.filter((file) => isInPart(nameOf(file)));
  const open = own.filter(
    (file) => !(options.includes('--continue') && results.hasPassed(inputsOf(nameOf(file)))),
  );
  const earlier = own.length - open.length;
  total.earlier += earlier;
  if (earlier > 0) say(`ok    ${nameOf(`${earlier} files`)} passed earlier with the same inputs`);
  if (process.env['ARCTIC_WITHOUT_NAMESPACES'] !== '1') return open;
  const possible = open.filter((file) => !NEED_NAMESPACES.includes(file.split('/')[1] ?? ''));
  total.skipped += open.length - possible.length;
  say(`skip  ${open.length - possible.length} test files that need network namespaces`);
  return possible;
}

const isProof = ({ passed, failed, skipped }: FileReport): boolean => passed > 0 && failed + skipped === 0;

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
function sideBySide(jobs: readonly (() => Promise<void>)[], mostlyWait = long): Promise<void> {
  const min = availableParallelism();
  return runPool(jobs, { min, max: mostlyWait ? 3 * min : min + 2, idleCores });
}

/** A stopped run still removes what it made: its tests end, then the end of this file is reached. */
function stopOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      if (!stopped) {
        say(`stopped by ${signal}`);
        countOne(false, `stopped by ${signal}`);
      }
      stopped = true;
      for (const child of running) endGroup(child, 'SIGTERM');
      // A search that never yields cannot handle the signal.
      setTimeout(() => {
        for (const child of running) endGroup(child, 'SIGKILL');
      }, STOP_GRACE_MS).unref();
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
    const passed = end === 0 && isProof(report);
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

/** One process runs all the files, so its CPU time is divided by their durations. */
async function runBatch(
  variant: Variant,
  files: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  if (stopped) return;
  const done: { name: string; passed: boolean; ms: number }[] = [];
  const start = Date.now();
  let at = start;
  const reader = createTapReader((report) => {
    reportFile(report);
    const [file = ''] = report.file.split(' ');
    done.push({ name: resultName(file, variant), passed: isProof(report), ms: Date.now() - at });
    at = Date.now();
  });
  const argv = ['--import=tsx', ...variant.command, ...files];
  const { end, cpuMs } = await runNode(argv, environment, reader.line, BATCH_LIMIT_S);
  reader.end();
  for (const one of done)
    results.note({ ...one, inputs: inputsOf(one.name), cpuMs: Math.round((cpuMs * one.ms) / (at - start)) });
  if (done.length === files.length && (end === 0 || done.some(({ passed }) => !passed))) return;
  const text = `${variant.command.join(' ')} ended with ${end} after ${done.length} of ${files.length} files`;
  countOne(false, text);
  say(`FAIL  ${text}`);
}

async function runVariants(variants: readonly Variant[], environment: NodeJS.ProcessEnv): Promise<void> {
  const shared: (() => Promise<void>)[] = [];
  const alone: typeof shared = [];
  for (const variant of variants) {
    const chosen = filesOfTests(ROOT, '.test.ts').filter(wanted.length > 0 ? isChosen : variant.needs);
    const files = pending(chosen, (file) => resultName(file, variant));
    if (files.length > 0) say(`running ${resultName(`${files.length} files`, variant)}`);
    const jobOf = (batch: readonly string[]) => () => runBatch(variant, batch, environment);
    const rest = files.filter((file) => !runsAlone(file));
    while (rest.length > 0) shared.push(jobOf(rest.splice(0, BATCH)));
    alone.push(...files.filter(runsAlone).map((file) => jobOf([file])));
  }
  await sideBySide(shared, false);
  for (const job of alone) await job();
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
  try {
    const everything = wanted.length === 0 && onlyVariants.length === 0;
    if (everything && (all || !(slow || long)))
      await sideBySide(
        CHECKS.filter(({ name }) => isInPart(name)).map(
          ({ name }) =>
            () =>
              runCheck(name),
        ),
      );
    if (everything && (slow || long)) await buildOthers(environment);
    const files = onlyVariants.length > 0 ? [] : pending(filesOfTests(ROOT, '.test.ts').filter(isChosen));
    if (files.length > 0) await runFiles(files, environment);
    await runVariants(all && everything ? VARIANTS : onlyVariants, environment);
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
  if (total.assertions === 0 && total.earlier === 0) {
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
