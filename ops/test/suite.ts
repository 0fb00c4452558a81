/** The tests of the release gate and of the soak, by the names that their results have. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../lab/cache.ts';
import { LAST_RELEASE } from '../lab/release.ts';
import { CHECKS } from './checks.ts';
import { GATE_LIST } from './gate-list.ts';
import { readsWholeTree } from './inputs.ts';
import { isTest, type Sources } from './sources.ts';
import { tierOf } from './tiers.ts';
import { AT_FULL_SIZE, resultName, SYSTEMS } from './variants.ts';

export const RESULTS_FILE = join(CACHE, 'results.jsonl');

/** The variables that the runner sets for every test. */
export const RUNNER_SETTINGS: NodeJS.ProcessEnv = { ARCTIC_LAB_RUNTIME: 'dist' };

/** The other builds that these runs need. */
export const BUILDS = {
  quick: undefined,
  slow: [],
  gate: [LAST_RELEASE, 'x64', 'arm64'],
  long: [LAST_RELEASE, 'x64', 'arm64'],
} as const;

/** The files below test/ whose name ends so, as sorted paths from the root. */
export const filesOfTests = (root: string, ending: string): string[] =>
  readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => join('test', name))
    .sort();

export const gateSuite = (root: string): string[] => [
  ...CHECKS.map(({ name }) => name),
  ...filesOfTests(root, '.test.ts').filter((file) => tierOf(file) !== 'long'),
  ...GATE_LIST,
];

const testsOf = ({ tree }: Sources): string[] => tree.filter((file) => isTest(file) && !readsWholeTree(file));

/** The test files that load this module. */
export const usersOf = (sources: Sources, module: string): string[] =>
  testsOf(sources).filter((file) => sources.loadedBy([file]).includes(module));

/** The files that take other seeds. */
export const searches = (sources: Sources): string[] => usersOf(sources, 'test/seeds.ts');

/** The files that `.ci/run` leaves out, and the variants of all files. */
export function soakSuite(sources: Sources): string[] {
  const files = testsOf(sources);
  const grows = (file: string): boolean =>
    sources
      .loadedBy([file])
      .some((one) => one.startsWith('test/') && /ARCTIC_LONG/.test(sources.codeOf(one)));
  return [
    ...files.filter((file) => tierOf(file) === 'long'),
    ...files.filter(grows).map((file) => resultName(file, AT_FULL_SIZE)),
    ...SYSTEMS.flatMap((system) => files.filter(system.suits).map((file) => resultName(file, system))),
  ];
}
