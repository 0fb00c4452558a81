/** Everything that `npm run test:long -- --all` runs, by the names that its results have. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../lab/cache.ts';
import { CHECKS } from './checks.ts';
import { resultName, VARIANTS } from './variants.ts';

export const RESULTS_FILE = join(CACHE, 'results.jsonl');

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

export function wholeSuite(root: string): string[] {
  const files = filesOfTests(root, '.test.ts');
  return [
    ...CHECKS.map(({ name }) => name),
    ...files,
    ...VARIANTS.flatMap((variant) => files.filter(variant.needs).map((file) => resultName(file, variant))),
  ];
}

/** `part`: such as `2/6`. The parts of one count have each name exactly once. */
export function partOf(names: readonly string[], part: string): string[] {
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(part)?.map(Number) ?? [];
  if (number < 1 || number > count) throw new Error(`--part=${part} is not a part such as 2/6.`);
  return names.filter((_, at) => at % count === number - 1);
}
