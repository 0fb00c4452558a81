/**
 *   npm run release                          builds the artifacts into build/, if every test has passed for this commit's tree
 *   npm run release -- --tag=v1.9.0          also demands that the tag fits the version
 *   npm run release -- --gather              runs the tests that have no result yet, and builds nothing
 *   npm run release -- --gather --part=2/6   only one part of them
 */
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { writeArtifacts } from '../package/artifacts.ts';
import { ROOT } from '../package/steps.ts';
import { withoutSettings } from '../test/inputs.ts';
import { readResults } from '../test/results.ts';
import { RESULTS_FILE } from '../test/suite.ts';
import { demandResults, readCandidate, testedList } from './gate.ts';

function gather(part: string | undefined): number {
  const options = ['--all', '--continue', ...(part === undefined ? [] : [`--part=${part}`])];
  const env = withoutSettings(process.env);
  const statusOf = (program: string, ...argv: string[]): number =>
    spawnSync(program, argv, { cwd: ROOT, env, stdio: 'inherit' }).status ?? 1;
  // Without the linters their check is skipped, and the gate accepts no skipped result.
  return (
    statusOf(process.execPath, 'ops/setup/prepare.mjs', 'lint') ||
    statusOf('npm', 'run', 'test:long', '--', ...options)
  );
}

function main(): number {
  const { values } = parseArgs({
    options: { gather: { type: 'boolean' }, part: { type: 'string' }, tag: { type: 'string' } },
  });
  const candidate = readCandidate(ROOT, values.tag);
  if (values.gather) return gather(values.part);
  const prove = () => demandResults(ROOT, readResults(RESULTS_FILE));
  prove();
  const sums = writeArtifacts(['x64', 'arm64'], () => {
    // The build takes minutes, and reads the tree all the while.
    if (readCandidate(ROOT).commit !== candidate.commit)
      throw new Error('another commit was checked out during the build. Run this again.');
    return { 'TESTED.txt': testedList(candidate, prove()), 'NOTES.md': candidate.notes };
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
