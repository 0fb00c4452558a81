/** Finds the files that a test loads or starts, from the text of the tree. It may find too many, and never runs any code. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const isTest = (path: string): boolean => path.endsWith('.test.ts');

/** A module of test/ that only some tests load. */
export const isHelper = (path: string): boolean =>
  path.startsWith('test/') && path.endsWith('.ts') && !isTest(path) && !path.endsWith('-process.ts');

export const isDocument = (path: string): boolean => path.endsWith('.md') || path.startsWith('ops/docs/');

export const isProduct = (path: string): boolean => /^(cli|events|projections|src)\//.test(path);

export const isCode = (path: string): boolean => /\.(tsx?|[cm]?js|sh|py)$|^package\.json$/.test(path);

/** A string that ends in a module's name, or a path from the root anywhere in the text. */
const MODULE = /[\w./-]+\.(?:tsx?|mjs)(?=['"`])|\btest\/[\w./-]+\.ts\b/g;
const NOT_RUN = /^\s*(?:\/\/|\/?\*).*|^(?:import|export) type [^;]*;/gm;
/** The product names pages in its messages, but reads none. */
const DOCUMENT = /\.md['"`]|ops\/docs/;

export interface Sources {
  readonly tree: readonly string[];
  /** The code of a file without its comments, or '' for a file that is not code. */
  codeOf(file: string): string;
  /** These files, and all that they can load or start. */
  loadedBy(files: readonly string[]): string[];
  readsDocuments(test: string): boolean;
}

export function readSources(root: string, tree: readonly string[]): Sources {
  const files = new Set(tree);
  const modules = tree.filter((path) => isCode(path) && !isTest(path));
  const code = new Map<string, string>();
  const named = new Map<string, readonly string[]>();

  function codeOf(file: string): string {
    if (!code.has(file) && isCode(file) && files.has(file))
      code.set(file, readFileSync(join(root, file), 'utf8').replaceAll(NOT_RUN, ''));
    return code.get(file) ?? '';
  }

  /** A name that is not a path from its own file stands for every module whose path ends in it. */
  function resolve(file: string, name: string): string[] {
    const path = join(dirname(file), name);
    if (name.startsWith('.') && files.has(path)) return [path];
    if (isProduct(file)) return [];
    const ending = `/${name.replace(/^[./]+/, '')}`;
    return modules.filter((one) => `/${one}`.endsWith(ending));
  }

  function namedBy(file: string): readonly string[] {
    const found =
      named.get(file) ?? (codeOf(file).match(MODULE) ?? []).flatMap((name) => resolve(file, name));
    named.set(file, found);
    return found;
  }

  function loadedBy(from: readonly string[]): string[] {
    const reached = new Set(from);
    for (const file of reached) for (const next of namedBy(file)) reached.add(next);
    return [...reached];
  }

  const readsDocuments = (test: string): boolean =>
    loadedBy([test]).some((file) => isDocument(file) || (!isProduct(file) && DOCUMENT.test(codeOf(file))));

  return { tree, codeOf, loadedBy, readsDocuments };
}
