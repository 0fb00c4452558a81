import { join } from 'node:path';
import t from 'tap';
import { filesOf, ROOT } from '../../../ops/package/steps.ts';
import { LISTED_FILES, tierOf } from '../../../ops/test/tiers.ts';

const files = filesOf(join(ROOT, 'test'))
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`);

t.test('every listed file exists', async (t) => {
  t.strictSame(
    LISTED_FILES.filter((file) => !files.includes(file)),
    [],
  );
});

t.test('every room with slow tests has quick ones', async (t) => {
  const roomsOf = (tier: string) =>
    files.filter((file) => tierOf(file) === tier).map((file) => /^test\/(e2e|\w+(\/\w+)?)\//.exec(file)?.[1]);
  t.strictSame(
    roomsOf('slow').filter((room) => !roomsOf('quick').includes(room)),
    [],
  );
});
