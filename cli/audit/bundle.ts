/** Opens an audit bundle, and checks it: the archive, the seal, the list of members and each history. */
import { hash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import {
  type BundleIndex,
  type BundleMember,
  bundleMessage,
  FILES,
  readIndex,
  readSeal,
  type Seal,
  sumFaults,
} from '../../events/audit/bundle.ts';
import { type HeaderLine, isWhole } from '../../events/audit/format.ts';
import { createAuditKeys } from '../../events/audit/keys.ts';
import type { AuditReport } from '../../events/audit/verify.ts';
import { signatureBytes } from '../../events/proof/ed25519.ts';
import { Fold } from '../../projections/fold.ts';
import type { PeerView } from '../../projections/views.ts';
import { linesOf, verifyFile } from '../files/audit-files.ts';
import { type Part, unpackBundle } from './archive.ts';

/** Of the index, the sums and the seal, which are read whole. */
const MAX_TEXT_BYTES = 16 * 1_048_576;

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
  const report = await verifyFile(path, 'rootKeys' in trust ? trust.rootKeys : [], () => {}).catch(
    () => undefined,
  );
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
  const { importExport } = await import('../../events/audit/import.ts');
  const database = `${path}.db`;
  return { database, ...(await importExport(report.header, linesOf(path), database, true)) };
}

export type ImportedHistory = Awaited<ReturnType<typeof importHistory>>;

/** The members at the end of a log, and the key of each peer. */
export async function membersIn(database: string) {
  const { openLogReader } = await import('../../events/log/log.ts');
  const log = openLogReader({ path: database });
  try {
    const fold = new Fold(log.claims());
    for (const page of log.stored({ stream: 'config' }))
      for (const event of page) if (!event.type.startsWith('route.')) fold.apply(event);
    const peers = fold.peers.list();
    const isListed = ({ id, membership }: PeerView): boolean => membership === 'member' || id === log.origin;
    return {
      members: peers
        .filter(isListed)
        .map(({ id, name }) => ({ peer_id: id, name, is_local: id === log.origin })),
      keys: Object.fromEntries([
        ...peers.map(({ id, public_key }) => [id, public_key] as const),
        ...log.chains().map(({ origin, publicKey }) => [origin, publicKey] as const),
      ]),
    };
  } finally {
    log.close();
  }
}

export interface Bundle {
  /** Of the archive, the seal, the index and the collector's history. Nothing else may be believed unless it is empty. */
  readonly faults: readonly string[];
  readonly index: BundleIndex | undefined;
  readonly seal: Seal | undefined;
  /** By the id of a peer, as the collector's history has them. */
  readonly keys: Readonly<Record<string, string | undefined>>;
  /** Undefined for a missing member. Each history is checked once, when it is first needed. */
  historyOf(member: BundleMember): Promise<History | undefined>;
  importOf(history: SoundHistory): Promise<ImportedHistory>;
}

function once<Key, Value>(make: (key: Key) => Value): (key: Key) => Value {
  const made = new Map<Key, Value>();
  return (key) => {
    if (!made.has(key)) made.set(key, make(key));
    return made.get(key) as Value;
  };
}

function indexFaults({ members }: BundleIndex, parts: ReadonlyMap<string, Part>): readonly string[] {
  const named = [...Object.values(FILES), ...members.flatMap(({ file }) => file ?? [])];
  const ids = members.map(({ peer_id }) => peer_id);
  return [
    ...named.filter((name) => !parts.has(name)).map((name) => `${name} is missing`),
    ...[...parts.keys()].filter((name) => !named.includes(name)).map((name) => `${name} was added`),
    ...members
      .filter(
        ({ peer_id, file, missing }, at) =>
          ids.indexOf(peer_id) !== at || (file === null) === (missing === null),
      )
      .map(({ name }) => `${FILES.index} must list ${name} once, with a file or as missing`),
  ];
}

/** @param directory an empty one, which holds the files for as long as the bundle is used */
export async function openBundle(
  path: string,
  directory: string,
  rootKeys: readonly string[],
): Promise<Bundle> {
  const archive = await unpackBundle(path, directory);
  const parts = new Map(archive.parts.map((part) => [part.name, part]));
  function textOf(name: string): string {
    const file = parts.get(name)?.path;
    return file === undefined || statSync(file).size > MAX_TEXT_BYTES ? '' : readFileSync(file, 'utf8');
  }
  const [index, seal, sums] = [
    readIndex(textOf(FILES.index)),
    readSeal(textOf(FILES.seal)),
    textOf(FILES.sums),
  ];
  const unreadable = (name: string): string =>
    `${name} ${parts.has(name) ? 'was altered, or was written by a newer Arctic' : 'is missing'}`;
  const faults = [
    ...(archive.fault === undefined ? [] : [`the archive is damaged: ${archive.fault}`]),
    ...archive.parts
      .filter((part) => parts.get(part.name) !== part)
      .map(({ name }) => `${name} is in the archive twice`),
    ...(parts.has(FILES.sums)
      ? sumFaults(sums, new Map(archive.parts.map(({ name, sha256 }) => [name, sha256])))
      : [unreadable(FILES.sums)]),
    ...(index === undefined ? [unreadable(FILES.index)] : indexFaults(index, parts)),
    ...(seal === undefined ? [unreadable(FILES.seal)] : []),
  ];

  let keys: Bundle['keys'] = {};
  const importOf = once(importHistory);
  const historyOf = once(async ({ peer_id, file }: BundleMember) => {
    const part = parts.get(file ?? '');
    return part && checkHistory(part.path, peer_id, peer_id === index?.collector ? { rootKeys } : { keys });
  });
  const collector = index?.members.find(({ peer_id }) => peer_id === index.collector);
  const own = collector && (await historyOf(collector));
  if (own !== undefined && isSound(own) && index !== undefined) {
    const known = await membersIn((await importOf(own)).database);
    keys = known.keys;
    const differing = (all: readonly Pick<BundleMember, 'peer_id' | 'name'>[], others: typeof all) =>
      all.filter(({ peer_id, name }) => !others.some((one) => one.peer_id === peer_id && one.name === name));
    faults.push(
      ...differing(known.members, index.members).map(
        ({ name }) => `the member ${name} is not listed in ${FILES.index}`,
      ),
      ...differing(index.members, known.members).map(
        ({ name }) => `${FILES.index} lists ${name}, which is not a member`,
      ),
    );
    const isSigned = (one: Seal): boolean =>
      one.peer_id === index.collector &&
      createAuditKeys(own.report.header.keys, []).verify(
        own.report.header.exporter,
        bundleMessage(one),
        signatureBytes(one.signature),
      ) === true;
    if (seal !== undefined && !isSigned(seal))
      faults.push(`${FILES.seal} is not signed by the collector ${collector?.name}`);
  } else if (index !== undefined)
    faults.push(
      own ? `${collector?.file}: ${own.faults.join('; ')}` : "the collector's own history is missing",
    );
  if (seal !== undefined && parts.has(FILES.sums) && seal.sha256 !== hash('sha256', sums))
    faults.push(`${FILES.sums} is not the list that was sealed`);
  if (faults.length === 0 && seal !== undefined && !(await archive.isExact(seal.sealed_at)))
    faults.push('the archive was packed again, or contains extra data');
  return { faults: [...new Set(faults)], index, seal, keys, historyOf, importOf };
}
