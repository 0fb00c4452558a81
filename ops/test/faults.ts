/**
 * `npm run test:faults [-- NAME...]`: plants each fault of planted-faults.ts in a copy of the checkout, and runs `npm test -- FILE`
 * there, which bundles `dist` again. The file must pass without the fault, and fail with it.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { ROOT } from './checks.ts';
import { PLANTED_FAULTS, type PlantedFault } from './planted-faults.ts';

const NOT_COPIED = ['.git', '.lab', '.tap', 'node_modules'];

const names = process.argv.slice(2);
const unknown = names.filter((name) => !PLANTED_FAULTS.some((fault) => fault.name === name));
if (unknown.length > 0) {
  process.stderr.write(`ops/test/planted-faults.ts has no fault named ${unknown.join(', ')}\n`);
  process.exit(2);
}
const chosen = PLANTED_FAULTS.filter(({ name }) => names.length === 0 || names.includes(name));
// If this process is killed, the next test run removes a directory of this name.
const copy = mkdtempSync(join(tmpdir(), `arctic-run-${process.pid}-faults-`));
const summary = join(copy, 'summary.txt');

function run(program: string, ...args: readonly string[]) {
  const env = { ...process.env, ARCTIC_TEST_SUMMARY: summary };
  const { status, stdout, stderr } = spawnSync(program, args, { cwd: copy, env, maxBuffer: 2 ** 28 });
  return { passed: status === 0, output: `${stdout}${stderr}` };
}

function runTest(test: string) {
  writeFileSync(summary, '');
  const result = run('npm', 'test', '--silent', '--', test);
  // `FILE > TEST > ASSERTION`. A file that does not compile or load has no such line, and a timeout may come from a busy host.
  const failure = readFileSync(summary, 'utf8')
    .split('\n')
    .map((line) => line.split(' > '))
    .find((path) => path[0] === `failed: ${test}` && path.length > 2 && path.at(-1) !== 'timeout!');
  return { ...result, failedTest: failure?.[1] };
}

function report(passed: boolean, text: string, output = ''): boolean {
  const details = passed ? '' : output.replaceAll(/^(?=.)/gm, '      ');
  process.stdout.write(`${passed ? 'ok  ' : 'FAIL'}  ${text}\n${details}`);
  return passed;
}

function passesControl(test: string): boolean {
  const { passed, output } = runTest(test);
  return report(passed, `control: ${test}`, output);
}

function isCaught({ name, file, text, replacement, test }: PlantedFault): boolean {
  const path = join(copy, file);
  const source = readFileSync(path, 'utf8');
  const parts = source.split(text);
  if (parts.length !== 2) return report(false, `${name}: its text must occur once in ${file}`);
  writeFileSync(path, parts.join(replacement));
  try {
    // A module that does not load would fail any test that starts an agent.
    const loaded = run(process.execPath, '--import=tsx', file);
    if (!loaded.passed) return report(false, `${name}: ${file} does not load`, loaded.output);
    const { failedTest, output } = runTest(test);
    return failedTest === undefined
      ? report(false, `${name}: not caught`, output)
      : report(true, `${name}: caught by "${failedTest}"`);
  } finally {
    writeFileSync(path, source);
  }
}

let caught = 0;
try {
  cpSync(ROOT, copy, { recursive: true, filter: (path) => !NOT_COPIED.includes(relative(ROOT, path)) });
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  // Some tests run an agent without privileges.
  chmodSync(copy, 0o755);
  const passing = [...new Set(chosen.map(({ test }) => test))].filter(passesControl);
  caught = chosen.filter((fault) => passing.includes(fault.test) && isCaught(fault)).length;
} finally {
  rmSync(copy, { recursive: true, force: true });
}
process.stdout.write(`${caught} of ${chosen.length} faults caught\n`);
process.exitCode = caught === chosen.length ? 0 : 1;
