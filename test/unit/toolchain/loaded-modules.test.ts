/** Which results an edit of a test's helper outdates. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import t from 'tap';
import { put } from '../../../ops/package/tree.ts';
import { ROOT } from '../../../ops/test/checks.ts';
import { readInputs, treeFiles } from '../../../ops/test/inputs.ts';
import { helperFinder, isHelper } from '../../../ops/test/loaded-modules.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const [A, B] = ['test/a/one.test.ts', 'test/b/two.test.ts'];
/** Each file with its text, and the tests that depend on it. */
const TREE = [
  [A, "import './scene.ts';", [A]],
  [B, "import './scene.ts'; spawn(join(ROOT, 'test', 'c', 'tool.ts')); sh('node test/c/shell.ts 1');", [B]],
  ['test/a/scene.ts', "import '../c/deep.ts';", [A]],
  ['test/c/deep.ts', "import '../a/scene.ts';", [A]],
  ['test/b/scene.ts', '', [B]],
  ['test/c/tool.ts', '', [B]],
  ['test/c/shell.ts', '', [B]],
  ['test/c/unused.ts', '', []],
  ['test/c/traffic.py', '', [A, B]],
  ['test/c/server-process.ts', "import './served.ts';", [A, B]],
  ['test/c/served.ts', '', [A, B]],
  ['ops/bench.ts', "import '../test/c/benched.ts';", [A, B]],
  ['test/c/benched.ts', '', [A, B]],
] as const;

t.test('an edit outdates the tests that can load the file, and no others', async (t) => {
  const root = temporaryDirectory(t);
  for (const [path, text] of TREE) put(join(root, path), text);
  for (const [path, , wanted] of TREE) {
    const before = readInputs(root, {});
    appendFileSync(join(root, path), ' ');
    const after = readInputs(root, {});
    t.same(
      [A, B].filter((name) => before(name) !== after(name)),
      wanted,
      path,
    );
  }
});

t.test('every helper that the bundler loads in this tree is found', async (t) => {
  const tree = treeFiles(ROOT);
  const helpersOf = helperFinder(ROOT, tree);
  const modules = tree.filter((path) => /^test\/.*\.ts$/.test(path));
  const { metafile } = await build({
    absWorkingDir: ROOT,
    stdin: { contents: modules.map((path) => `import './${path}';`).join(''), resolveDir: ROOT },
    bundle: true,
    format: 'esm',
    packages: 'external',
    metafile: true,
    write: false,
  });
  const loads = Object.entries(metafile.inputs)
    .filter(([file]) => file !== '<stdin>')
    .flatMap(([file, { imports }]) =>
      imports.filter(({ path }) => isHelper(path)).map(({ path }) => [file, path] as const),
    );
  t.ok(loads.length > 500);
  t.same(
    loads.filter(([file, helper]) => !helpersOf([file]).includes(helper)),
    [],
  );
});
