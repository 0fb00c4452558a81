/** Opens an audit bundle, and checks the archive, the seal and the list of members. Each step runs only if the one before it has passed. */
import { readFileSync, statSync } from 'node:fs';
import { signatureBytes } from '../../events/proof/ed25519.ts';
import {
  type BundleIndex,
  bundleMessage,
  FILES,
  filesOf,
  readIndex,
  readSeal,
  type Seal,
  sumFaults,
} from '../../src/audit/bundle.ts';
import { createAuditKeys } from '../../src/audit/keys.ts';
import { MAX_MEMBERS } from '../../src/audit/limits.ts';
import type { Peer } from '../../src/report/findings.ts';
import { type Part, REPACKED, type Unpacked, unpackBundle } from './archive.ts';
import { checkHistory, isSound } from './history.ts';
import { openRecords, type Records } from './records.ts';

/** Of a file that is read whole. */
const MAX_TEXT_BYTES = 16 * 1_048_576;

type Parts = ReadonlyMap<string, Part>;

export interface OpenedBundle {
  readonly index: BundleIndex;
  readonly seal: Seal;
  readonly parts: Parts;
  readonly records: Records;
}

export interface Bundle {
  readonly faults: readonly string[];
  /** As far as they were read. They may be forged unless `opened` is set. */
  readonly index?: BundleIndex;
  readonly seal?: Seal;
  /** Set if there is no fault. The histories of the other members are checked when they are first needed. */
  readonly opened?: OpenedBundle;
}

/** Empty for a file that is missing or too large. */
export function textIn(parts: Parts, name: string): string {
  const file = parts.get(name)?.path;
  return file === undefined || statSync(file).size > MAX_TEXT_BYTES ? '' : readFileSync(file, 'utf8');
}

const unreadable = (parts: Parts, name: string): string =>
  `${name} ${parts.has(name) ? 'was altered, or was written by a newer Arctic' : 'is missing'}`;

function archiveFaults(archive: Unpacked, parts: Parts): readonly string[] {
  if (archive.fault !== undefined) return [archive.fault];
  return [
    ...archive.parts
      .filter((part) => parts.get(part.name) !== part)
      .map(({ name }) => `${name} is in the archive twice`),
    ...(parts.has(FILES.sums) ? [] : [`${FILES.sums} is missing`]),
  ];
}

function indexFaults(index: BundleIndex, parts: Parts): readonly string[] {
  const named = new Set(filesOf(index));
  const [members, copies] = [new Set<string>(), new Set<string>()];
  const isRepeated = (seen: Set<string>, id: string): boolean => seen.size === seen.add(id).size;
  return [
    ...[...named].filter((name) => !parts.has(name)).map((name) => `${name} is missing`),
    ...[...parts.keys()].filter((name) => !named.has(name)).map((name) => `${name} was added`),
    ...index.members
      .filter(
        ({ peer_id, file, missing }) =>
          isRepeated(members, peer_id) || (file === null) === (missing === null),
      )
      .map(({ name }) => `${FILES.index} must list ${name} once, with a file or as missing`),
    ...index.copies
      .filter(({ peer_id }) => isRepeated(copies, peer_id))
      .map(({ peer_id }) => `${FILES.index} lists two copies of ${peer_id}`),
    // Only a file of this ending has passed the limits of JSON.
    ...[...index.members, ...index.copies].flatMap(({ file }) =>
      file === null || file.endsWith('.jsonl') ? [] : `${FILES.index} lists ${file} as a history`,
    ),
  ];
}

function memberFaults({ members, copies }: BundleIndex, peers: readonly Peer[]): readonly string[] {
  type Named = Pick<Peer, 'peer_id' | 'name'>;
  function differing(all: readonly Named[], others: readonly Named[]): readonly Named[] {
    const names = new Map(others.map(({ peer_id, name }) => [peer_id, name]));
    return all.filter(({ peer_id, name }) => names.get(peer_id) !== name);
  }
  const present = peers.filter(({ is_member }) => is_member);
  return [
    ...differing(present, members).map(({ name }) => `the member ${name} is not listed in ${FILES.index}`),
    ...differing(members, present).map(({ name }) => `${FILES.index} lists ${name}, which is not a member`),
    ...copies
      .filter(({ peer_id }) => !peers.some((one) => one.peer_id === peer_id))
      .map(({ file }) => `${file} is not the record of a present or former member`),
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
  const damage = archiveFaults(archive, parts);
  if (damage.length > 0) return { faults: damage };

  const seal = readSeal(textIn(parts, FILES.seal));
  if (seal === undefined) return { faults: [unreadable(parts, FILES.seal)] };
  if (seal.sha256 !== parts.get(FILES.sums)?.sha256)
    return { seal, faults: [`${FILES.sums} is not the list that ${FILES.seal} names`] };
  const altered = sumFaults(
    textIn(parts, FILES.sums),
    new Map([...parts].map(([name, { sha256 }]) => [name, sha256])),
  );
  if (altered.length > 0) return { seal, faults: altered };
  const listing = textIn(parts, FILES.index);
  if (listing.split('"missing"', MAX_MEMBERS + 2).length > MAX_MEMBERS + 1)
    return { seal, faults: [`the archive is refused: it lists more than ${MAX_MEMBERS} members`] };
  const index = readIndex(listing);
  if (index === undefined) return { seal, faults: [unreadable(parts, FILES.index)] };
  const refused = (...faults: readonly string[]): Bundle => ({ index, seal, faults });
  const mismatches = indexFaults(index, parts);
  if (mismatches.length > 0) return refused(...mismatches);

  const members = new Map(index.members.map((one) => [one.peer_id, one]));
  const copies = new Map(index.copies.map((one) => [one.peer_id, one]));
  const pathOf = (listed: { readonly file: string | null } | undefined) =>
    parts.get(listed?.file ?? '')?.path;
  const collector = members.get(index.collector);
  const ownPath = pathOf(collector);
  if (ownPath === undefined) return refused("the collector's own history is missing");
  const own = await checkHistory(ownPath, index.collector, { rootKeys });
  if (!isSound(own)) return refused(`${collector?.file}: ${own.faults.join('; ')}`);
  const { keys, exporter } = own.report.header;
  const isSigned = createAuditKeys(keys, []).verify(
    exporter,
    bundleMessage(seal),
    signatureBytes(seal.signature),
  );
  if (seal.peer_id !== exporter || isSigned !== true)
    return refused(`${FILES.seal} is not signed by the collector ${collector?.name}`);
  if (!(await archive.isExact(seal.sealed_at))) return refused(REPACKED);

  const records = await openRecords(own, {
    history: (id) => pathOf(members.get(id)),
    copy: (id) => pathOf(copies.get(id)),
    missing: (id) => members.get(id)?.missing ?? undefined,
  });
  const faults = memberFaults(index, records.peers);
  return faults.length > 0
    ? refused(...faults)
    : { faults, index, seal, opened: { index, seal, parts, records } };
}
