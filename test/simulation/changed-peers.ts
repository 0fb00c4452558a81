/** The changes of a simulated engine, found by comparing its state. A poll that needs a further look then fails as on a real one. */
import type { ChangedPeers } from '../../src/engines/peer-changes.ts';

/** `stateOf` gives times in place of ages. */
export const followStates =
  (peers: () => Iterable<string>, stateOf: (peerId: string) => unknown) => (): ChangedPeers => {
    let last = new Map<string, string>();
    return () => {
      const before = last;
      last = new Map(Array.from(peers(), (peerId) => [peerId, JSON.stringify([stateOf(peerId)])]));
      return new Set([...before.keys(), ...last.keys()].filter((id) => before.get(id) !== last.get(id)));
    };
  };
