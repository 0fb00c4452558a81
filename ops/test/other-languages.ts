/** Formatters and linters for the files that Biome and the type check leave out: C, C++, shell and plain JavaScript. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { treeFiles } from './inputs.ts';

interface Tool {
  readonly program: string;
  readonly files: RegExp;
  /** The arguments that report faults, and those that mend them. */
  readonly check: readonly string[];
  readonly write?: readonly string[];
}

const C = /\.(cc|c|h)$/;
const SHELL = /\.sh$/;
const SCRIPT = /\.[cm]?js$/;
/** cppcheck keeps its findings there, and analyzes only the files whose text or headers have changed. */
const CPPCHECK_CACHE = '.lab/cppcheck';

const UNCHECKED = readFileSync(new URL('unchecked-files.txt', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => /^[^#]/.test(line));

const CPPCHECK = [
  ...['--quiet', '--error-exitcode=1', '--language=c++', '--std=c++17', '--library=posix', '--inline-suppr'],
  '--enable=warning,performance,portability',
  `--cppcheck-build-dir=${CPPCHECK_CACHE}`,
  // One configuration, not one for each #ifdef.
  '-D__linux__',
  // cppcheck also reports on the headers that a file includes.
  ...UNCHECKED.filter((file) => file.endsWith('.h')).map((file) => `--suppress=*:${file}`),
];

const TOOLS: readonly Tool[] = [
  { program: 'clang-format', files: C, check: ['--dry-run', '--Werror'], write: ['-i'] },
  { program: 'cppcheck', files: C, check: CPPCHECK },
  { program: 'shfmt', files: SHELL, check: ['-i', '2', '-ci', '-d'], write: ['-i', '2', '-ci', '-w'] },
  { program: 'shellcheck', files: SHELL, check: [] },
];

const checkedFiles = (root: string): string[] =>
  treeFiles(root).filter(
    (path) => [C, SHELL, SCRIPT].some((kind) => kind.test(path)) && !UNCHECKED.includes(path),
  );

/** Runs each tool on its files. `missing`: the programs that this host lacks. */
function runTools(root: string, files: readonly string[], mode: 'check' | 'write') {
  const faults: string[] = [];
  const missing: string[] = [];
  for (const { program, files: kind, [mode]: argv } of TOOLS) {
    const own = files.filter((file) => kind.test(file));
    if (argv === undefined || own.length === 0) continue;
    const { status, stdout, stderr, error } = spawnSync(program, [...argv, ...own], {
      cwd: root,
      encoding: 'utf8',
    });
    if (error !== undefined && 'code' in error && error.code === 'ENOENT') missing.push(program);
    else if (status !== 0) faults.push(`${program}:\n${error?.message ?? `${stdout}${stderr}`.trim()}`);
  }
  return { faults, missing };
}

const lacks = (programs: readonly string[]): string =>
  `this host lacks ${programs.join(', ')}; 'node ops/setup/prepare.mjs lint' installs them`;

export function checkOtherLanguages(root: string): { passed: boolean; skipped?: boolean; report: string } {
  const files = checkedFiles(root);
  mkdirSync(join(root, CPPCHECK_CACHE), { recursive: true });
  const { faults, missing } = runTools(root, files, 'check');
  for (const file of files.filter((one) => SCRIPT.test(one)))
    if (!/^(#!.*\n)?\/\/ @ts-check\n/.test(readFileSync(join(root, file), 'utf8')))
      faults.push(`${file} escapes the type check: write it in TypeScript, or begin it with '// @ts-check'`);
  if (faults.length > 0)
    return { passed: false, report: [...faults, "'npm run format' mends the format."].join('\n') };
  if (missing.length > 0) return { passed: true, skipped: true, report: lacks(missing) };
  return { passed: true, report: `${files.length} files` };
}

/** Returns the reasons for files that were not formatted. */
export function formatOtherLanguages(root: string): string[] {
  const { faults, missing } = runTools(root, checkedFiles(root), 'write');
  return missing.length > 0 ? [...faults, lacks(missing)] : faults;
}
