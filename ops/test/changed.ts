/** Finds the tests that a change concerns. This is a convenience for developers; the release gate relies on inputs.ts. */
import { execFileSync } from 'node:child_process';
import { basename, dirname } from 'node:path';
import { readsWholeTree } from './inputs.ts';
import { isCode, isDocument, isTest, type Sources } from './sources.ts';

/** Files that every test depends on, although none loads them. */
const CONCERNS_ALL = /^(package(-lock)?\.json|tsconfig\.json|\.taprc|ops\/setup\/.*)$/;
const NATIVE = /^src\/native\/.*(?<!\.ts)$/;
const USERS_OF_NATIVE = ['src/native/addon.ts', 'ops/lab/compiler.ts'];
/** Only the agent's bundle holds these, and no module imports them. */
const CONSOLE = /^src\/console\//;
const PROGRAM = 'cli/main.ts';

/** The files that differ from `commit`, with the uncommitted and the new ones. */
export function changedSince(root: string, commit: string): string[] {
  const git = (...argv: string[]): string[] =>
    execFileSync('git', argv, { cwd: root, encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean);
  try {
    const tracked = git(
      'diff',
      '-z',
      '--name-only',
      '--no-renames',
      '--merge-base',
      '--end-of-options',
      commit,
      '--',
    );
    return [...tracked, ...git('ls-files', '-z', '--others', '--exclude-standard')];
  } catch {
    throw new Error(`git cannot compare this tree with '${commit}'. Name a commit, as in --changed=main.`);
  }
}

/** The modules that name a data file, or else the nearest of its folders. */
function readersOf({ tree, codeOf }: Sources, path: string): string[] {
  for (let place = path; place !== '.'; place = dirname(place)) {
    const name = new RegExp(`['"\`/]${basename(place).replaceAll(/\W/g, '\\$&')}['"\`/]`);
    const readers = tree.filter((file) => name.test(codeOf(file)));
    if (readers.length > 0) return readers;
  }
  return [];
}

export function concernedBy(sources: Sources, changed: readonly string[]): (test: string) => boolean {
  if (changed.some((path) => CONCERNS_ALL.test(path))) return () => true;
  const modules = new Set(
    changed.flatMap((path) => {
      if (NATIVE.test(path)) return USERS_OF_NATIVE;
      if (CONSOLE.test(path)) return [path, PROGRAM];
      return isDocument(path) || isTest(path) || (isCode(path) && !/\.(py|sh)$/.test(path))
        ? [path]
        : readersOf(sources, path);
    }),
  );
  const hasDocument = changed.some(isDocument);
  return (test) =>
    (changed.length > 0 && readsWholeTree(test)) ||
    (hasDocument && sources.readsDocuments(test)) ||
    sources.loadedBy([test]).some((file) => modules.has(file));
}
