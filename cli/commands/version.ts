import { damagedFile } from '../../src/installation.ts';
import { readBuild } from '../../src/version.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Run } from '../command.ts';

/** Null where SQLite's binary is missing, as in an installation of the command line alone. */
async function sqliteVersion(): Promise<string | null> {
  try {
    const db = new (await import('better-sqlite3')).default(':memory:');
    const found = String(db.prepare('SELECT sqlite_version()').pluck().get());
    db.close();
    return found;
  } catch {
    return null;
  }
}

export const version: Run = async (context) => {
  const platform = `${process.platform} ${process.arch}`;
  const { commit, id, date } = readBuild();
  const origin =
    id === null
      ? 'not built: the sources run directly'
      : `commit ${commit ?? 'unknown'} of ${date}, build ${id}`;
  const { openssl } = process.versions;
  // Loading a truncated binary would kill the process.
  const sqlite = damagedFile() === undefined ? await sqliteVersion() : null;
  const libraries = `OpenSSL ${openssl}, SQLite ${sqlite ?? 'not installed'}`;
  await context.output.either(
    { version: context.version, node: process.version, openssl, sqlite, platform, commit, build: id },
    () => `arctic ${context.version} (Node.js ${process.version}, ${platform})\n${origin}\n${libraries}\n`,
  );
  return EXIT.success;
};
