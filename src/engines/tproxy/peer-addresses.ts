/** Where peers are that are given by name. The native relay's thread knows addresses only. */

import { isIP } from 'node:net';
import type { Clock } from '../../../events/clock.ts';
import type { TproxyPeer } from './contract.ts';

export interface PeerAddressesDependencies {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** All addresses of a name, the preferred one first. Rejects when there is none, or nobody to ask. */
  readonly lookup: (host: string) => Promise<readonly string[]>;
  /** A name was found to mean another address than before, or one at all. */
  readonly changed: () => void;
  readonly failed: (host: string, error: unknown) => void;
}

export interface PeerAddresses {
  /** Looks up the names among these from now on, and those given before no more. */
  follow(peers: readonly TproxyPeer[]): void;
  /** The peers with their addresses; one whose name has never been found is left out. */
  resolve(peers: readonly TproxyPeer[]): readonly TproxyPeer[];
  /** It cannot be reached where it was found: it may have moved. */
  unreachable(host: string): void;
  stop(): void;
}

/** Milliseconds until a name that was not found is looked up again: less than a connection waits for a link. */
const RETRY_AFTER = 2_000;
/** Milliseconds between look-ups of a peer that cannot be reached. */
const LOOKUP_EVERY = 5_000;

export function createPeerAddresses(deps: PeerAddressesDependencies): PeerAddresses {
  const { clock, lookup, changed, failed } = deps;
  let followed = new Set<string>();
  /** Kept while a name cannot be looked up: a name server that is away for a moment takes no peer away. */
  const found = new Map<string, string>();
  const askedAt = new Map<string, number>();
  const asking = new Set<string>();
  const retries = new Map<string, () => void>();

  async function ask(host: string, avoided?: string): Promise<void> {
    if (asking.has(host)) return;
    asking.add(host);
    retries.get(host)?.();
    retries.delete(host);
    askedAt.set(host, clock.monotonic());
    let addresses: readonly string[] = [];
    try {
      addresses = await lookup(host);
    } catch (error) {
      if (followed.has(host)) failed(host, error);
    }
    asking.delete(host);
    if (!followed.has(host)) return;
    const before = found.get(host);
    // A name of several addresses is answered in any order; links are not given up for that.
    const kept = addresses.find((address) => address === before && address !== avoided);
    const next = kept ?? addresses.find((address) => address !== avoided) ?? addresses[0];
    if (next === undefined) {
      retries.set(
        host,
        clock.after(RETRY_AFTER, () => void ask(host)),
      );
    } else if (next !== before) {
      found.set(host, next);
      changed();
    }
  }

  return {
    follow(peers) {
      followed = new Set(peers.map(({ host }) => host).filter((host) => isIP(host) === 0));
      for (const host of [...found.keys(), ...retries.keys()]) {
        if (followed.has(host)) continue;
        found.delete(host);
        retries.get(host)?.();
        retries.delete(host);
      }
      for (const host of followed) void ask(host);
    },
    resolve: (peers) =>
      peers.flatMap((peer) => {
        const host = isIP(peer.host) === 0 ? found.get(peer.host) : peer.host;
        return host === undefined ? [] : [{ ...peer, host }];
      }),
    unreachable(host) {
      const due = clock.monotonic() - (askedAt.get(host) ?? Number.NEGATIVE_INFINITY) >= LOOKUP_EVERY;
      if (followed.has(host) && due) void ask(host, found.get(host));
    },
    stop() {
      followed = new Set();
      for (const cancel of retries.values()) cancel();
      retries.clear();
    },
  };
}
