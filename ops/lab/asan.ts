/**
 * `asan.ts FILE...` runs test files with add-ons that have AddressSanitizer and UndefinedBehaviorSanitizer, and prints their TAP.
 * The test runner calls it. The files run in a copy of this tree. Needs g++ with libasan and libubsan; installs patchelf if it is missing.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileProgram } from './compiler.ts';
import { installPackages } from './packages.ts';

const ROOT = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const LEFT_OUT = ['.git', '.lab', '.tap', 'node_modules', join('src', 'native', 'build')];
const FLAGS = [
  '-shared',
  '-fPIC',
  '-std=c++17',
  '-g',
  '-O1',
  '-fno-omit-frame-pointer',
  '-fvisibility=hidden',
];
/** Of one file. With ARCTIC_LONG, 200 crashes take a quarter of an hour on a busy machine. */
const LIMIT_S = 3_600;
const SHOWN = 6_000;

/** The add-ons and their sources, as binding.gyp has them. */
function addOns(native: string): readonly (readonly [name: string, sources: readonly string[]])[] {
  const targets = readFileSync(join(native, 'binding.gyp'), 'utf8').matchAll(
    /"target_name": "(\w+)",\s*"sources": \[([^\]]*)\]/g,
  );
  return [...targets].map(([, name = '', list = '']) => [
    `${name}.node`,
    [...list.matchAll(/"([^"]+)"/g)].map(([, source = '']) => join(native, source)),
  ]);
}

function build(native: string): void {
  const release = join(native, 'build', 'Release');
  mkdirSync(release, { recursive: true });
  const headers = join(dirname(dirname(process.execPath)), 'include', 'node');
  for (const [name, sources] of addOns(join(ROOT, 'src', 'native'))) {
    const flags = [
      ...FLAGS,
      '-fsanitize=address,undefined',
      '-D_GNU_SOURCE',
      '-DNAPI_VERSION=8',
      `-I${headers}`,
    ];
    compileProgram('g++', flags, sources, join(release, name));
  }
}

function copyTree(target: string): void {
  const left = new Set(LEFT_OUT.map((path) => join(ROOT, path)));
  cpSync(ROOT, target, { recursive: true, filter: (path) => !left.has(path) });
  symlinkSync(join(ROOT, 'node_modules'), join(target, 'node_modules'));
  build(join(target, 'src', 'native'));
}

/**
 * A node that loads the sanitizer's runtime before anything else, by its own binary: an environment would have to come through every lab,
 * shell and agent, and would slow down curl and nft, too. Answers its path.
 */
function sanitizedNode(directory: string, log: string): string {
  const installed = dirname(dirname(process.execPath));
  const node = join(directory, 'bin', 'node');
  mkdirSync(dirname(node), { recursive: true });
  copyFileSync(process.execPath, node);
  chmodSync(node, 0o755);
  symlinkSync(join(installed, 'include'), join(directory, 'include'));
  const source = join(directory, 'options.c');
  // Node gives nothing back at its end, and makes stacks of its own; this library comes before the runtime.
  const address = `verify_asan_link_order=0:detect_leaks=0:detect_stack_use_after_return=0:log_path=${log}`;
  writeFileSync(
    source,
    `const char *__asan_default_options(void) { return "${address}"; }
const char *__ubsan_default_options(void) { return "print_stacktrace=1:log_path=${log}"; }
`,
  );
  const options = join(directory, 'options.so');
  execFileSync('gcc', ['-shared', '-fPIC', '-o', options, source]);
  const runtime = realpathSync(
    execFileSync('g++', ['-print-file-name=libasan.so'], { encoding: 'utf8' }).trim(),
  );
  execFileSync('patchelf', ['--add-needed', options, '--add-needed', runtime, node]);
  return node;
}

/** Removes the reports it answers. */
function takeReports(directory: string): string {
  return readdirSync(directory)
    .map((name) => {
      const text = readFileSync(join(directory, name), 'utf8');
      rmSync(join(directory, name));
      return text;
    })
    .join('\n');
}

/** Waits for the write, because the next test blocks this process. */
const print = (text: string) => new Promise((written) => process.stdout.write(`${text}\n`, written));

const tests = process.argv.slice(2);
if (tests.length === 0) {
  console.error("no test file was given. To run the usual files, use 'npm test -- --sanitizers'.");
  process.exit(2);
}
const scratch = mkdtempSync(join(tmpdir(), 'arctic-asan-'));
const tree = join(scratch, basename(ROOT));
const reports = join(scratch, 'reports');
try {
  if (spawnSync('patchelf', ['--version']).status !== 0) {
    installPackages(['patchelf']);
  }
  mkdirSync(reports);
  // An agent without privileges reports, too.
  chmodSync(reports, 0o1777);
  chmodSync(scratch, 0o755);
  copyTree(tree);
  const node = sanitizedNode(join(scratch, 'node'), join(reports, 'report'));
  for (const test of tests) {
    const name = `${test} with sanitizers`;
    await print(`# Subtest: ${name}`);
    const begun = Date.now();
    const { status, stdout, stderr } = spawnSync(node, ['--import=tsx', test], {
      cwd: tree,
      encoding: 'utf8',
      maxBuffer: 1 << 28,
      timeout: LIMIT_S * 1_000,
      env: {
        ...process.env,
        TAP_TIMEOUT: String(LIMIT_S - 60),
        PATH: `${dirname(node)}:${process.env['PATH'] ?? ''}`,
      },
    });
    const report = takeReports(reports);
    const verdict = status === 0 && report === '' ? 'ok' : 'not ok';
    if (verdict !== 'ok') console.error(report.slice(0, SHOWN) || stderr.slice(-SHOWN));
    await print(stdout.replaceAll(/^/gm, '    '));
    await print(`${verdict} 1 - ${name} # time=${Date.now() - begun}ms`);
    if (verdict !== 'ok') process.exitCode = 1;
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
