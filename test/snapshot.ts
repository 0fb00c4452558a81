/** Text for people is compared with a file in fixtures/screens. `npm run snapshots` rewrites those files. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Test } from 'tap';

const FOLDER = join(import.meta.dirname, '../fixtures/screens');

/** `name`: the path below fixtures/screens, without `.txt`. The caller masks whatever differs from run to run. */
export function matchSnapshot(t: Test, name: string, text: string): void {
  const path = join(FOLDER, `${name}.txt`);
  if (process.env['ARCTIC_WRITE_SCREENS'] === '1') {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
  const stored = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  t.equal(text, stored, `the text is that of fixtures/screens/${name}.txt ('npm run snapshots' rewrites it)`);
}
