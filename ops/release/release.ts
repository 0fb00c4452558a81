/**
 *   npm run release                   runs the gate's tests that have no result for this tree, then builds the artifacts into build/
 *   npm run release -- --tag=v2.0.0   also demands that the tag fits the version
 *   npm run release -- --gather       only runs the tests
 *   npm run release -- --no-tests     only builds, from the results that this host has. No test then runs beside the signing key
 */
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { writeArtifacts } from '../package/artifacts.ts';
import { ROOT } from '../package/steps.ts';
import { withoutSettings } from '../test/inputs.ts';
import { readResults } from '../test/results.ts';
import { RESULTS_FILE } from '../test/suite.ts';
import { demandResults, readCandidate } from './gate.ts';
import { testedList } from './tested.ts';

function gather(): number {
  const env = withoutSettings(process.env);
  const statusOf = (program: string, ...argv: string[]): number =>
    spawnSync(program, argv, { cwd: ROOT, env, stdio: 'inherit' }).status ?? 1;
  // Without the linters their check is skipped, and the gate accepts no skipped result.
  return (
    statusOf(process.execPath, 'ops/setup/prepare.mjs', 'lint') ||
    statusOf('npm', 'run', '--silent', 'demo') ||
    statusOf('npm', 'test', '--silent', '--', '--gate', '--continue')
  );
}

function main(): number {
  const { values } = parseArgs({
    options: { gather: { type: 'boolean' }, 'no-tests': { type: 'boolean' }, tag: { type: 'string' } },
  });
  if (values.gather && values['no-tests']) throw new Error('--gather and --no-tests exclude each other.');
  const candidate = readCandidate(ROOT, values.tag);
  const status = values['no-tests'] ? 0 : gather();
  if (status !== 0) return status;
  demandResults(ROOT, readResults(RESULTS_FILE));
  if (values.gather) return 0;
  const sums = writeArtifacts(['x64', 'arm64'], () => {
    // The tests and the build take long, and read the tree all the while.
    if (readCandidate(ROOT).commit !== candidate.commit)
      throw new Error('another commit was checked out meanwhile. Run this again.');
    const record = readResults(RESULTS_FILE);
    const tested = testedList(ROOT, candidate, demandResults(ROOT, record), record);
    return { 'TESTED.txt': tested, 'NOTES.md': candidate.notes };
  });
  process.stdout.write(sums);
  return 0;
}

try {
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`release: ${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 1;
}
