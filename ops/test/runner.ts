/** A test run from start to end: it compiles the tests, runs them side by side, and looks for leftovers. */
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { pruneCache } from '../lab/cache.ts';
import { startTimeOf, sweepDeadLabs } from '../lab/namespaces.ts';
import { ROOT } from './checks.ts';
import { createChildren } from './children.ts';
import { compile } from './compile.ts';
import { groupsOf } from './groups.ts';
import { readInputs, treeFiles } from './inputs.ts';
import { BATCH_SCRIPT, createJobs, type JobOptions } from './jobs.ts';
import { RUN_VARIABLE, removeLeftovers } from './leftovers.ts';
import { idleCores, type Job, runPool } from './pool.ts';
import { createReport, say, seconds } from './report.ts';
import { openResults } from './results.ts';
import { isTest, readSources } from './sources.ts';
import { filesOfTests, RESULTS_FILE, RUNNER_SETTINGS } from './suite.ts';
import { runsAlone } from './tiers.ts';
import { parseName } from './variants.ts';

export interface RunOptions extends Pick<JobOptions, 'onFailure'> {
  /** The names of the results to get. */
  readonly names: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  /** Skips the names that have passed with the same inputs. */
  readonly reuse?: boolean;
  /** The builds (other-builds.ts) to make before the tests that may need one. A test that makes one itself can run out of time. */
  readonly builds?: readonly string[];
  /** Yields the runs of the files in `names`, one at a time, in place of those names. The run stops `ms` after the builds. */
  readonly search?: { names(msLeft: () => number): Iterable<string>; readonly ms: number };
}

const SCRATCH = join(ROOT, '.lab');
const NEEDS_NAMESPACES = /^test\/(kernel|e2e|fault)\//;
const OTHER_BUILDS = ['ops/lab/release.ts', 'ops/package/binaries.ts'];

const fileOf = (name: string): string => parseName(name).file;

/** Removes what killed runs have left. */
function sweep(): void {
  mkdirSync(SCRATCH, { recursive: true });
  sweepDeadLabs();
  pruneCache(Date.now());
  for (const place of [tmpdir(), SCRATCH])
    for (const name of readdirSync(place)) {
      const pid = /^arctic-run-(\d+)-/.exec(name)?.[1];
      if (pid !== undefined && startTimeOf(Number(pid)) === undefined)
        rmSync(join(place, name), { recursive: true, force: true });
    }
}

/** True if every test has passed. */
export async function runTests(options: RunOptions): Promise<boolean> {
  const { reuse, builds, search, onFailure } = options;
  const settings = { ...options.environment, ...RUNNER_SETTINGS };
  const [children, report, results] = [createChildren(ROOT), createReport(ROOT), openResults(RESULTS_FILE)];
  const inputsOf = readInputs(ROOT, settings);
  const { loadedBy } = readSources(ROOT, treeFiles(ROOT));
  const needsBuilds = (name: string) => loadedBy([fileOf(name)]).some((file) => OTHER_BUILDS.includes(file));

  const open = options.names.filter((name) => !(reuse && results.hasPassed(inputsOf(name))));
  report.passedEarlier(options.names.length - open.length);
  const hasNamespaces = settings['ARCTIC_WITHOUT_NAMESPACES'] !== '1';
  const names = open.filter((name) => hasNamespaces || !NEEDS_NAMESPACES.test(name));
  const impossible = open.length - names.length;
  if (impossible > 0) report.skip(impossible, `${impossible} test files that need network namespaces`);

  // A stopped run still removes what it made.
  const onSignal = (signal: NodeJS.Signals): void => {
    if (!children.isStopped()) report.step(false, `stopped by ${signal}`);
    children.stop();
  };
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const signal of signals) process.on(signal, onSignal);
  let deadline: NodeJS.Timeout | undefined;

  sweep();
  const temporary = mkdtempSync(join(tmpdir(), `arctic-run-${process.pid}-`));
  // An agent that is tested without privileges has its program below it.
  chmodSync(temporary, 0o711);
  // Below the root, where packages are found.
  const compiled = mkdtempSync(join(SCRATCH, `arctic-run-${process.pid}-`));
  const run = basename(temporary);
  const environment = { ...settings, TMPDIR: temporary, [RUN_VARIABLE]: run };
  const jobs = createJobs(
    { environment, compiled, inputsOf, ...(onFailure && { onFailure }) },
    { children, report, results },
  );

  async function buildOthers(): Promise<void> {
    const at = Date.now();
    const argv = ['--import=tsx', join('ops', 'test', 'other-builds.ts'), ...(builds ?? [])];
    const { end } = await children.runNode(argv, environment, say);
    if (!children.isStopped()) report.step(end === 0, `the other builds (${seconds(Date.now() - at)})`);
  }

  function* allJobs(): Generator<Job> {
    for (const name of names.filter((one) => !isTest(fileOf(one)))) yield { run: () => jobs.runCheck(name) };
    const tests = names.filter((one) => isTest(fileOf(one)));
    if (tests.length === 0) return;
    const built = builds && tests.some(needsBuilds) ? buildOthers() : undefined;
    if (built) yield { run: () => built };
    // Tests start these programs beside themselves (ops/lab/program.ts).
    const programs = [BATCH_SCRIPT, ...filesOfTests(ROOT, '-process.ts')];
    const ready = compile(ROOT, [...new Set(tests.map(fileOf)), ...programs], compiled);
    yield { run: () => ready };
    const isAlone = (group: readonly string[]) => group.some((name) => runsAlone(fileOf(name)));
    const jobOf = (group: readonly string[]): Job => ({
      alone: isAlone(group),
      async run() {
        await Promise.all([ready, group.some(needsBuilds) && built]);
        if (!children.isStopped()) await jobs.runTests(group);
      },
    });
    if (search === undefined) {
      const groups = results.longestFirst(groupsOf(tests));
      yield* groups.toSorted((a, b) => Number(isAlone(a)) - Number(isAlone(b))).map(jobOf);
      return;
    }
    // This empty job waits for the builds, which can take longer than the whole search.
    yield { alone: true, run: async () => {} };
    const end = Date.now() + search.ms;
    deadline = setTimeout(children.stop, search.ms);
    for (const name of search.names(() => end - Date.now())) {
      if (children.isStopped()) return;
      yield jobOf([name]);
    }
  }

  try {
    // Tests with real agents wait more than they compute.
    const min = availableParallelism();
    await runPool(allJobs(), { min, max: 2 * min + 1, idleCores });
    const left = await removeLeftovers(run, temporary, children.pids);
    // A test that was stopped could not clean up.
    if (left.length > 0 && !children.isStopped())
      report.step(false, `left behind: ${left[0]}`, left.join('\n'));
    else report.step(true, 'nothing was left behind');
  } finally {
    clearTimeout(deadline);
    for (const signal of signals) process.off(signal, onSignal);
    for (const directory of [temporary, compiled]) rmSync(directory, { recursive: true, force: true });
  }

  const stale = results.withdrawStale(readInputs(ROOT, settings));
  if (stale > 0) say(`The tree was edited during the run, so ${stale} of its results do not count later.`);
  return report.close(children.cpuMs(), settings['ARCTIC_TEST_SUMMARY']);
}
