import { hash } from 'node:crypto';
import { finished } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createDeflateRaw, deflateRawSync, inflateRaw, inflateRawSync } from 'node:zlib';
import type { Log } from '../../events/log/contract.ts';
import { calling, nextSlice } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { FOLD_VERSION, Fold } from '../fold.ts';
import type { Trusts } from '../folds/license.ts';

const NAME = 'views';
/** SHA-256 of the rest stands first: a damaged snapshot must be passed over, never believed. */
const CHECK_LENGTH = 32;
/** The fastest: the text halves and halves again as it is. */
const LEVEL = { level: 1 } as const;
/** More than most pieces of text take. */
const PIECE_BYTES = 1024 * 1024;

/** Writes the fold as it is now, at once. */
export function storeSnapshot(snapshots: Log['snapshots'], fold: Fold, position: Position): void {
  const digest = fold.digest();
  put(snapshots, position, digest, withChecksum(deflateRawSync(fold.encode(), LEVEL)));
}

/**
 * Writes the fold as it is now, a few milliseconds at a time. `isWanted` is asked between the turns.
 */
export async function storeSnapshotInTurns(
  { snapshots, writes }: Pick<Log, 'snapshots' | 'writes'>,
  fold: Fold,
  position: Position,
  isWanted: () => boolean,
): Promise<void> {
  const digest = fold.digest();
  const state = await packInTurns(fold.encodeInTurns(), isWanted);
  await writes.run(calling(() => state && isWanted() && put(snapshots, position, digest, state)));
}

/** Compresses text a piece at a time, behind a checksum. Undefined once `isWanted` says no. */
export async function packInTurns(
  pieces: Iterable<string>,
  isWanted: () => boolean,
): Promise<Buffer | undefined> {
  const deflate = createDeflateRaw(LEVEL);
  const compressed: Buffer[] = [];
  deflate.on('data', (chunk: Buffer) => compressed.push(chunk));
  const done = finished(deflate);
  // Not wanted any more, it ends before it is done.
  done.catch(() => undefined);
  try {
    // One for all pieces: 100,000 routes are 20 MB of text, which nobody would give back before the next collection.
    let room = Buffer.allocUnsafeSlow(PIECE_BYTES);
    for (const piece of pieces) {
      const length = Buffer.byteLength(piece);
      if (length > room.length) room = Buffer.allocUnsafeSlow(length);
      room.write(piece);
      await new Promise<void>((resolve, reject) => {
        deflate.write(room.subarray(0, length), (error) => (error ? reject(error) : resolve()));
      });
      await nextSlice();
      if (!isWanted()) return undefined;
    }
    deflate.end();
    await done;
  } finally {
    deflate.destroy();
  }
  return isWanted() ? withChecksum(Buffer.concat(compressed)) : undefined;
}

const withChecksum = (state: Buffer): Buffer => Buffer.concat([hash('sha256', state, 'buffer'), state]);

/** The bytes behind the checksum; undefined when it is wrong. */
function checked(packed: Uint8Array): Uint8Array | undefined {
  const state = packed.subarray(CHECK_LENGTH);
  return hash('sha256', state, 'buffer').equals(packed.subarray(0, CHECK_LENGTH)) ? state : undefined;
}

/** The inverse of `packInTurns`; inflates on the thread pool. */
export async function unpack(packed: Uint8Array): Promise<Buffer> {
  const state = checked(packed);
  if (state === undefined) throw new Error('its checksum is wrong');
  // The text is about six times as long. In one chunk it is not copied, and the unused rest is never mapped.
  return promisify(inflateRaw)(state, { chunkSize: 12 * packed.length });
}

function put(snapshots: Log['snapshots'], position: Position, digest: string, state: Buffer): void {
  snapshots.put(NAME, { position, digest, foldVersion: FOLD_VERSION, state });
}

/** The newest usable snapshot, or undefined: one of another fold, of a longer log or damaged is not used. */
export function loadSnapshot(
  snapshots: Pick<Log['snapshots'], 'latest'>,
  head: Position,
  onProblem: (reason: string) => void,
  trusts?: Trusts,
): { readonly fold: Fold; readonly position: Position } | undefined {
  const row = snapshots.latest(NAME);
  if (row === undefined || row.foldVersion !== FOLD_VERSION) return undefined;
  if (row.position > head) {
    onProblem(
      `snapshot of position ${row.position} is newer than the log (${head}); replaying the log instead`,
    );
    return undefined;
  }
  try {
    const state = checked(row.state);
    if (state !== undefined)
      return { fold: Fold.decode(inflateRawSync(state), trusts), position: row.position };
    onProblem(`snapshot of position ${row.position} is damaged; replaying the log instead`);
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    onProblem(`snapshot of position ${row.position} cannot be read (${reason}); replaying the log instead`);
    return undefined;
  }
}
