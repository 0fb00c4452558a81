import { join } from 'node:path';
import t from 'tap';
import { ROOT, run } from '../../../ops/package/steps.ts';
import { temporaryDirectory } from '../events/given-log.ts';
import { missingProtections, unprotected } from './protections.ts';

t.test('the add-ons and SQLite are hardened', async (t) => {
  t.strictSame(unprotected(ROOT), []);
});

t.test('a binary without the flags lacks each protection', async (t) => {
  const binary = join(temporaryDirectory(t), 'plain.node');
  const flags = ['-U_FORTIFY_SOURCE', '-fno-stack-protector', '-Wl,-z,lazy,-z,execstack'];
  run(['gcc', '-shared', '-fPIC', '-O2', ...flags, '-xc', '-o', binary, '-'], {
    input: '#include <stdio.h>\nvoid say(int n) { char text[9]; sprintf(text, "%d", n); puts(text); }',
  });
  t.strictSame(missingProtections(binary), [
    'stack protector',
    'FORTIFY',
    'full RELRO',
    'non-executable stack',
    'assertions',
  ]);
});
