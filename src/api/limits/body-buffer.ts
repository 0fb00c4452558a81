/** Collects a body in one buffer. A list of its pieces would cost a hundred bytes for each piece of one byte. */
export class BodyBuffer {
  #buffer = Buffer.alloc(0);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#size);
  }

  /** The buffer grows by half, so it is never much larger than the body. */
  append(piece: Buffer): void {
    const size = this.#size + piece.length;
    if (size > this.#buffer.length)
      this.#buffer = Buffer.concat([this.bytes], Math.max(size, Math.ceil(this.#buffer.length * 1.5)));
    piece.copy(this.#buffer, this.#size);
    this.#size = size;
  }
}
