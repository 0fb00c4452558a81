/** Everything that `npm run test:long -- --all` runs, by the names that its results have. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../lab/cache.ts';
import { KERNELS } from '../lab/kernels/suites.ts';
import { CHECKS } from './checks.ts';

export const RESULTS_FILE = join(CACHE, 'results.jsonl');

export const SANITIZERS = 'the sanitizers';
export const kernelStage = (version: string): string => `Linux ${version}`;

/** The variables that the runner sets for every test. `all` gives each search all its seeds. */
export const runnerSettings = (all: boolean): NodeJS.ProcessEnv => ({
  ARCTIC_LAB_RUNTIME: 'dist',
  ...(all ? { ARCTIC_LONG: '1' } : {}),
});

/** The files below test/ whose name ends so, as sorted paths from the root. */
export const filesOfTests = (root: string, ending: string): string[] =>
  readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => join('test', name))
    .sort();

/** The stages come first and in a row, so that each part of the suite gets at most one. */
export const wholeSuite = (root: string): string[] => [
  SANITIZERS,
  ...Object.keys(KERNELS).map(kernelStage),
  ...CHECKS.map(({ name }) => name),
  ...filesOfTests(root, '.test.ts'),
];

/** `part`: such as `2/6`. The parts of one count have each name exactly once. */
export function partOf(names: readonly string[], part: string): string[] {
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(part)?.map(Number) ?? [];
  if (number < 1 || number > count) throw new Error(`--part=${part} is not a part such as 2/6.`);
  return names.filter((_, at) => at % count === number - 1);
}
