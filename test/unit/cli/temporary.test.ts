import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../events/given-log.ts';

const MODULE = new URL('../../../cli/files/temporary.ts', import.meta.url).href;

t.test('a copy of the log and the key in it are not left behind by Ctrl-C', async (t) => {
  const directory = temporaryDirectory(t);
  const paths = [join(directory, 'outer'), join(directory, 'inner')];
  const program = `
    import { writeFileSync } from 'node:fs';
    import { temporarily } from '${MODULE}';
    const [outer, inner] = ${JSON.stringify(paths)};
    for (const path of [outer, inner]) writeFileSync(path, '');
    temporarily(outer, () => temporarily(inner, () => new Promise((resolve) => {
      setTimeout(resolve, 60_000);
      console.log('ready');
    })));`;
  const child = spawn(process.execPath, ['--import=tsx', '--input-type=module', '--eval', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await once(child.stdout, 'data');
  t.same(paths.map(existsSync), [true, true]);
  child.kill('SIGINT');
  t.same(await once(child, 'exit'), [null, 'SIGINT'], 'and who started it learns what ended it');
  t.same(paths.map(existsSync), [false, false]);
});
