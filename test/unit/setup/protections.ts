/** Reads the protections of src/native/hardening.gypi from compiled binaries, of any architecture. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../../../ops/package/steps.ts';

const BINARIES = [
  'src/native/build/Release/arctic_native.node',
  'src/native/build/Release/arctic_relay.node',
  'node_modules/better-sqlite3/build/Release/better_sqlite3.node',
];

export function missingProtections(binary: string): readonly string[] {
  const elf = run(['readelf', '--wide', '--program-headers', '--dynamic', '--dyn-syms', binary], {
    env: { ...process.env, LC_ALL: 'C' },
  });
  const has = {
    'stack protector': / UND __stack_chk_fail\b/.test(elf),
    FORTIFY: / UND __\w+_chk\b/.test(elf),
    'full RELRO': /^ +GNU_RELRO /m.test(elf) && /\bBIND_NOW\b/.test(elf),
    'non-executable stack': /^ +GNU_STACK .* RW +0/m.test(elf),
    // Before GCC 12 the handler is inline, and leaves only its text.
    assertions:
      elf.includes('__glibcxx_assert_fail') || readFileSync(binary).includes("Assertion '%s' failed"),
  };
  return Object.entries(has).flatMap(([name, isThere]) => (isThere ? [] : [name]));
}

/** One line for each protection that a binary of a clone or a package lacks. */
export const unprotected = (installation: string): readonly string[] =>
  BINARIES.flatMap((file) => missingProtections(join(installation, file)).map((name) => `${file}: ${name}`));
