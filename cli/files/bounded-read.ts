import { closeSync, openSync, readSync } from 'node:fs';

/** Far more than any key, license, token or list of variables. */
export const SMALL_FILE_BYTES = 1_048_576;

export const tooLarge = (mostBytes: number): Error =>
  new Error(`it is larger than ${mostBytes / 1_048_576} MiB`);

/** A lenient decoder would change a name or a reason without a word. */
export function decodeText(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    throw new Error('it is not UTF-8 text. Save it as UTF-8');
  }
}

/** Reads a file that a user named. Counts the bytes, because a pipe or a device has no size. */
export function readBounded(path: string, mostBytes = SMALL_FILE_BYTES): Buffer {
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(mostBytes + 1);
    for (let length = 0; length <= mostBytes;) {
      const read = readSync(file, bytes, length, bytes.length - length, null);
      if (read === 0) return bytes.subarray(0, length);
      length += read;
    }
    throw tooLarge(mostBytes);
  } finally {
    closeSync(file);
  }
}
