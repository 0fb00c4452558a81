/**
 * The Merkle tree over this host's local events. It keeps the root of every full tile of leaves, in `meta` too. So a root or a
 * proof for any size reads only a few tiles of events, and a start does not hash the log again.
 */
import type { CheckpointLog } from '../log/contract.ts';
import { localEvent, localSize } from '../log/local-chain.ts';
import { leftSize, type Subtree } from './consistency.ts';
import { EMPTY_FRONTIER, extend, join, rootOf } from './merkle.ts';

/** Leaves: 3 ms to read and hash. The roots of a million events take 125 KB. */
const TILE = 256;
/** While a long history is hashed, its roots are stored after so many tiles. */
const STORE_EVERY = 256;
const TILES_KEY = 'witness.tiles';

export interface LocalTree {
  /** Hashes one more tile. False while more are left; a subtree would then read them all. */
  advance(): boolean;
  readonly subtree: Subtree;
}

export function createLocalTree(log: CheckpointLog): LocalTree {
  let tiles: Uint8Array[] | undefined;
  /** Perfect subtrees of several tiles, by their bounds. */
  const inner = new Map<string, Uint8Array>();

  /** The hash of an event covers all before it, so one comparison shows that the roots belong to this chain. */
  function load(): Uint8Array[] {
    const [lastHash, ...roots] = (log.meta.get(TILES_KEY) ?? '').split(' ');
    const isValid = roots.length > 0 && localEvent(log, roots.length * TILE)?.hash === lastHash;
    return isValid ? roots.map((root) => Buffer.from(root, 'base64')) : [];
  }

  function store(roots: readonly Uint8Array[]): void {
    const lastHash = localEvent(log, roots.length * TILE)?.hash;
    log.meta.set(
      TILES_KEY,
      [lastHash, ...roots.map((root) => Buffer.from(root).toString('base64'))].join(' '),
    );
  }

  const read: Subtree = (start, end) =>
    rootOf(extend(EMPTY_FRONTIER, log.checkpoints.hashes(log.origin, start, end, 'local')));

  const subtree: Subtree = (start, end) => {
    const size = end - start;
    if (size <= TILE) return (size === TILE ? tiles?.[start / TILE] : undefined) ?? read(start, end);
    const half = leftSize(size);
    const root =
      inner.get(`${start} ${end}`) ?? join(subtree(start, start + half), subtree(start + half, end));
    if (size === 2 * half) inner.set(`${start} ${end}`, root);
    return root;
  };

  return {
    subtree,
    advance() {
      tiles ??= load();
      const due = Math.floor(localSize(log) / TILE);
      if (tiles.length >= due) return true;
      tiles.push(read(tiles.length * TILE, (tiles.length + 1) * TILE));
      if (tiles.length === due || tiles.length % STORE_EVERY === 0) store(tiles);
      return tiles.length === due;
    },
  };
}
