/** Builds the native relay without N-API, and programs over it, with sanitizers. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileObject } from '../../../ops/lab/compiler.ts';

const HERE = dirname(fileURLToPath(import.meta.url));
const NATIVE = join(HERE, '..', '..', '..', 'src', 'native');

const ADDON_OBJECTS = join(NATIVE, 'build', 'Release', 'obj.target', 'arctic_relay');

const FLAGS = [
  '-std=c++17',
  '-g',
  '-O1',
  '-Wall',
  '-Wextra',
  '-D_GNU_SOURCE',
  '-fno-sanitize-recover=undefined',
  '-fno-omit-frame-pointer',
  // The OpenSSL headers of this node, as the add-on is built with.
  `-I${join(dirname(dirname(process.execPath)), 'include', 'node')}`,
];
const SANITIZERS = 'address,undefined';

const below = (folder: string, leave: readonly string[] = []): string[] =>
  readdirSync(join(NATIVE, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.cc') && !leave.includes(name))
    .map((name) => join(NATIVE, folder, name));

/** What the decoders alone need. */
export const DECODERS = [
  ...['core/replay', 'core/stored_flow', 'ends/syn_packet', 'ends/syn_queue'].map((name) =>
    join(NATIVE, 'relay', `${name}.cc`),
  ),
  ...below('relay/wire'),
  ...below('crypto'),
];
/** Associations of KCP, without their sockets. driver.cc needs the frames. */
export const ASSOCIATIONS = [
  ...below('relay/wire'),
  ...below('kcp', ['endpoint.cc', 'endpoint_sockets.cc', 'ports.cc']),
  ...below('line'),
  ...below('parity'),
  ...below('crypto'),
];
/** The whole relay. */
export const RELAY = [
  ...below('relay', ['binding.cc']),
  ...below('kcp'),
  ...below('line'),
  ...below('parity'),
  ...below('crypto'),
];

export const hasClang = (): boolean => spawnSync('clang++', ['--version']).status === 0;

/** Inputs of a target that are kept: every one once found something, names a case of the format or reaches lines no other does (`found-`). */
export const corpusOf = (target: string): readonly string[] =>
  readdirSync(join(HERE, 'corpus', target)).map((name) => join(HERE, 'corpus', target, name));

export interface Builder {
  /** With `libfuzzer` by clang and its driver, else by g++ with driver.cc where `files` names it. */
  program(
    name: string,
    files: readonly string[],
    sources: readonly string[],
    options?: { readonly libfuzzer?: boolean },
  ): string;
  /** Without sanitizers, over the objects of the add-on as `npm run build` has left them: in two seconds instead of a minute. The files stand in for the object `replaced`. */
  overAddon(name: string, files: readonly string[], replaced?: string): string;
  /** The add-on with sanitizers, whose runtime the process has to preload. */
  addon(sanitizers: 'thread' | typeof SANITIZERS): string;
  remove(): void;
}

/** What the add-on consists of, without N-API. */
const addonObjects = (): string[] =>
  RELAY.map((source) => join(ADDON_OBJECTS, relative(NATIVE, source).replace(/\.cc$/, '.o')));

export function createBuilder(): Builder {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-fuzz-'));
  const run = (compiler: string, argv: readonly string[]): void => {
    execFileSync(compiler, argv, { stdio: ['ignore', 'ignore', 'inherit'] });
  };
  return {
    program(name, files, sources, { libfuzzer = false } = {}) {
      const compiler = libfuzzer ? 'clang++' : 'g++';
      const flags = [...FLAGS, `-fsanitize=${SANITIZERS}${libfuzzer ? ',fuzzer-no-link' : ''}`];
      const made = [...sources, ...files.map((file) => join(HERE, file))].map((source) =>
        compileObject(compiler, flags, source),
      );
      const program = join(directory, `${name}-${compiler}`);
      const link = `-fsanitize=${SANITIZERS}${libfuzzer ? ',fuzzer' : ''}`;
      run(compiler, [...made, link, '-l:libcrypto.so.3', '-pthread', '-o', program]);
      return program;
    },
    overAddon(name, files, replaced) {
      const program = join(directory, `${name}-over-addon`);
      const sources = [
        // The add-on has no type information either.
        ...files.map((file) =>
          compileObject('g++', [...FLAGS, '-fno-rtti', ...(replaced ? ['-w'] : [])], resolve(HERE, file)),
        ),
        ...addonObjects().filter((object) => object !== join(ADDON_OBJECTS, replaced ?? '')),
      ];
      run('g++', [...FLAGS, ...sources, '-l:libcrypto.so.3', '-pthread', '-o', program]);
      return program;
    },
    addon(sanitizers) {
      const addon = join(directory, 'arctic_relay.node');
      const flags = [
        ...FLAGS,
        '-g1',
        `-fsanitize=${sanitizers}`,
        '-fPIC',
        '-fvisibility=hidden',
        '-DNAPI_VERSION=8',
      ];
      const made = [...RELAY, join(NATIVE, 'relay', 'binding.cc')].map((source) =>
        compileObject('g++', flags, source),
      );
      run('g++', [...made, '-shared', `-fsanitize=${sanitizers}`, '-o', addon]);
      return addon;
    },
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
