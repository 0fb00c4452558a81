/** A test run judges and removes only the namespaces that it made. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../ops/lab/lab.ts';
import { addNamespaces, arcticNamespaces, removeLab, writeRecord } from '../../ops/lab/namespaces.ts';
import { removeLeftovers } from '../../ops/test/leftovers.ts';

t.test('kept labs of others stay until they are removed by name', async (t) => {
  const run = mkdtempSync(join(tmpdir(), 'run-'));
  t.teardown(() => rmSync(run, { recursive: true }));
  const { pid } = spawnSync('true');
  const named = (label: string) => `arctic-${pid}-${label}`;
  for (const label of ['own', 'first', 'second']) {
    const prefix = named(label);
    const directory = join(label === 'own' ? run : tmpdir(), prefix);
    writeRecord({ prefix, directory, pid, startTime: '', kept: true });
    t.teardown(() => removeLab({ prefix, directory }));
    await addNamespaces({ [`${prefix}-host`]: {} });
  }
  const standing = () =>
    arcticNamespaces()
      .filter((name) => name.startsWith(named('')))
      .sort();
  const remove = (...words: string[]) =>
    spawnSync(process.execPath, ['--import=tsx', 'ops/lab/remove.ts', ...words], { cwd: ROOT }).status;

  t.same(await removeLeftovers(run, run, new Set()), [`network namespace ${named('own-host')}`]);
  t.equal(remove(), 2, 'a name is required');
  t.same(standing(), [named('first-host'), named('second-host')]);
  t.equal(remove(named('first')), 0);
  t.same(standing(), [named('second-host')]);
});
