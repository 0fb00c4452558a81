/** The tables are read when their modules load, so the scenario needs a process of its own. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';

const pathOf = (name: string) => fileURLToPath(new URL(`new-setting/${name}.ts`, import.meta.url));

t.test('a new setting needs only a row', async (t) => {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['--import=tsx', `--import=${pathOf('rows')}`, pathOf('scenario')],
    { encoding: 'utf8' },
  );
  t.equal(status, 0, 'the scenario passes', { output: stdout.replace(/^ *ok .*\n/gm, '') + stderr });
});
