/** Finds the helpers of test/ that a file can load. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const isTest = (path: string): boolean => path.endsWith('.test.ts');

/** The runner compiles the programs of all tests in every run, so they are not helpers. */
export const isHelper = (path: string): boolean =>
  path.startsWith('test/') && path.endsWith('.ts') && !isTest(path) && !path.endsWith('-process.ts');

const CODE = /\.(ts|[cm]?js|sh|py)$|^package\.json$/;
/** A string that ends in a module's name, or a path from the root anywhere in the text. */
const MODULE = /[\w./-]+\.ts(?=['"`])|\btest\/[\w./-]+\.ts\b/g;

/** A name that is not a path from its own file stands for every helper whose path ends in it. */
export function helperFinder(root: string, tree: readonly string[]): (from: readonly string[]) => string[] {
  const files = new Set(tree);
  const helpers = tree.filter(isHelper);
  const named = new Map<string, readonly string[]>();

  function resolve(file: string, name: string): string[] {
    const path = join(dirname(file), name);
    if (name.startsWith('.') && files.has(path)) return isHelper(path) ? [path] : [];
    const ending = name.replace(/^[./]+/, '');
    return helpers.filter((helper) => helper.endsWith(ending));
  }

  for (const file of tree.filter((path) => CODE.test(path))) {
    const names = readFileSync(join(root, file), 'utf8').match(MODULE) ?? [];
    named.set(
      file,
      names.flatMap((name) => resolve(file, name)),
    );
  }

  return (from) => {
    const reached = new Set(from);
    for (const file of reached) for (const helper of named.get(file) ?? []) reached.add(helper);
    return helpers.filter((helper) => reached.has(helper));
  };
}
