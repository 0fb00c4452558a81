/** Checks one member's history for a bundle, and makes it a database. */

import type { LogReader } from '../../events/log/contract.ts';
import { Fold } from '../../projections/fold.ts';
import { type HeaderLine, isWhole } from '../../src/audit/format.ts';
import { type AuditReport, MOST_FAULTS } from '../../src/audit/verify.ts';
import type { Peer } from '../../src/report/findings.ts';
import { linesOf, verifyFile } from '../files/audit-files.ts';

/** The history of one member, and the faults that keep it from being used. */
export interface History {
  readonly path: string;
  readonly report: AuditReport | undefined;
  readonly faults: readonly string[];
}

export type SoundHistory = History & { readonly report: AuditReport & { readonly header: HeaderLine } };
export const isSound = (history: History): history is SoundHistory => history.faults.length === 0;

/**
 * @param id the member whose history this must be
 * @param trust the root keys for the collector's own history. For every other one, the keys in the collector's.
 */
export async function checkHistory(
  path: string,
  id: string | undefined,
  trust:
    | { readonly rootKeys: readonly string[] }
    | { readonly keys: Readonly<Record<string, string | undefined>> },
): Promise<History> {
  const report = await verifyFile(
    path,
    'rootKeys' in trust ? trust.rootKeys : [],
    () => {},
    MOST_FAULTS,
  ).catch(() => undefined);
  const faultsOf = ({ header, faults, faultCount, sealed }: AuditReport): readonly string[] => {
    if (header === undefined || faultCount > 0)
      return [
        `line ${faults[0]?.line}: ${faults[0]?.what}${faultCount > 1 ? ` (and ${faultCount - 1} more faults)` : ''}`,
      ];
    if (header.exporter !== (id ?? header.exporter))
      return [`it is the history of ${header.exporter}, not of ${id}`];
    const isOtherKey = ([origin, key]: [string, string]): boolean =>
      'keys' in trust && key !== (trust.keys[origin] ?? (origin === header.exporter ? undefined : key));
    return [
      ...(sealed ? [] : ['it is not sealed']),
      ...(isWhole(header.filter) && header.filter.until === null ? [] : ['it is filtered']),
      ...Object.entries(header.keys)
        .filter(isOtherKey)
        .map(([origin]) => `its key for ${origin} differs from the key in the collector's history`),
    ];
  };
  return { path, report, faults: report === undefined ? ['it is not an export'] : faultsOf(report) };
}

/** Makes a database beside a history. */
export async function importHistory({ path, report }: SoundHistory) {
  const { importExport } = await import('../../src/audit/import.ts');
  const database = `${path}.db`;
  return { database, ...(await importExport(report.header, linesOf(path), database, true)) };
}

export type ImportedHistory = Awaited<ReturnType<typeof importHistory>>;

export async function withLog<Result>(
  database: string,
  use: (log: LogReader) => Result | Promise<Result>,
): Promise<Result> {
  const { openLogReader } = await import('../../events/log/log.ts');
  const log = openLogReader({ path: database });
  try {
    return await use(log);
  } finally {
    log.close();
  }
}

/** The present and former members at the end of a log, the key of each, and the version of the log's agent. */
export function peersIn(log: LogReader) {
  const fold = new Fold(log.claims());
  for (const page of log.stored({ stream: 'config' }))
    for (const event of page) if (!event.type.startsWith('route.')) fold.apply(event);
  const views = fold.peers.list();
  const [[start] = []] = log.pages({ types: ['agent.started'], limit: 1 }, { reverse: true });
  return {
    peers: views.map(
      ({ id, name, membership, role }): Peer => ({
        peer_id: id,
        name,
        is_member: membership === 'member' || id === log.origin,
        is_full: role === undefined && (membership === 'member' || id === log.origin),
      }),
    ),
    keys: Object.fromEntries([
      ...views.map(({ id, public_key }) => [id, public_key] as const),
      ...log.chains().map(({ origin, publicKey }) => [origin, publicKey] as const),
    ]) as Readonly<Record<string, string | undefined>>,
    version: start?.type === 'agent.started' ? start.data.version : '',
  };
}
