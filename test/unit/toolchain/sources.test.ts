/** Which results an edit outdates, and which tests it concerns. */
import { execFileSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import t from 'tap';
import { put } from '../../../ops/package/tree.ts';
import { changedSince, concernedBy } from '../../../ops/test/changed.ts';
import { ROOT } from '../../../ops/test/checks.ts';
import { readInputs, treeFiles } from '../../../ops/test/inputs.ts';
import { isHelper, readSources } from '../../../ops/test/sources.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const [A, B] = ['test/a/one.test.ts', 'test/b/two.test.ts'];
/** Each file with its text, and the tests that depend on it. */
const TREE = [
  [A, "import './scene.ts'; import '../../src/advice.ts';\n// See `nat.md`.", [A]],
  ['src/advice.ts', "say('See nat.md');", [A, B]],
  [B, "import './scene.ts'; spawn(join(ROOT, 'test', 'c', 'tool.ts')); sh('node test/c/shell.ts 1');", [B]],
  ['test/a/scene.ts', "import '../c/deep.ts';", [A]],
  ['test/c/deep.ts', "import '../a/scene.ts';", [A]],
  ['test/b/scene.ts', "read(join(DOCS, 'nat.md'));", [B]],
  ['ops/docs/nat.md', '', [B]],
  ['CHANGELOG.md', '', [B]],
  ['ops/test/cases.txt', '', []],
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

t.test('--changed finds the tests that load, start or read a changed file', async (t) => {
  const root = temporaryDirectory(t);
  const [unit, agent, page] = ['test/unit/a.test.ts', 'test/e2e/b.test.ts', 'test/unit/c.test.ts'];
  const files = [
    [unit, "import '../../events/a.ts';\nimport type { B } from '../../src/b.ts';", [unit]],
    [agent, "import '../../ops/lab/agent.ts'; run('traffic.py');", [agent]],
    [page, "read('../../ops/docs/nat.md'); list('../../fixtures/lives');", [page]],
    ['ops/lab/agent.ts', "spawn(join(ROOT, 'cli', 'main.ts'));", [agent]],
    ['cli/main.ts', "import '../events/a.ts'; import('../src/b.ts');", [agent]],
    ['events/a.ts', '', [unit, agent]],
    ['src/b.ts', "import './native/addon.ts';", [agent]],
    ['src/native/addon.ts', '', [agent]],
    ['src/native/relay/loop.h', '', [agent]],
    ['src/console/map.tsx', '', [agent]],
    ['test/e2e/traffic.py', '', [agent]],
    ['fixtures/lives/one.json', '', [page]],
    ['ops/docs/nat.md', '', [page]],
    ['ops/bench/idle.ts', '', []],
    ['package-lock.json', '', [unit, agent, page]],
  ];
  for (const [path, text] of files) put(join(root, path), text);
  const sources = readSources(root, treeFiles(root));
  for (const [path, , wanted] of files)
    t.strictSame([unit, agent, page].filter(concernedBy(sources, [path])), wanted, path);

  const sh = (script) => execFileSync('sh', ['-ec', script], { cwd: root });
  const commit = 'git add -A; git -c user.name=test -c user.email=test@example.com commit -qm change';
  sh(`git init -q -b main; ${commit}; git checkout -qb topic; echo >>src/b.ts; ${commit}`);
  sh('echo >>cli/main.ts; touch new.ts');
  t.strictSame(changedSince(root, 'HEAD'), ['cli/main.ts', 'new.ts']);
  t.strictSame(changedSince(root, 'main'), ['cli/main.ts', 'src/b.ts', 'new.ts']);
  t.throws(() => changedSince(root, '--output=x'), /Name a commit/);
});

// The type check leaves the tests out, so this also finds a broken import in a file that only the soak runs.
t.test('every helper that the bundler loads in this tree is found', async (t) => {
  const tree = treeFiles(ROOT);
  const { loadedBy } = readSources(ROOT, tree);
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
    loads.filter(([file, helper]) => !loadedBy([file]).includes(helper)),
    [],
  );
});
