/** `--db` takes a database or a backup. Commands see only a database: a backup is unpacked for as long as the command runs. */
import { closeSync, mkdtempSync, openSync, readSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure, toFailure } from '../failure.ts';
import { temporarily } from '../files/temporary.ts';

type Options = Readonly<Record<string, unknown>>;

/** RFC 1952. The opener of the database explains a file that cannot be read. */
function isGzip(path: string): boolean {
  try {
    if (!statSync(path).isFile()) return false;
    const [file, magic] = [openSync(path, 'r'), Buffer.alloc(2)];
    try {
      return readSync(file, magic) === 2 && magic.toString('hex') === '1f8b';
    } finally {
      closeSync(file);
    }
  } catch {
    return false;
  }
}

/** An agent's log has remedies that do not apply to a copy. */
const withoutRemedy = (error: unknown): unknown =>
  error instanceof Error && 'brief' in error
    ? new Failure(toFailure(error).exit, String(error.brief))
    : error;

/** The key of a backup seals its exports, unless `--key` is given. */
export async function withDatabase(
  options: Options,
  run: (options: Options) => Promise<number>,
): Promise<number> {
  const path = String([options['db']].flat().at(-1));
  const runOn = (files: Options) =>
    run(files).catch((error: unknown) => Promise.reject(withoutRemedy(error)));
  if (!isGzip(path)) return runOn(options);
  const { openBackup } = await import('../files/backup-archive.ts');
  const directory = mkdtempSync(join(tmpdir(), 'arctic-backup-'));
  return temporarily(directory, async () => {
    await openBackup(path, directory);
    const db = join(directory, 'arctic.db');
    return runOn({ key: join(directory, 'peer.key'), ...options, db }).catch((error: unknown) => {
      if (error instanceof Error) error.message = error.message.replaceAll(db, path);
      throw error;
    });
  });
}
