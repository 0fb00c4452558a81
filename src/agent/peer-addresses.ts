/** Wires the resolver and the choice of each peer's address, which gossip, the relay and the tunnel share. */
import { lookup } from 'node:dns/promises';
import { type AddressChoiceDeps, createAddressChoice } from '../desired-state/choose-address.ts';
import { createWarnSeldom } from '../engines/tproxy/rate-limited-log.ts';
import { createResolver } from '../host/resolver.ts';
import type { Core } from './core.ts';

export type PeerAddresses = ReturnType<typeof wirePeerAddresses>;

export function wirePeerAddresses(
  { clock, logger, undo }: Core,
  peers: Pick<AddressChoiceDeps, 'listed' | 'probe'>,
) {
  const warnSeldom = createWarnSeldom(logger, clock);
  const listeners = new Set<() => void>();
  const resolver = createResolver({
    clock,
    lookup: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),
    changed: (host): void => choice.resolved(host),
    failed: (host, err) =>
      warnSeldom(
        host,
        { host, err },
        "cannot resolve a peer's name; using its last known address until a retry succeeds",
      ),
  });
  const choice = createAddressChoice({
    ...peers,
    clock,
    resolver,
    moved: (peer, from, to) =>
      logger.info({ peer, from: from?.ip, to: to.ip }, 'traffic moved to another address of the peer'),
    changed() {
      for (const listener of listeners) listener();
    },
  });
  undo.add('peer addresses', choice.stop);
  return {
    ...choice,
    resolver,
    /** Returns the function that unsubscribes. */
    onChanged(listener: () => void): () => void {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}
