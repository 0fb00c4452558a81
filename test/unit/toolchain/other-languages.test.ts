import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { programPath } from '../../../ops/lab/packages.ts';
import { ROOT } from '../../../ops/test/checks.ts';
import { checkOtherLanguages, formatOtherLanguages } from '../../../ops/test/other-languages.ts';

function plant(t: Test, files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), `arctic-${process.pid}-languages-`));
  t.teardown(() => rmSync(root, { recursive: true }));
  const style = readFileSync(join(ROOT, '.clang-format'), 'utf8');
  for (const [path, text] of Object.entries({ '.clang-format': style, ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return root;
}

const FAULTS = [
  { program: 'clang-format', file: 'a.cc', text: 'int  One( ) {return 1;}\n', mended: true },
  {
    program: 'cppcheck',
    file: 'a.cc',
    text: 'int Last() {\n  int a[2] = {};\n  return a[2];\n}\n',
    mended: false,
  },
  { program: 'shfmt', file: 'a.sh', text: '#!/bin/sh\n      true\n', mended: true },
  { program: 'shellcheck', file: 'a.sh', text: '#!/bin/sh\nls $1\n', mended: false },
];

for (const { program, file, text, mended } of FAULTS)
  t.test(`${program} fails a new file`, { skip: programPath(program) === undefined }, async (t) => {
    const root = plant(t, { [file]: text });
    t.match(checkOtherLanguages(root), { passed: false, report: `${program}:` });
    formatOtherLanguages(root);
    t.equal(checkOtherLanguages(root).passed, mended);
  });

t.test('a new script must ask for the type check', async (t) => {
  t.equal(checkOtherLanguages(plant(t, { 'ops/a.mjs': 'export {};\n' })).passed, false);
  t.equal(checkOtherLanguages(plant(t, { 'ops/a.mjs': '// @ts-check\nexport {};\n' })).passed, true);
});

t.test('a listed file is neither checked nor formatted', async (t) => {
  const root = plant(t, { 'src/native/addon.cc': 'int  a ;' });
  formatOtherLanguages(root);
  t.equal(readFileSync(join(root, 'src/native/addon.cc'), 'utf8'), 'int  a ;');
  t.equal(checkOtherLanguages(root).passed, true);
});

t.test('a host without the programs skips the check and names them', async (t) => {
  const root = plant(t, { 'a.sh': 'ls $1' });
  t.intercept(process, 'env', { value: { PATH: root } });
  t.match(checkOtherLanguages(root), { passed: true, skipped: true, report: 'shfmt, shellcheck' });
});
