/** Compiles C and C++ for the tests. Each object file is cached by its preprocessed source, its flags and its compiler. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { cached } from './cache.ts';

const ROOT = join(import.meta.dirname, '..', '..');
const versions = new Map<string, string>();

const run = (compiler: string, argv: readonly string[]): string =>
  execFileSync(compiler, argv, { encoding: 'utf8', maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'pipe'] });

export function compileObject(compiler: string, flags: readonly string[], source: string): string {
  const version = versions.get(compiler) ?? run(compiler, ['--version']);
  versions.set(compiler, version);
  const portable = [...flags, `-ffile-prefix-map=${ROOT}=.`];
  // With -g the first lines would name the working directory.
  const text = run(compiler, [...portable, '-g0', '-E', source]);
  const inputs = [version, ...flags, text].join('\n').replaceAll(`${ROOT}/`, '');
  const directory = cached('object', hash('sha256', inputs), (to) => {
    run(compiler, [...portable, '-c', source, '-o', join(to, 'object.o')]);
  });
  return join(directory, 'object.o');
}

/** Writes `output`, and gives its path. `inputs`: sources, object files and options of the linker, in their order. */
export function compileProgram(
  compiler: string,
  flags: readonly string[],
  inputs: readonly string[],
  output: string,
): string {
  const linked = inputs.map((one) => (/\.cc?$/.test(one) ? compileObject(compiler, flags, one) : one));
  run(compiler, [...flags, ...linked, '-o', output]);
  return output;
}
