/** Tells each poll which peers have changed since its last look, so that a hub's polls skip the other ones. */

/** Gives the peers that may have changed since its last call. An age that only grows is no change. */
export type ChangedPeers = () => ReadonlySet<string>;

export interface PeerChanges {
  note(peerId: string): void;
  /** A new reader, whose first call gives every peer. */
  follow(): ChangedPeers;
}

/** @param refresh notes the changes that the engine has not seen yet */
export function createPeerChanges(all: () => Iterable<string>, refresh: () => void): PeerChanges {
  const readers: { changed: Set<string> }[] = [];
  return {
    note(peerId) {
      for (const { changed } of readers) changed.add(peerId);
    },
    follow() {
      const reader = { changed: new Set(all()) };
      readers.push(reader);
      return () => {
        refresh();
        const { changed } = reader;
        reader.changed = new Set();
        return changed;
      };
    },
  };
}
