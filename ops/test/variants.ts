/** The other systems on which test files run again: with sanitizers, and on Debian's kernels. Each such run has a result of its own. */
import { basename, dirname } from 'node:path';
import { KERNEL_SUITES, KERNELS } from '../lab/kernels/suites.ts';

export interface Variant {
  /** Follows the file in the name of a result. */
  readonly label: string;
  /** A script and its first arguments. It runs the files that follow in their order, and prints each as a subtest of TAP. */
  readonly command: readonly string[];
  /** True for the files that a release needs. */
  needs(file: string): boolean;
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

export const WITH_SANITIZERS: Variant = {
  label: 'with sanitizers',
  command: ['ops/lab/asan.ts'],
  needs: (file) =>
    file.startsWith('test/e2e/') &&
    !UNSANITIZED.includes(dirname(file)) &&
    (!file.endsWith('.long.test.ts') || SANITIZED_LONG.includes(basename(file, '.long.test.ts'))),
};

export const onKernel = (version: string): Variant => ({
  label: `on Linux ${version}`,
  command: ['ops/lab/kernels/guest.ts', version],
  needs: (file) => KERNEL_SUITES.includes(file),
});

export const VARIANTS: readonly Variant[] = [...Object.keys(KERNELS).map(onKernel), WITH_SANITIZERS];

export const resultName = (file: string, { label }: Variant): string => `${file} ${label}`;
