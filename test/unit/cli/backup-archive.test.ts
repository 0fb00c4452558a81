import { randomBytes } from 'node:crypto';
import fs, { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { openBackup, writeArchive } from '../../../cli/files/backup-archive.ts';
import { temporaryDirectory } from '../events/given-log.ts';

// As on a busy host, a file that is opened in the background appears late.
const { open } = fs;
Object.assign(fs, { open: (...given: Parameters<typeof open>) => setTimeout(() => open(...given), 50) });

const filesOf = (directory: string) => readdirSync(directory).sort();
const entry = { name: 'arctic.db', mode: 0o600, mtime: 0 };

t.test('no file appears after a damaged backup is refused', async (t) => {
  const home = temporaryDirectory(t);
  const [file, into] = [join(home, 'cut.tar.gz'), join(home, 'unpacked')];
  await writeArchive(file, [{ ...entry, content: randomBytes(10_000) }]);
  writeFileSync(file, readFileSync(file).subarray(0, 400));
  mkdirSync(into);
  await t.rejects(openBackup(file, into), /is not a backup/);
  const atRefusal = filesOf(into);
  await sleep(200);
  t.strictSame(filesOf(into), atRefusal);
});

t.test('a backup that fails leaves no temporary file', async (t) => {
  const home = temporaryDirectory(t);
  const content = { path: join(home, 'missing'), size: 1 };
  await t.rejects(writeArchive(join(home, 'new.tar.gz'), [{ ...entry, content }]), /cannot write/);
  await sleep(200);
  t.strictSame(filesOf(home), []);
});
