/** Serialises answers in slices, to the same bytes as `JSON.stringify`. An answer must not change once its handler has returned it. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { inSlices } from '../../scheduling/slices.ts';
import { clientGone } from './client-gone.ts';
import { type LargeBody, largeBody } from './large-body.ts';

/** Values in one call of `JSON.stringify`, about 0.3 ms. */
const PIECE = 2_000;
const CHARACTERS_A_VALUE = 64;
/** Assumed for an item that has not been made yet. */
const VALUES_AN_ITEM = 16;

class LazyList<Row, Item> implements Iterable<Item> {
  readonly rows: readonly Row[];
  readonly #itemOf: (row: Row) => Item;

  constructor(rows: readonly Row[], itemOf: (row: Row) => Item) {
    this.rows = rows;
    this.#itemOf = itemOf;
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (const row of this.rows) yield this.#itemOf(row);
  }

  toJSON(): Item[] {
    return this.rows.map((row) => this.#itemOf(row));
  }
}

/** An array in an answer whose items are made while they are written. `itemOf` must be cheap, and read nothing that changes. */
export const lazyList = <Row, Item>(rows: readonly Row[], itemOf: (row: Row) => Item): Iterable<Item> =>
  new LazyList(rows, itemOf);

const isContainer = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !('toJSON' in value && typeof value.toJSON === 'function');

/** Counts the values inside, and stops above `most`. */
function sizeOf(value: unknown, most = PIECE): number {
  if (typeof value === 'string') return 1 + value.length / CHARACTERS_A_VALUE;
  if (value instanceof LazyList) return 1 + value.rows.length * VALUES_AN_ITEM;
  if (!isContainer(value)) return 1;
  let size = 1;
  for (const part of Array.isArray(value) ? value : Object.values(value)) {
    size += sizeOf(part, most - size);
    if (size > most) break;
  }
  return size;
}

function* piecesOf(value: unknown): Generator<string> {
  if (Array.isArray(value) || value instanceof LazyList) yield* listPieces(value);
  else if (isContainer(value)) yield* objectPieces(value);
  else yield JSON.stringify(value);
}

function* objectPieces(object: Readonly<Record<string, unknown>>): Generator<string> {
  let comma = '';
  yield '{';
  for (const key of Object.keys(object)) {
    const isLarge = sizeOf(object[key]) > PIECE;
    const text: string | undefined = isLarge ? '' : JSON.stringify(object[key]);
    if (text === undefined) continue;
    yield `${comma}${JSON.stringify(key)}:${text}`;
    if (isLarge) yield* piecesOf(object[key]);
    comma = ',';
  }
  yield '}';
}

function* listPieces(items: Iterable<unknown>): Generator<string> {
  let comma = '';
  let batch: unknown[] = [];
  let batchSize = 0;
  function* flush() {
    if (batch.length === 0) return;
    yield comma;
    if (batchSize > PIECE) yield* piecesOf(batch[0]);
    else yield JSON.stringify(batch).slice(1, -1);
    [comma, batch, batchSize] = [',', [], 0];
  }
  yield '[';
  for (const item of items) {
    const size = sizeOf(item);
    // So a batch is small, or it is one large item.
    if (batchSize + size > PIECE) yield* flush();
    batch.push(item);
    batchSize += size;
  }
  yield* flush();
  yield ']';
}

/** V8 allows no longer text. The buffer only reserves these addresses. */
const MAX_BYTES = 2 ** 29;
const GROWTH_BYTES = 2 ** 20;

/** The answer as UTF-8, without a second copy as one text. */
export function jsonBytes(answer: object): Uint8Array {
  const buffer = new ArrayBuffer(0, { maxByteLength: MAX_BYTES });
  const encoder = new TextEncoder();
  let length = 0;
  for (const piece of piecesOf(answer)) {
    const needed = length + 3 * piece.length;
    if (needed > buffer.byteLength) buffer.resize(needed + GROWTH_BYTES);
    length += encoder.encodeInto(piece, new Uint8Array(buffer, length)).written;
  }
  return new Uint8Array(buffer, 0, length);
}

/** `preSerialization`: replaces Fastify's serialiser, which cannot pause. */
export async function serialise(
  _request: FastifyRequest,
  reply: FastifyReply,
  answer: unknown,
): Promise<string | LargeBody> {
  reply.serializer((body) => body);
  return sizeOf(answer) > PIECE
    ? inSlices(largeBody(piecesOf(answer)), clientGone(reply))
    : JSON.stringify(answer);
}
