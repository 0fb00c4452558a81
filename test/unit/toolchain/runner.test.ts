/** The runner's record of results, its pool, and the cache of builds. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, chmodSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { ROOT } from '../../../ops/test/checks.ts';
import { readInputs, treeFiles } from '../../../ops/test/inputs.ts';
import { runPool } from '../../../ops/test/pool.ts';
import { openResults } from '../../../ops/test/results.ts';
import { temporaryDirectory } from '../events/given-log.ts';

const NAMES = ['test/a.test.ts', 'test/b.test.ts', 'test/unit/toolchain/c.test.ts', 'types'];

function tree(t) {
  const root = temporaryDirectory(t);
  execFileSync('mkdir', ['-p', 'src', 'dist', 'test/unit/toolchain'], { cwd: root });
  for (const path of [...NAMES.slice(0, 3), 'test/helper.ts', 'src/main.ts', 'README.md'])
    writeFileSync(join(root, path), path.endsWith('.test.ts') ? "import './helper.ts';" : path);
  return root;
}

t.test('a result is void after a change of anything that the test could read', async (t) => {
  const root = tree(t);
  function voidedBy(change, environment = {}) {
    const before = readInputs(root, {});
    change();
    const after = readInputs(root, environment);
    return NAMES.filter((name) => before(name) !== after(name));
  }
  const edit = (path) => () => appendFileSync(join(root, path), '.');
  for (const path of ['src/main.ts', 'src/new.ts', 'test/helper.ts'])
    t.same(voidedBy(edit(path)), NAMES, path);
  t.same(voidedBy(edit('README.md')), NAMES.slice(2));
  t.same(
    voidedBy(() => chmodSync(join(root, 'src/main.ts'), 0o755)),
    NAMES,
  );
  t.same(voidedBy(edit('test/a.test.ts')), NAMES.toSpliced(1, 1));
  t.same(voidedBy(edit('dist/main.js')), []);
  t.same(
    voidedBy(() => {}, { SEEDS: '3+' }),
    NAMES,
  );
  t.same(
    voidedBy(() => {}, { ARCTIC_TEST_SUMMARY: '/tmp/a', PWD: '/b' }),
    [],
  );
});

t.test('every variable that a test reads counts as an input', async (t) => {
  const root = tree(t);
  const sources = treeFiles(ROOT, 'test').filter((path) => path.endsWith('.ts'));
  const read = sources.flatMap((path) =>
    [...readFileSync(join(ROOT, path), 'utf8').matchAll(/process\.env(?:\['|\.)([A-Z]\w+)/g)].map(
      ([, name]) => name,
    ),
  );
  // The runner or the test itself sets these, or they only say where things are.
  const PLACES =
    /^(ARCTIC_TEST_\w+|ARCTIC_CACHE|DEBIAN_MIRROR\w*|HOME|PATH|TMPDIR|XDG_\w+|DATA_DIR|CONFIG_DIR|PARENT_INTERFACE)$/;
  const plain = readInputs(root, {})(NAMES[0]);
  t.same(
    [...new Set(read)].filter(
      (name) => !PLACES.test(name) && readInputs(root, { [name]: '1' })(NAMES[0]) === plain,
    ),
    [],
  );
});

t.test('the last result decides, and the longest file starts first', async (t) => {
  const file = join(temporaryDirectory(t), 'results.jsonl');
  const first = openResults(file);
  const note = (name, passed, ms) => first.note({ name, inputs: `of ${name}`, passed, ms, cpuMs: 1 });
  note('short', true, 10);
  appendFileSync(file, '\n{"name":"torn","inp');
  note('long', true, 900);
  note('flaky', true, 500);
  note('flaky', false, 1);
  note('edited', true, 20);
  t.equal(
    first.withdrawStale((name) => (name === 'edited' ? 'other' : `of ${name}`)),
    1,
  );
  const names = ['short', 'edited', 'flaky', 'long', 'new'];
  const second = openResults(file);
  t.same(
    names.filter((name) => second.hasPassed(`of ${name}`)),
    ['short', 'long'],
  );
  t.notOk(openResults(file, 'another kernel').hasPassed('of long'));
  t.same(second.longestFirst(names.map((name) => [name])).flat(), names.toReversed());
});

t.test('the pool adds jobs only while cores are idle', async (t) => {
  for (const [idle, expected] of [
    [0.1, 2],
    [1.5, 5],
  ]) {
    const started = [];
    let [now, most] = [0, 0];
    const jobs = Array.from({ length: 9 }, (_, at) => async () => {
      started.push(at);
      now += 1;
      most = Math.max(most, now);
      for (let left = 20; left > 0; left -= 1) await turn();
      now -= 1;
    });
    await runPool(
      jobs.map((run) => ({ run })),
      { min: 2, max: 5, idleCores: () => turn(idle) },
    );
    t.same([most, now, started], [expected, 0, [...jobs.keys()]]);
  }
});

t.test('a job that needs every core runs with no other', async (t) => {
  const log = [];
  const job = (name, alone) => ({
    alone,
    async run() {
      log.push(`+${name}`);
      await turn();
      log.push(`-${name}`);
    },
  });
  await runPool([job('a'), job('b', true), job('c'), job('d')], { min: 3, max: 3, idleCores: () => turn(0) });
  t.equal(log.join(' '), '+a -a +b -b +c +d -c -d');
});

t.test('the cache compiles a source again only after a change, and drops unused entries', async (t) => {
  const directory = temporaryDirectory(t);
  const cache = join(directory, 'cache');
  process.env['ARCTIC_CACHE'] = cache;
  const { CACHE, cached, pruneCache } = await import('../../../ops/lab/cache.ts');
  assert.equal(CACHE, cache, "this test must not prune the host's cache");
  const { compileProgram } = await import('../../../ops/lab/compiler.ts');
  const entries = () => readdirSync(cache).filter((name) => !name.endsWith('.lock')).length;
  writeFileSync(
    join(directory, 'main.c'),
    '#include "value.h"\nint puts(const char*);\nint main() { puts(VALUE); }\n',
  );
  function printed(value, ...flags) {
    writeFileSync(join(directory, 'value.h'), `#define VALUE "${value}"\n`);
    const program = compileProgram('gcc', flags, [join(directory, 'main.c')], join(directory, 'program'));
    return `${execFileSync(program).toString().trim()} ${entries()}`;
  }
  t.same(
    [printed('a'), printed('a'), printed('b'), printed('b', '-O1'), printed('a')],
    ['a 1', 'a 1', 'b 2', 'b 3', 'a 3'],
  );
  t.throws(() => cached('broken', [], () => JSON.parse('')), /JSON/);
  t.equal(entries(), 3, 'a failed build leaves no entry');

  writeFileSync(join(cache, 'foreign.lock'), '');
  pruneCache(Date.now() + 29 * 86_400_000);
  t.equal(entries(), 3);
  pruneCache(Date.now() + 31 * 86_400_000);
  t.same([entries(), existsSync(join(cache, 'foreign.lock'))], [0, true]);
});
