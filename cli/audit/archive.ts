/** The container of an audit bundle: a tar archive with gzip. */
import { createHash } from 'node:crypto';
import {
  closeSync,
  createReadStream,
  createWriteStream,
  openSync,
  readSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createGunzip, createGzip, gunzipSync } from 'node:zlib';
import { BUNDLE_ROOT } from '../../src/audit/bundle.ts';
import { createLineGuard, LimitError, MAX_FILES, maxUnpacked } from '../../src/audit/limits.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { errorCode, Failure } from '../failure.ts';
import { ForeignArchive, readTar, type TarEntry, writeTar } from '../files/tar.ts';

/** One file of a bundle. The name is never used as a path on this host. */
export interface Part {
  readonly name: string;
  readonly path: string;
  readonly sha256: string;
}

/** Reads the first bytes of a file; none if it is no regular file or cannot be read. */
export function headOf(path: string): Buffer {
  try {
    if (!statSync(path).isFile()) return Buffer.alloc(0);
    const [file, head] = [openSync(path, 'r'), Buffer.alloc(4_096)];
    try {
      return head.subarray(0, readSync(file, head));
    } finally {
      closeSync(file);
    }
  } catch {
    return Buffer.alloc(0);
  }
}

const isCompressed = (head: Buffer): boolean => head[0] === 0x1f && head[1] === 0x8b;

/** Also true without the compression, which browsers remove from a download. */
export function isBundle(path: string): boolean {
  try {
    const head = headOf(path);
    const start = isCompressed(head) ? gunzipSync(head, { finishFlush: constants.Z_SYNC_FLUSH }) : head;
    // Another program may have packed it again, behind headers of its own.
    return [0, 512, 1_024, 1_536, 2_048].some((at) =>
      start
        .toString('latin1', at, at + 100)
        .replace(/^\.\//, '')
        .startsWith(BUNDLE_ROOT),
    );
  } catch {
    return false;
  }
}

/** @throws LimitError for a file of JSON that a verifier would refuse */
export async function writePart(
  name: string,
  path: string,
  content: AsyncIterable<Uint8Array | string> | Iterable<string>,
): Promise<Part> {
  const sum = createHash('sha256');
  const guard = /\.jsonl?$/.test(name) ? createLineGuard(name) : undefined;
  async function* summed() {
    for await (const piece of content) {
      guard?.(typeof piece === 'string' ? Buffer.from(piece) : piece);
      sum.update(piece);
      yield piece;
    }
  }
  await pipeline(summed(), createWriteStream(path, { mode: 0o600 }));
  return { name, path, sha256: sum.digest('hex') };
}

const tarOf = (parts: readonly Part[], time: string): AsyncIterable<Uint8Array> =>
  writeTar(
    parts.map(
      ({ name, path }): TarEntry => ({
        name: BUNDLE_ROOT + name,
        mode: 0o600,
        mtime: Math.floor(Date.parse(time) / 1_000),
        content: { path, size: statSync(path).size },
      }),
    ),
  );

/** @param time the time of the seal, which dates every file */
export async function packBundle(parts: readonly Part[], time: string, path: string): Promise<void> {
  async function pack(strategy: number, flags: string): Promise<boolean> {
    const gzip = createGzip({ strategy });
    const file = createWriteStream(path, { flags, mode: 0o600, flush: true });
    await pipeline(Readable.from(tarOf(parts, time)), gzip, file);
    return gzip.bytesWritten <= maxUnpacked(file.bytesWritten);
  }
  // A member with a very repetitive history must not take the bundle past its limit. Huffman codes alone gain at most 8 times.
  if (!(await pack(constants.Z_DEFAULT_STRATEGY, 'wx'))) await pack(constants.Z_HUFFMAN_ONLY, 'w');
}

export const REPACKED =
  'the archive was packed again by another program, or contains extra data. Verify the file that Arctic wrote';

export interface Unpacked {
  readonly parts: readonly Part[];
  /** Why the archive was not read to its end. */
  readonly fault: string | undefined;
  /** The archive has no byte but those that `packBundle` writes for its parts. Other programs may find more files in another one. */
  isExact(time: string): Promise<boolean>;
}

export async function unpackBundle(path: string, directory: string): Promise<Unpacked> {
  const parts: Part[] = [];
  const whole = createHash('sha256');
  let fault: string | undefined;
  const [file, plain] = [
    createReadStream(path),
    isCompressed(headOf(path)) ? createGunzip() : new PassThrough(),
  ];
  const chunks = file
    .on('error', (error) => plain.destroy(error))
    .pipe(plain)
    [Symbol.asyncIterator]();
  const limit = maxUnpacked(statSync(path).size);
  let unpacked = 0;
  function expectWithinLimit(bytes: number): void {
    if (bytes > limit) throw new LimitError(`it unpacks to more than ${limit} bytes, the limit for its size`);
  }
  async function* summed(): AsyncGenerator<Uint8Array> {
    for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
      unpacked += next.value.length;
      expectWithinLimit(unpacked);
      whole.update(next.value);
      yield next.value;
    }
  }
  async function unpack(): Promise<void> {
    let announced = 0;
    for await (const { name, size, content } of readTar(summed())) {
      announced += size;
      expectWithinLimit(announced);
      const { bavail, bsize } = statfsSync(directory);
      if (size > bavail * bsize)
        throw new Failure(
          EXIT.general,
          `cannot unpack ${path}: it contains a file of ${size} bytes, and ${directory} lacks the space. Set TMPDIR to a directory with more free space.`,
        );
      if (parts.length === MAX_FILES) throw new LimitError(`it has more than ${MAX_FILES} files`);
      if (!name.startsWith(BUNDLE_ROOT)) throw new ForeignArchive();
      parts.push(
        await writePart(name.slice(BUNDLE_ROOT.length), join(directory, `part-${parts.length}`), content),
      );
    }
  }
  try {
    await unpack().catch((error: unknown) => {
      if (!(error instanceof ForeignArchive)) throw error;
      fault = REPACKED;
    });
    // Only the checksum at the end tells a foreign header from a damaged one.
    for await (const _ of summed());
  } catch (error) {
    if (!(error instanceof RangeError) && !errorCode(error)?.startsWith('Z_')) throw error;
    fault = `the archive is ${error instanceof LimitError ? 'refused' : 'damaged'}: ${(error as Error).message}`;
  } finally {
    file.destroy();
    plain.destroy();
  }
  const found = whole.digest('hex');
  return {
    parts,
    fault,
    async isExact(time) {
      const due = createHash('sha256');
      for await (const piece of tarOf(parts, time)) due.update(piece);
      return (
        due.digest('hex') === found &&
        ('bytesWritten' in plain ? plain.bytesWritten : unpacked) === statSync(path).size
      );
    },
  };
}
