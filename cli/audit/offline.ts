/** `--db` with an export or a bundle. Each history that a command needs is verified, and then made into a database. */
import { join } from 'node:path';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { Failure, usageFailure } from '../failure.ts';
import { linesOf, verifyFile } from '../files/audit-files.ts';
import { openBundle } from './bundle.ts';

/** Gives the database of a member by its id. Throws a Failure with the reason if the bundle has none. */
export type MemberDatabases = (peerId: string) => Promise<string>;

const unsound = (path: string): Failure =>
  new Failure(
    EXIT.general,
    `${path} does not verify, so it cannot be queried. To list the faults, run 'arctic audit verify ${path}'.`,
  );

export async function databaseOfExport(path: string, directory: string): Promise<string> {
  const report = await verifyFile(path, [], () => {});
  if (report?.header === undefined || !report.sound) throw unsound(path);
  const database = join(directory, 'arctic.db');
  const { importExport } = await import('../../src/audit/import.ts');
  await importExport(report.header, linesOf(path), database, false);
  return database;
}

/** @param peer the name or id of the member that answers; by default the collector */
export async function databasesOfBundle(path: string, directory: string, peer: string | undefined) {
  const { opened } = await openBundle(path, directory, []);
  if (opened === undefined) throw unsound(path);
  const { index, records } = opened;
  async function databaseOf(id: string): Promise<string> {
    const record = await records.recordOf(id);
    if (typeof record === 'string')
      throw new Failure(EXIT.general, `the bundle lacks its history: ${record}`);
    return record.database;
  }
  const wanted = peer ?? index.collector;
  const named = records.peers.filter(({ peer_id, name }) => [peer_id, name].includes(wanted));
  // A successor may have the name of a former member.
  const present = named.filter(({ is_member }) => is_member);
  const [first, ...others] = present.length > 0 ? present : named;
  if (first === undefined || others.length > 0)
    throw usageFailure(
      `--peer: ${path} has ${first ? 'several members' : 'no member'} named '${wanted}'. To list the IDs of its members, run 'arctic audit verify ${path} --json'.`,
    );
  const members: MemberDatabases = databaseOf;
  const database = await databaseOf(first.peer_id).catch((error: unknown) => {
    throw error instanceof Failure
      ? new Failure(error.exit, `${first.name} cannot be queried: ${error.message}.`)
      : error;
  });
  return { database, members };
}
