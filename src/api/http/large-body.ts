import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { Work } from '../../scheduling/slices.ts';

/** Small enough for V8's young generation, and for the progress of a slow reader to show. */
const CHUNK_CHARACTERS = 65_536;

/** A finished answer, held outside the heap. Each chunk is freed once the socket has taken it. */
export class LargeBody extends Readable {
  readonly #chunks: Buffer[];
  readonly length: number;
  readonly sha256: Buffer;

  constructor(chunks: Buffer[], sha256: Buffer) {
    super();
    this.#chunks = chunks;
    this.length = chunks.reduce((sum, { length }) => sum + length, 0);
    this.sha256 = sha256;
  }

  override _read(): void {
    // A fast reader would otherwise take the whole body in one turn.
    setImmediate(() => this.push(this.#chunks.shift() ?? null));
  }
}

export function* largeBody(pieces: Iterable<string>): Work<LargeBody> {
  const chunks: Buffer[] = [];
  const hash = createHash('sha256');
  let text = '';
  const flush = () => {
    const chunk = Buffer.from(text);
    hash.update(chunk);
    chunks.push(chunk);
    text = '';
  };
  for (const piece of pieces) {
    if (text.length >= CHUNK_CHARACTERS) flush();
    text += piece;
    yield;
  }
  flush();
  return new LargeBody(chunks, hash.digest());
}
