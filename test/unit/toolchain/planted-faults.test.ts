import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/test/checks.ts';
import { PLANTED_FAULTS } from '../../../ops/test/planted-faults.ts';
import { tierOf } from '../../../ops/test/tiers.ts';

t.test('each planted fault has its own name', async (t) => {
  t.equal(new Set(PLANTED_FAULTS.map(({ name }) => name)).size, PLANTED_FAULTS.length);
});

t.test('the text of each planted fault occurs once in its file', async (t) => {
  for (const { name, file, text } of PLANTED_FAULTS)
    t.equal(readFileSync(join(ROOT, file), 'utf8').split(text).length - 1, 1, name);
});

t.test('.ci/run runs the test of each planted fault', async (t) => {
  for (const { name, test } of PLANTED_FAULTS)
    t.ok(existsSync(join(ROOT, test)) && ['quick', 'slow'].includes(tierOf(test)), `${name}: ${test}`);
});
