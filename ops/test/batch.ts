/**
 * Runs compiled test files in one process, each as a subtest. Loading tap and the product's modules takes longer than most small
 * files do. The files are not arguments, because tap names the directory of `t.testdir` after those.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';

const directory = process.env['ARCTIC_TEST_COMPILED'] ?? '';
const files = process.env['ARCTIC_TEST_BATCH']?.split(' ') ?? [];
const timeout = Number(process.env['TAP_TIMEOUT']) * 1_000;
const variables = { ...process.env };

t.setTimeout(0);
for (const file of files) {
  await t.test(file, { timeout }, async (testOfFile) => {
    // compile.ts makes this the file's `t`.
    Object.assign(globalThis, { testOfFile });
    await import(pathToFileURL(join(directory, file.replace(/\.ts$/, '.js'))).href);
  });
  for (const name of Object.keys(process.env)) if (!(name in variables)) delete process.env[name];
  Object.assign(process.env, variables);
}
