/**
 * `npm run soak -- --minutes=N [PATH...]` searches for faults, in all tests or in those whose path begins so. It replays the stored cases, draws
 * new seeds, and runs the long files and the variants that have waited longest. It stores each failure in cases.txt, and then exits with 1.
 * A soak of all tests for an hour or more first compares the speed with the last release.
 */
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { CASES_FILE, storeCase, storedCases } from './cases.ts';
import { ROOT } from './checks.ts';
import { treeFiles, withoutSettings } from './inputs.ts';
import { say } from './report.ts';
import { readResults } from './results.ts';
import { runTests } from './runner.ts';
import { chooseRuns, newSeeds, type Queue } from './soak-choice.ts';
import { readSources } from './sources.ts';
import { BUILDS, RESULTS_FILE, searches, soakSuite } from './suite.ts';
import { commandOf } from './variants.ts';

/** It has found more faults than all other tests of the soak together. */
const SIMULATED_CLUSTER = ['seeds', 'sites', 'layouts'].map(
  (name) => `test/simulation/cluster/${name}.test.ts`,
);
/** A timer cannot wait longer than 24 days. */
const MAX_MINUTES = 30_000;

const MINUTES_FOR_COMPARISON = 60;

function keepsSpeed(): boolean {
  const run = (...argv: string[]): boolean =>
    spawnSync(process.execPath, argv, { cwd: ROOT, stdio: 'inherit' }).status === 0;
  say('Comparing the speed with the last release. This takes up to 15 minutes.');
  return run('ops/setup/prepare.mjs', 'build') && run('--import=tsx', 'ops/bench/compare.ts');
}

async function main(): Promise<boolean> {
  const { values, positionals } = parseArgs({
    options: { minutes: { type: 'string' } },
    allowPositionals: true,
  });
  const minutes = Number(values.minutes);
  if (!(minutes > 0 && minutes <= MAX_MINUTES))
    throw new Error(
      `give the time to search, as in 'npm run soak -- --minutes=60'. The limit is ${MAX_MINUTES}.`,
    );
  if (process.env['ARCTIC_WITHOUT_NAMESPACES'] === '1')
    throw new Error('it needs network namespaces. Run it as root.');
  const isWanted = (name: string) =>
    positionals.length === 0 || positionals.some((path) => name.startsWith(path));
  const sources = readSources(ROOT, treeFiles(ROOT));
  const [seeded, others] = [searches(sources).filter(isWanted), soakSuite(sources).filter(isWanted)];
  const cases = storedCases(ROOT).filter(isWanted);
  if (seeded.length + others.length + cases.length === 0)
    throw new Error(`it has no test below ${positionals.join(' or ')}.`);
  const queues: Queue[] = [
    { share: 2, subjects: others.filter((name) => !cases.includes(name)) },
    { share: 1, subjects: seeded.filter((file) => SIMULATED_CLUSTER.includes(file)).map(newSeeds) },
    { share: 1, subjects: seeded.filter((file) => !SIMULATED_CLUSTER.includes(file)).map(newSeeds) },
  ];
  const record = () => readResults(RESULTS_FILE);
  const lostSpeed = positionals.length === 0 && minutes >= MINUTES_FOR_COMPARISON && !keepsSpeed();
  const passed = await runTests({
    names: [...cases, ...seeded, ...others],
    environment: withoutSettings(process.env),
    ...(positionals.length === 0 && { builds: BUILDS.long }),
    search: {
      ms: minutes * 60_000,
      *names(msLeft) {
        yield* cases;
        yield* chooseRuns(queues, { random: Math.random, msLeft, record });
      },
    },
    onFailure(name, failure) {
      storeCase(ROOT, name, failure);
      say(`   -> stored in ${CASES_FILE}. To repeat it: ${commandOf(name)}`);
    },
  });
  if (lostSpeed)
    say('The comparison with the last release has failed. Its table is at the top of this output.');
  return passed && !lostSpeed;
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  process.stderr.write(`soak: ${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 2;
}
