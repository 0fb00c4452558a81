/**
 * The last guard, kept in a file so that it can be loaded without the event log. The file holds the compiled table. It is in the
 * configuration directory, because the data directory may be mounted after the network.
 */
import { readFileSync } from 'node:fs';
import { open, readlink, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { VersionVector } from '../../events/log/contract.ts';
import { asOwner } from '../../events/log/owner.ts';
import type { ProtectedNetwork } from '../../projections/desired/contract.ts';
import { fileRefusal } from '../identity/private-file.ts';
import type { Nft, NftTable } from '../kernel/contract.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { isCidr } from '../vocabulary/net/cidr.ts';

export interface SavedProtection {
  readonly networks: readonly ProtectedNetwork[];
  /** The IDs of the releases that the list has had. */
  readonly releases: readonly string[];
}

export interface SavedGuard {
  /** The changes that the log held. */
  readonly vector: VersionVector;
  readonly table: NftTable;
  /** Absent in a file of 1.11 or earlier. */
  readonly protection?: SavedProtection | undefined;
}

const FORMAT = 1;
/** Serialising so many elements takes about a millisecond. */
const ELEMENTS_PER_WRITE = 2_000;

export const guardPath = (configDir: string): string => join(configDir, 'guard.json');

const unusable = (configDir: string, error: unknown): ArcticError =>
  new ArcticError(
    'UNAVAILABLE',
    `cannot load the guard from ${guardPath(configDir)}: ${error instanceof Error ? error.message : error}. Start the agent, which writes the file again.`,
  );

const isProtection = (saved: SavedProtection | undefined): boolean =>
  saved === undefined ||
  (Array.isArray(saved.releases) &&
    saved.networks.every(({ cidr, source = cidr }) => isCidr(cidr) && isCidr(source)));

/** Undefined if there is no file. */
export async function readSavedGuard(configDir: string): Promise<SavedGuard | undefined> {
  try {
    const path = guardPath(configDir);
    const { format, vector, protection, chains, sets } = JSON.parse(
      asOwner(path, () => readFileSync(path, 'utf8')),
    );
    if (format !== FORMAT || !Array.isArray(chains) || !Array.isArray(sets) || !isProtection(protection))
      throw new Error('unknown format');
    return { vector: { ...vector }, protection, table: { ...GUARD_TABLE, chains, sets } };
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw unusable(configDir, error);
  }
}

export const hasGuard = async (nft: Nft): Promise<boolean> =>
  (await nft.listTables()).some(
    ({ family, name }) => family === GUARD_TABLE.family && name === GUARD_TABLE.name,
  );

/** A guard that is in the kernel stays: it is at least as new as the file. */
export async function loadSavedGuard(nft: Nft, configDir: string): Promise<'loaded' | 'present' | 'none'> {
  if (await hasGuard(nft)) return 'present';
  const saved = await readSavedGuard(configDir);
  if (saved === undefined) return 'none';
  await nft.replaceTable(saved.table).catch((error: unknown) => {
    throw unusable(configDir, error);
  });
  return 'loaded';
}

function* jsonParts({ vector, protection, table: { chains, sets } }: SavedGuard): Generator<string> {
  const opened = (head: object, list: string): string => `${JSON.stringify(head).slice(0, -1)},"${list}":[`;
  yield opened({ format: FORMAT, vector, protection, chains }, 'sets');
  for (const [index, { elements, ...head }] of sets.entries()) {
    yield `${index > 0 ? ',' : ''}${opened(head, 'elements')}`;
    for (let at = 0; at < elements.length; at += ELEMENTS_PER_WRITE) {
      const part = elements
        .slice(at, at + ELEMENTS_PER_WRITE)
        .map(({ key, data, comment }) => ({ key, data, comment }));
      yield `${at > 0 ? ',' : ''}${JSON.stringify(part).slice(1, -1)}`;
    }
    yield ']}';
  }
  yield ']}\n';
}

async function writeDurably(
  path: string,
  flags: 'w' | 'r',
  parts: Iterable<string>,
  mode?: number,
): Promise<void> {
  const file = await open(path, flags, 0o600);
  try {
    if (mode !== undefined) await file.chmod(mode);
    for (const part of parts) await file.writeFile(part);
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Replaces the file whole or not at all. Undefined removes it. */
export async function saveGuard(configDir: string, guard: SavedGuard | undefined): Promise<void> {
  // For a user that cannot write CONFIG_DIR, the unit links the file into a directory of that user, whose group is root.
  const link = await readlink(guardPath(configDir)).catch(() => undefined);
  const path = resolve(configDir, link ?? guardPath(configDir));
  const temporary = `${path}.new`;
  try {
    if (guard === undefined) await rm(path, { force: true });
    else {
      await writeDurably(temporary, 'w', jsonParts(guard), link === undefined ? undefined : 0o640);
      await rename(temporary, path);
    }
    await writeDurably(dirname(path), 'r', []);
  } catch (error) {
    throw fileRefusal('write', path, error);
  } finally {
    await rm(temporary, { force: true }).catch(() => undefined);
  }
}
