/** `--db` with an export or a bundle. Each history that a command needs is verified, and then made into a database. */
import { join } from 'node:path';
import type { BundleMember } from '../../events/audit/bundle.ts';
import { EXIT } from '../../events/errors.ts';
import { Failure, usageFailure } from '../failure.ts';
import { linesOf, verifyFile } from '../files/audit-files.ts';
import { isSound, openBundle } from './bundle.ts';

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
  const { importExport } = await import('../../events/audit/import.ts');
  await importExport(report.header, linesOf(path), database, false);
  return database;
}

/** @param peer the name or id of the member that answers; by default the collector */
export async function databasesOfBundle(path: string, directory: string, peer: string | undefined) {
  const bundle = await openBundle(path, directory, []);
  const { index } = bundle;
  if (index === undefined || bundle.faults.length > 0) throw unsound(path);
  async function databaseOf(member: BundleMember | undefined): Promise<string> {
    const history = member && (await bundle.historyOf(member));
    if (history === undefined)
      throw new Failure(
        EXIT.general,
        `the bundle lacks its history: ${member?.missing ?? 'it is no longer a member'}`,
      );
    if (!isSound(history)) throw new Failure(EXIT.general, 'its history in the bundle does not verify');
    return (await bundle.importOf(history)).database;
  }
  const wanted = peer ?? index.collector;
  const [first, ...others] = index.members.filter(({ peer_id, name }) => [peer_id, name].includes(wanted));
  if (first === undefined || others.length > 0)
    throw usageFailure(
      `--peer: ${path} has ${first ? 'several members' : 'no member'} named '${wanted}'. To list the IDs of its members, run 'arctic audit verify ${path} --json'.`,
    );
  const members: MemberDatabases = (id) => databaseOf(index.members.find(({ peer_id }) => peer_id === id));
  const database = await databaseOf(first).catch((error: unknown) => {
    throw error instanceof Failure
      ? new Failure(error.exit, `${first.name} cannot be queried: ${error.message}.`)
      : error;
  });
  return { database, members };
}
