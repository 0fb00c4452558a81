/** The record of each present and former member in a bundle: its own history, or else a full member's copy. */
import { compareWithCopy, joinRedatings, type Redating, redatingOf } from '../../src/audit/comparison.ts';
import { type CopyFile, readCopyFile } from '../../src/audit/copy-file.ts';
import type { HeldEvents } from '../../src/audit/held-times.ts';
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import { errorCode } from '../failure.ts';
import { linesOf } from '../files/audit-files.ts';
import {
  checkHistory,
  type History,
  type ImportedHistory,
  importHistory,
  isSound,
  peersIn,
  type SoundHistory,
  withLog,
} from './history.ts';

export interface MemberRecord {
  readonly database: string;
  /** Set if the member has exported it itself. */
  readonly history: SoundHistory | undefined;
  /** Otherwise, the reason why the bundle lacks that export. */
  readonly absence: string | undefined;
  /** The full member that has kept a copy of it, if the bundle has one. */
  readonly holder: string | undefined;
  /** The copy's other versions, which may have events that the member has lost or rewritten. */
  readonly others: readonly OtherVersion[];
  /** The hashes of the withheld events. An export does not state their times. */
  readonly undated: readonly string[];
  /** Set if events of the history have other times by their signatures, or in the copy. */
  readonly redating: Redating | undefined;
}

interface Version {
  readonly database: string;
  readonly events: readonly HeldEvents[];
}

export interface OtherVersion {
  readonly database: string;
  /** Set if the record has other times for the same events. */
  readonly redating: Redating | undefined;
}

/** @param imported the record's own database, and what its import has found */
function compareTimes(imported: ImportedHistory, versions: readonly Version[]) {
  return withLog(imported.database, (log) => {
    const others = versions.map(({ database, events }) => ({
      database,
      redating: compareWithCopy(log, imported, events).redating,
    }));
    const signed = imported.misdated.map(({ position, stored }) =>
      redatingOf(stored, log.recordedAt(position as Position) ?? stored),
    );
    // The same event may differ from several of these, so the largest count stands for all.
    const all = [signed.reduce(joinRedatings, undefined), ...others.map((one) => one.redating)].flatMap(
      (one) => one ?? [],
    );
    const whole = all.reduce(joinRedatings, undefined);
    return {
      others,
      undated: [...imported.withheld.keys()],
      redating: whole && { ...whole, events: Math.max(...all.map(({ events }) => events)) },
    };
  });
}

/** The paths of a peer's files. They are asked for when they are first needed. */
export interface RecordFiles {
  history(peerId: string): string | undefined;
  copy(peerId: string): string | undefined;
  /** Why a member's history is not there. */
  missing(peerId: string): string | undefined;
}

export type Records = Awaited<ReturnType<typeof openRecords>>;

function once<Key, Value>(make: (key: Key) => Value): (key: Key) => Value {
  const made = new Map<Key, Value>();
  return (key) => {
    if (!made.has(key)) made.set(key, make(key));
    return made.get(key) as Value;
  };
}

/** A member signs what it likes, and must not keep the others from being audited. The text is part of the report, so it names no path. */
export function asUnreadable(error: unknown): string {
  if (['ENOSPC', 'EMFILE', 'SQLITE_FULL'].includes(errorCode(error) ?? '')) throw error;
  return 'its record cannot be read';
}

/** @param own the collector's history, which names the peers and their keys */
export async function openRecords(own: SoundHistory, files: RecordFiles) {
  const importOf = once(importHistory);
  const imported = await importOf(own);
  const { peers, keys, version } = await withLog(imported.database, peersIn);
  const collector: string = own.report.header.exporter;

  /** Undefined if the bundle has none. */
  const historyOf = once(async (id: string): Promise<History | undefined> => {
    const path = files.history(id);
    return id === collector ? own : path === undefined ? undefined : checkHistory(path, id, { keys });
  });

  /** A text is the fault of the file. */
  const readCopy = (path: string, id: string): Promise<CopyFile | string> =>
    readCopyFile(linesOf(path), id as PeerId, {
      member: keys[id] ?? '',
      holder: (holder) =>
        peers.some((one) => one.peer_id === holder && one.is_full) ? keys[holder] : undefined,
    });

  /** A database for each version of the record, oldest first. */
  const copyOf = once(async (id: string) => {
    const path = files.copy(id);
    const copy = path === undefined ? undefined : await readCopy(path, id);
    if (typeof copy !== 'object') return copy;
    const [{ buildCopyLog }, { openDatabase }] = await Promise.all([
      import('../../src/audit/copy-log.ts'),
      import('../../events/log/schema.ts'),
    ]);
    const versions: Version[] = [];
    for (const { page } of copy.versions) {
      const database = `${path}.${page}.db`;
      const db = openDatabase(database, () => ({ origin: id, publicKey: copy.publicKey, createdAtMs: 0 }));
      db.pragma('synchronous = OFF');
      await withLog(imported.database, (changes) => buildCopyLog(copy, page, changes, db))
        .then(() => versions.push({ database, events: copy.eventsUpTo(page) }), asUnreadable)
        .finally(() => db.close());
    }
    return { holder: copy.holder, versions };
  });

  /** A text is the reason why the bundle has no record of the peer. */
  const recordOf = once(async (id: string): Promise<MemberRecord | string> => {
    const [history, copy] = [await historyOf(id), await copyOf(id)];
    const { holder, versions = [] } = typeof copy === 'object' ? copy : {};
    let absence = files.missing(id) ?? 'it is no longer a member';
    if (history !== undefined && isSound(history)) {
      const made = await importOf(history).catch(asUnreadable);
      if (typeof made === 'object')
        return {
          database: made.database,
          history,
          absence: undefined,
          holder,
          ...(await compareTimes(made, versions)),
        };
      absence = made;
    } else if (history !== undefined) absence = `its history does not verify: ${history.faults.join('; ')}`;
    const { database } = versions.at(-1) ?? {};
    if (database === undefined) return absence;
    const times = await compareTimes({ database, withheld: new Map(), misdated: [] }, versions.slice(0, -1));
    return { database, history: undefined, absence, holder, ...times };
  });

  return {
    collector,
    own: { ...own, ...imported },
    peers,
    keys,
    version,
    historyOf,
    importOf,
    readCopy,
    copyOf,
    recordOf,
  };
}
