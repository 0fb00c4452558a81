/**
 * `guest.ts VERSION FILE...` runs test files on a Debian kernel in QEMU and prints their TAP. The test runner calls it.
 *
 * The guest has no disk and no network card, and its clock counts instructions instead of the host's seconds. So the time limits
 * of tests and agents hold unchanged however slow the emulation is, and waiting costs nothing.
 */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { compile } from '../../test/compile.ts';
import { compileTool } from '../build-tools.ts';
import { ROOT } from '../lab.ts';
import { programPath, requirePrograms } from '../packages.ts';
import { debianKernel } from './debian.ts';
import { filesBelow, librariesOf, writeInitramfs } from './initramfs.ts';
import { KERNELS } from './suites.ts';

const QEMU = 'qemu-system-x86_64';
/** Taken from this host; busybox provides the rest. */
const PROGRAMS = [
  'ip',
  'ss',
  'tc',
  'nft',
  'ethtool',
  'nsenter',
  'env',
  'bash',
  'curl',
  'python3',
  'ping',
  'conntrack',
];
/** Packages that stay outside the bundles: SQLite's, and those that tap requires at run time. */
const UNBUNDLED = [
  'better-sqlite3',
  'react-element-to-jsx-string',
  'react',
  'react-is',
  'is-plain-object',
  '@base2',
];
/** The guest's time stamp counter ticks once an instruction. The kernel is told this rate, which is about that of a real core. */
const INSTRUCTIONS_PER_MS = 4_000_000;

/** Python's library, compiled where this host has it so: the guest's files have no dates, and Python would distrust its cache. */
function pythonLibrary(): (readonly [guest: string, host: string])[] {
  const ask = 'import sys, sysconfig; print(sysconfig.get_path("stdlib"), sys.implementation.cache_tag)';
  const [directory = '', tag] = execFileSync(programPath('python3') ?? 'python3', ['-c', ask], {
    encoding: 'utf8',
  })
    .trim()
    .split(' ');
  return filesBelow(directory)
    .filter((path) => /\.(py|so)$/.test(path) && !/\/(test|lib2to3|config-[^/]*)\//.test(path))
    .map((path) => {
      const compiled = path.replace(/([^/]+)\.py$/, `__pycache__/$1.${tag}.pyc`);
      return compiled !== path && existsSync(compiled) ? [`${path}c`, compiled] : [path, path];
    });
}

/** The product, the tests and their programs, at the paths they have on this host. */
function hostFiles(compiled: string, tools: readonly string[]): Map<string, string> {
  const below = (directory: string, pattern = /./) =>
    filesBelow(join(ROOT, directory)).filter((path) => pattern.test(path));
  const programs = new Map([
    ['/usr/bin/node', process.execPath],
    ['/bin/sh', '/bin/sh'],
    ...PROGRAMS.map((name) => [`/usr/bin/${name}`, programPath(name) ?? name] as const),
  ]);
  const addons = below('src/native/build', /Release\/\w+\.node$/);
  const python = pythonLibrary();
  const modules = python.flatMap(([path]) => (path.endsWith('.so') ? path : []));
  const unmoved = [
    ...addons,
    ...librariesOf([...programs.values(), ...addons, ...modules, ...tools]),
    ...below('test', /\.py$/),
    ...UNBUNDLED.flatMap((name) =>
      below(`node_modules/${name}`, /\.js(on)?$|Release\/better_sqlite3\.node$/),
    ),
    ...['dist', 'fixtures', 'ops'].flatMap((directory) => below(directory)),
    // The guest has no compiler.
    ...tools,
    ...filesBelow(compiled),
    join(ROOT, 'package.json'),
    '/etc/protocols',
  ].filter((path) => !path.endsWith('.map'));
  return new Map([...programs, ...python, ...unmoved.map((path) => [path, path] as const)]);
}

/** True when the guest has run all of its plan. Its console goes to stderr. */
async function boot(image: string, initramfs: string): Promise<boolean> {
  const parameters = [
    `console=ttyS0 loglevel=3 panic=-1 tsc=reliable tsc_early_khz=${INSTRUCTIONS_PER_MS}`,
    // Calibrations, self-tests and hardening that would take minutes of emulation.
    'acpi=off nolapic pci=off i8042.nokbd i8042.noaux mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps',
  ].join(' ');
  const qemu = spawn(
    QEMU,
    [
      ...['-nodefaults', '-no-reboot', '-display', 'none', '-m', '3072', '-cpu', 'Westmere,+rdrand'],
      ...['-icount', 'shift=0,sleep=off', '-kernel', image, '-initrd', initramfs, '-append', parameters],
      ...['-serial', 'stdio'],
    ],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  let finished = false;
  for await (const line of createInterface({ input: qemu.stdout })) {
    finished ||= line === '|# finished';
    if (line.startsWith('|')) process.stdout.write(`${line.slice(1)}\n`);
    else if (!finished) process.stderr.write(`${line}\n`);
  }
  return finished;
}

const [version = '', ...tests] = process.argv.slice(2);
const release = KERNELS[version];
if (release === undefined || process.arch !== 'x64' || programPath('apt-get') === undefined) {
  const known = Object.keys(KERNELS).join(', ');
  process.stderr.write(`cannot boot Linux ${version}: the emulator runs ${known}, on Debian for x86-64.\n`);
  process.exit(2);
}
requirePrograms({ [QEMU]: 'qemu-system-x86' });
const kernel = debianKernel(release);
// Named so that the test runner removes it when this process was killed.
const work = mkdtempSync(join(ROOT, '.lab', `arctic-run-${process.pid}-`));
try {
  const helpers = filesBelow(join(ROOT, 'test')).filter((path) => path.endsWith('-process.ts'));
  await compile(ROOT, [...tests, ...helpers], work);
  const files = hostFiles(work, [await compileTool('linkemulator')]);
  for (const path of filesBelow(kernel.root)) files.set(path.slice(kernel.root.length), path);
  writeFileSync(join(work, 'plan'), [ROOT, work, ...tests, ''].join('\n'));
  files.set('/plan', join(work, 'plan')).set('/init', join(import.meta.dirname, 'init.sh'));
  writeInitramfs(join(work, 'initramfs'), files);
  process.exitCode = (await boot(kernel.image, join(work, 'initramfs'))) ? 0 : 1;
} finally {
  rmSync(work, { recursive: true, force: true });
}
