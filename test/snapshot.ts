/** Text for people is compared with a file in fixtures. `npm run snapshots` rewrites those files. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Test } from 'tap';

/** `file`: a path below fixtures. */
export function matchFixture(t: Test, file: string, text: string): void {
  const path = join(import.meta.dirname, '../fixtures', file);
  if (process.env['ARCTIC_WRITE_SCREENS'] === '1') {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
  const stored = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  t.equal(text, stored, `the text is that of fixtures/${file} ('npm run snapshots' rewrites it)`);
}

/** `name`: the path below fixtures/screens, without `.txt`. The caller masks whatever differs from run to run. */
export const matchSnapshot = (t: Test, name: string, text: string): void =>
  matchFixture(t, `screens/${name}.txt`, text);
