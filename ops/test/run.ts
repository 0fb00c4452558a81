/**
 *   npm test                        the checks, the quick tests of every room, and the main job on real agents
 *   npm run test:slow               the other tests of .ci/run
 *   npm run test:long               the long files: several hours
 *   npm test -- test/unit/events    the files whose path begins so; the long ones only with test:long
 *   npm test -- FILE                that file, of any tier; also a line of cases.txt
 *   npm test -- --changed[=COMMIT]  only the tests that the changes since HEAD, or since that commit, concern
 *   npm test -- --continue          skips the files that have passed with the same inputs
 *   npm test -- --kernel=6.1        the kernel suites, or the files given, on that kernel
 *   npm test -- --sanitizers        most of test/e2e, or the files given, with sanitizers in the add-ons
 *   npm test -- --gate              the tests of the release gate
 *   npm run snapshots               rewrites the stored screens of all tests, or of the files given
 *
 * The last line is `N passed, N failed`, with `, N skipped` if any. The exit code is 0 only when nothing failed and something ran.
 */
import { relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { changedSince, concernedBy } from './changed.ts';
import { CHECKS, ROOT } from './checks.ts';
import { treeFiles } from './inputs.ts';
import { say } from './report.ts';
import { runTests } from './runner.ts';
import { isTest, readSources } from './sources.ts';
import { BUILDS, gateSuite, usersOf } from './suite.ts';
import { tierOf } from './tiers.ts';
import { onKernel, parseName, resultName, WITH_SANITIZERS } from './variants.ts';

const FLAG = { type: 'boolean' } as const;
const VALUE = { type: 'string' } as const;

async function main(): Promise<boolean> {
  const { values, positionals } = parseArgs({
    args: process.argv.slice(2).map((word) => (word === '--changed' ? '--changed=HEAD' : word)),
    options: {
      slow: FLAG,
      long: FLAG,
      gate: FLAG,
      continue: FLAG,
      sanitizers: FLAG,
      snapshots: FLAG,
      kernel: VALUE,
      changed: VALUE,
    },
    allowPositionals: true,
  });
  const sources = readSources(ROOT, treeFiles(ROOT));
  const tests = sources.tree.filter(isTest);
  const tier = values.long ? 'long' : values.slow ? 'slow' : 'quick';
  const system = values.kernel ? onKernel(values.kernel) : values.sanitizers ? WITH_SANITIZERS : undefined;
  const isAffordable = (file: string): boolean => tier === 'long' || tierOf(file) !== 'long';

  function namedBy(word: string): string[] {
    const path = relative(ROOT, resolve(ROOT, word));
    if (tests.includes(parseName(path).file)) return [path];
    const found = tests.filter((file) => file.startsWith(path));
    if (found.some(isAffordable)) return found.filter(isAffordable);
    throw new Error(
      found.length > 0
        ? `${word} has only long tests. Run 'npm run test:long -- ${word}'.`
        : `no test file has a path that begins with ${word}.`,
    );
  }

  function chosen(): string[] {
    if (positionals.length > 0) return [...new Set(positionals.flatMap(namedBy))];
    if (values.gate) return gateSuite(ROOT);
    if (system) return tests.filter(system.suits);
    if (values.snapshots) return usersOf(sources, 'test/snapshot.ts');
    const checks = tier === 'quick' ? CHECKS.map(({ name }) => name) : [];
    return [...checks, ...tests.filter((file) => tierOf(file) === tier)];
  }

  let names = chosen();
  if (values.changed !== undefined) {
    const changed = changedSince(ROOT, values.changed);
    const concerns = concernedBy(sources, changed);
    const edited =
      positionals.length > 0 ? [] : tests.filter((file) => changed.includes(file) && isAffordable(file));
    names = [...new Set([...names.filter((name) => concerns(parseName(name).file)), ...edited])];
    say(
      `Changed since ${values.changed}: ${changed.length} files. They concern ${names.length} checks and test files.`,
    );
    if (names.length === 0) return true;
  }
  const isWholeTier = positionals.length === 0 && !system && !values.snapshots;
  const builds = BUILDS[values.gate ? 'gate' : tier];
  return runTests({
    names: system ? names.map((file) => resultName(file, system)) : names,
    environment: { ...process.env, ...(values.snapshots && { ARCTIC_WRITE_SCREENS: '1' }) },
    reuse: values.continue === true,
    ...(isWholeTier && builds && { builds }),
  });
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  process.stderr.write(`test: ${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 2;
}
