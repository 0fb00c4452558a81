/** The digest of the files and variables that can change the result of a test. */
import { hash } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { CASES_FILE } from './cases.ts';
import { isDocument, isHelper, isTest, readSources } from './sources.ts';

const GENERATED = /(^|\/)(\.git|\.lab|\.tap|build|coverage|dist|node_modules)$|\.(log|tsbuildinfo)$/;

/** The variables that choose other seeds, sizes or programs for a test. */
const SETTINGS =
  /^(ARCTIC|CLUSTER|DIRECT|ENGINE|FUZZ|RELAY|TAP)_|_(RELEASE|MS)$|^(CXX|CXXFLAGS|NODE_OPTIONS|SEEDS|TZ)$/;
/** These differ from run to run, and change no result. */
const PLACES = /^ARCTIC_(CACHE|TEST_\w+)$|^TAP_TIMEOUT$/;

const isSetting = (name: string): boolean => SETTINGS.test(name) && !PLACES.test(name);

/** An environment in which every test has its usual seeds and sizes. */
export const withoutSettings = (environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(environment).filter(([name]) => !isSetting(name)));

/** The files of the tree, as sorted paths from the root. */
export function treeFiles(root: string, directory = ''): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true })
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (GENERATED.test(path)) return [];
      return entry.isDirectory() ? treeFiles(root, path) : [path];
    })
    .sort();
}

function digestOf(file: string): string {
  const stats = lstatSync(file);
  const content = stats.isSymbolicLink() ? readlinkSync(file) : readFileSync(file);
  return `${stats.mode & 0o100} ${hash('sha256', content)}`;
}

/** A check, and a test of the toolchain, reads every file. */
export const readsWholeTree = (file: string): boolean =>
  !isTest(file) || file.startsWith('test/unit/toolchain/');

/**
 * Reads the tree, and gives the digest for the name of a result. A test may start or read any file, so its inputs are the whole
 * tree except for the other tests and their helpers, the stored cases, and the documents if it names none.
 */
export function readInputs(root: string, environment: NodeJS.ProcessEnv): (name: string) => string {
  const tree = treeFiles(root);
  const digests = new Map(tree.map((path) => [path, digestOf(join(root, path))]));
  const settings = Object.entries(environment)
    .filter(([name]) => isSetting(name))
    .sort();
  const over = (files: readonly string[]): string =>
    hash('sha256', JSON.stringify([settings, files.map((path) => [path, digests.get(path)])]));
  const { loadedBy, readsDocuments } = readSources(root, tree);
  const withHelpers = (files: readonly string[]): string =>
    over([...files, ...loadedBy(files).filter(isHelper)]);
  const isShared = (path: string) =>
    !(isTest(path) || isHelper(path) || isDocument(path) || path === CASES_FILE);
  const [whole, shared, documents] = [
    over(tree),
    withHelpers(tree.filter(isShared)),
    over(tree.filter(isDocument)),
  ];
  return (name) => {
    const [file = ''] = name.split(' ');
    const own = readsWholeTree(file)
      ? whole
      : [shared, withHelpers([file]), readsDocuments(file) && documents];
    return hash('sha256', JSON.stringify([name, own]));
  };
}
