/** Finds exports that nothing uses. A test alone does not keep an export of the product alive. */
import { dirname, join } from 'node:path';

const DECLARATION = /^export (?:async |abstract )*(?:function\*?|const|let|class|interface|type) (\w+)/gm;
const COMMENT = /^\s*(?:\/\*[\s\S]*?\*\/|\/\/.*)/gm;
const RELATIVE_PATH = /'(\.{1,2}\/[^'\n]+)'/g;

const isProduct = (path: string): boolean => /^(events|projections|src|cli)\//.test(path);

/** `sources`: the text of every module by its path. An export lives if its own module or an importer of that module names it. */
export function deadExports(sources: ReadonlyMap<string, string>): string[] {
  const modules = [...sources].map(([path, text]) => {
    const code = text.replaceAll(COMMENT, '');
    return {
      path,
      declared: [...code.matchAll(DECLARATION)].map(([, name = '']) => name),
      words: new Set(code.replaceAll(DECLARATION, '').match(/\w+/g)),
      imports: new Set([...code.matchAll(RELATIVE_PATH)].map(([, to = '']) => join(dirname(path), to))),
    };
  });
  return modules.flatMap(({ path, declared }) => {
    const users = modules.filter(
      (user) =>
        user.path === path || (user.imports.has(path) && !(isProduct(path) && user.path.startsWith('test/'))),
    );
    return declared
      .filter((name) => !users.some(({ words }) => words.has(name)))
      .map((name) => `${path}: ${name} is not used${isProduct(path) ? ' outside tests' : ''}`);
  });
}
