/** Each file of a shared process has its own result, and none runs twice. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/test/checks.ts';
import { createChildren } from '../../../ops/test/children.ts';
import { compile } from '../../../ops/test/compile.ts';
import { groupsOf } from '../../../ops/test/groups.ts';
import { BATCH_SCRIPT, createJobs } from '../../../ops/test/jobs.ts';

const FILES = {
  sets: [
    "process.env.ARCTIC_LEFT = '1'; t.test('a', async (t) => t.pass()); t.test('b', async (t) => t.pass());",
    true,
  ],
  fails: ["await t.test('a', async (t) => t.fail());", false],
  reads: ["t.test('a', async (t) => t.equal(process.env.ARCTIC_LEFT, undefined));", true],
  leaks: ["globalThis.leaked = true; t.test('a', async (t) => t.pass());", true],
  suffers: ["t.test('a', async (t) => t.notOk(globalThis.leaked));", false],
  throws: ["(await import('node:fs')).closeSync(2); throw new Error('while loading');", false],
  empty: ['', false],
  exits: ["await t.test('a', async (t) => t.pass()); process.kill(process.pid, 'SIGKILL');", false],
  later: ["t.test('a', (t) => setTimeout(() => { t.pass(); t.end(); }, 20));", true],
};

t.test('each file of a batch has its own result, also after one has ended the process', async (t) => {
  mkdirSync(join(ROOT, '.lab'), { recursive: true });
  const compiled = mkdtempSync(join(ROOT, '.lab', `arctic-run-${process.pid}-`));
  t.teardown(() => rmSync(compiled, { recursive: true, force: true }));
  const files = Object.entries(FILES).map(([name, [code]]) => {
    const path = join(compiled, `${name}.test.ts`);
    writeFileSync(path, `import t from 'tap';\n${code}`);
    return relative(ROOT, path);
  });
  await compile(ROOT, [...files, BATCH_SCRIPT], compiled);
  const [passed, failed] = [{}, []];
  const short = (name) => basename(name, '.test.ts');
  const jobs = createJobs(
    { environment: process.env, compiled, inputsOf: String, onFailure: (name) => failed.push(short(name)) },
    {
      children: createChildren(ROOT),
      report: { file() {}, step() {} },
      results: { note: (result) => Object.assign(passed, { [short(result.name)]: result.passed }) },
    },
  );
  await jobs.runTests(files);
  t.strictSame(passed, Object.fromEntries(Object.entries(FILES).map(([name, [, passes]]) => [name, passes])));
  t.strictSame(failed, ['fails', 'suffers', 'throws', 'exits']);
});

t.test('only small files and the files of one system share a process', async (t) => {
  const [a, b, agent, other] = ['unit/a', 'simulation/b', 'e2e/c', 'e2e/d'].map(
    (name) => `test/${name}.test.ts`,
  );
  const [seeded, ...emulated] = [`${a} with SEEDS=7`, `${agent} on Linux 6.1`, `${other} on Linux 6.1`];
  t.strictSame(groupsOf([a, agent, emulated[0], seeded, b, other, emulated[1]]), [
    [a, b],
    [agent],
    emulated,
    [seeded],
    [other],
  ]);
});
