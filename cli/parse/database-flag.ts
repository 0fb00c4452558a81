/** `--db` takes a database, a backup, an export or a bundle. Commands see only a database, which lasts for as long as they run. */
import { join } from 'node:path';
import { headOf, isBundle } from '../audit/archive.ts';
import type { MemberDatabases } from '../audit/offline.ts';
import { Failure, toFailure } from '../failure.ts';
import { inTemporaryDirectory } from '../files/temporary.ts';

type Options = Readonly<Record<string, unknown>>;

/** RFC 1952. */
const GZIP = '\x1f\x8b';
/** The first line of an export in jsonl and in csv. */
const EXPORT = /^(\{"line":1,"kind":"header"|"line","kind")/;

const lastOf = (option: unknown): string | undefined =>
  option === undefined ? undefined : String([option].flat().at(-1));

/** An agent's log has remedies that do not apply to a copy. */
const withoutRemedy = (error: unknown): unknown =>
  error instanceof Error && 'brief' in error
    ? new Failure(toFailure(error).exit, String(error.brief))
    : error;

/** The key of a backup seals its exports, unless `--key` is given. With a bundle, `--peer` chooses the member that answers. */
export async function withDatabase(
  options: Options,
  run: (options: Options, members?: MemberDatabases) => Promise<number>,
): Promise<number> {
  const path = String(lastOf(options['db']));
  const runOn = (files: Options, members?: MemberDatabases) =>
    run(files, members).catch((error: unknown) => {
      const shown = withoutRemedy(error);
      if (shown instanceof Error) shown.message = shown.message.replaceAll(String(lastOf(files['db'])), path);
      throw shown;
    });
  // The opener of the database explains a file that cannot be read.
  const head = headOf(path).toString('latin1');
  if (!head.startsWith(GZIP) && !EXPORT.test(head) && !isBundle(path)) return runOn(options);
  return inTemporaryDirectory('arctic-backup-', async (directory) => {
    if (isBundle(path)) {
      const { peer, ...rest } = options;
      const { databasesOfBundle } = await import('../audit/offline.ts');
      const { database, members } = await databasesOfBundle(path, directory, lastOf(peer));
      return runOn({ ...rest, db: database }, members);
    }
    if (EXPORT.test(head)) {
      const { databaseOfExport } = await import('../audit/offline.ts');
      return runOn({ ...options, db: await databaseOfExport(path, directory) });
    }
    await (await import('../files/backup-archive.ts')).openBackup(path, directory);
    return runOn({ key: join(directory, 'peer.key'), ...options, db: join(directory, 'arctic.db') });
  });
}
