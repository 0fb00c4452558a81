/** The proof that one Merkle tree begins with another (RFC 9162, section 2.1.4). It consists of hashes only. */
import { join } from './merkle.ts';

export interface TreeHead {
  readonly size: number;
  /** 32 bytes. */
  readonly root: Uint8Array;
}

/** The root over the leaves from `start` up to, but without, `end`. */
export type Subtree = (start: number, end: number) => Uint8Array;

/** The size of the left child of a tree with two or more leaves: the largest power of two below its size. */
export const leftSize = (size: number): number => 2 ** ((size - 1).toString(2).length - 1);

/** `older` is at least 1, and at most `newer`. */
export function proveConsistency(subtree: Subtree, older: number, newer: number): readonly Uint8Array[] {
  const prove = (start: number, end: number): readonly Uint8Array[] => {
    // The verifier has the root of the older tree.
    if (end === older) return start === 0 ? [] : [subtree(start, end)];
    const middle = start + leftSize(end - start);
    return older <= middle
      ? [...prove(start, middle), subtree(middle, end)]
      : [...prove(middle, end), subtree(start, middle)];
  };
  return prove(0, newer);
}

export function isConsistent(older: TreeHead, newer: TreeHead, proof: readonly Uint8Array[]): boolean {
  if (older.size < 1 || older.size > newer.size) return false;
  const left = [...proof];
  /** The root of a part of the newer tree, and that of the leaves which the older tree has of it. */
  const roots = (start: number, end: number): readonly [older: Uint8Array, newer: Uint8Array] | undefined => {
    if (end === older.size) {
      const both = start === 0 ? older.root : left.pop();
      return both && [both, both];
    }
    const sibling = left.pop();
    const middle = start + leftSize(end - start);
    const child = older.size <= middle ? roots(start, middle) : roots(middle, end);
    if (sibling === undefined || child === undefined) return undefined;
    return older.size <= middle
      ? [child[0], join(child[1], sibling)]
      : [join(sibling, child[0]), join(sibling, child[1])];
  };
  const found = roots(0, newer.size);
  return (
    found !== undefined &&
    left.length === 0 &&
    Buffer.compare(found[0], older.root) === 0 &&
    Buffer.compare(found[1], newer.root) === 0
  );
}
