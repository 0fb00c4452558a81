/** The other ways in which a test file runs: with sanitizers, on Debian's kernels, or with a variable. Each has a result of its own. */
import { basename, dirname } from 'node:path';
import { KERNEL_SUITES, KERNELS } from '../lab/kernels/suites.ts';

export interface Variant {
  /** Follows the file in the name of a result. */
  readonly label: string;
  /** A script and its first arguments. It runs the files that follow in their order, and prints each as a subtest of TAP. */
  readonly command?: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
}

/** A variant with a command. */
export interface System extends Variant {
  /** True for the files that are worth running on it. */
  suits(file: string): boolean;
}

/** These rooms run other builds or a browser, or search many cases. */
const UNSANITIZED = [
  'console',
  'leaks',
  'never-silent',
  'outlive',
  'package',
  'release',
  'restart',
  'transparency',
  'witness',
].map((room) => `test/e2e/${room}`);
const SANITIZED_LONG = ['compose-interrupted', 'placement-faults', 'setup-interrupted'];

export const WITH_SANITIZERS: System = {
  label: 'with sanitizers',
  command: ['ops/lab/asan.ts'],
  suits: (file) =>
    file.startsWith('test/e2e/') &&
    !UNSANITIZED.includes(dirname(file)) &&
    (!file.endsWith('.long.test.ts') || SANITIZED_LONG.includes(basename(file, '.long.test.ts'))),
};

export const onKernel = (version: string): System => ({
  label: `on Linux ${version}`,
  command: ['ops/lab/kernels/guest.ts', version],
  suits: (file) => KERNEL_SUITES.includes(file),
});

export const SYSTEMS: readonly System[] = [...Object.keys(KERNELS).map(onKernel), WITH_SANITIZERS];

export const withVariable = (name: string, value: string): Variant => ({
  label: `with ${name}=${value}`,
  variables: { [name]: value },
});

/** More hosts, hours and cases. */
export const AT_FULL_SIZE = withVariable('ARCTIC_LONG', '1');

export const resultName = (file: string, { label }: Variant): string => `${file} ${label}`;

/** The reverse of `resultName`. Throws for a label that no variant has. */
export function parseName(name: string): { readonly file: string; readonly variant?: Variant } {
  const [, file = name, label] = /^(\S+\.test\.ts) (.+)$/.exec(name) ?? [];
  if (label === undefined) return { file };
  const [, variable, value = ''] = /^with ([A-Z_]+)=(\S+)$/.exec(label) ?? [];
  const variant = variable ? withVariable(variable, value) : SYSTEMS.find((one) => one.label === label);
  if (variant !== undefined) return { file, variant };
  const known = [...SYSTEMS.map((one) => one.label), 'with VARIABLE=VALUE'];
  throw new Error(`'${name}' is not a way to run a test. After the file, write one of: ${known.join(', ')}.`);
}

/** The shell command that gives this result. */
export function commandOf(name: string): string {
  const { file, variant } = parseName(name);
  return variant === undefined ? `npm test -- ${file}` : `npm test -- '${name}'`;
}
