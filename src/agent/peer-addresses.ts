/** Wires the resolver and the choice of each peer's address, which gossip, the relay and the tunnel share. */
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { type AddressChoiceDeps, createAddressChoice } from '../desired-state/choose-address.ts';
import { createWarnSeldom } from '../engines/tproxy/rate-limited-log.ts';
import { createNameLookup, type NameLookupDeps } from '../host/names/lookup.ts';
import { formatRemembered, parseRemembered } from '../host/names/remembered.ts';
import { createResolver } from '../host/resolver.ts';
import { sendMarked } from '../kernel/marked-datagram.ts';
import { calling } from '../scheduling/slices.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import type { Core } from './core.ts';

export type PeerAddresses = ReturnType<typeof wirePeerAddresses>;

const MEMORY_KEY = 'resolved_names';
/** Least time between two writes of the addresses, ms. Some names have another address in every answer. */
const SAVE_EVERY_MS = 60_000;

export function wirePeerAddresses(
  { addon, clock, writerClock, random, logger, undo, log, views, projections }: Core,
  { uplinks, ...peers }: Pick<AddressChoiceDeps, 'listed' | 'probe'> & Pick<NameLookupDeps, 'uplinks'>,
) {
  const warnSeldom = createWarnSeldom(logger, clock);
  const listeners = new Set<() => void>();
  const names = createNameLookup({
    clock,
    random,
    uplinks,
    read: (path) => readFile(path, 'utf8').catch(() => ''),
    system: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),
    send: (server, query, heard) => sendMarked(addon, { ...server, port: 53 }, query, heard),
  });
  const resolver = createResolver({
    clock,
    lookup: names.lookup,
    remembered: parseRemembered(log.meta.get(MEMORY_KEY)),
    changed(host): void {
      saveSoon();
      choice.resolved(host);
    },
    failed: (host, err) =>
      warnSeldom(
        host,
        { host, err },
        "cannot resolve a peer's name; using its last known address until a retry succeeds",
      ),
  });

  let savedAt = Number.NEGATIVE_INFINITY;
  let cancelSave: (() => void) | undefined;
  function save(): void {
    const hosts = views.peers
      .list()
      .flatMap(({ address, endpoints }) => [
        splitAddress(address).host,
        ...endpoints.flatMap((url) => (URL.canParse(url) ? new URL(url).hostname : [])),
      ]);
    const text = formatRemembered(hosts, resolver.known);
    if (text === (log.meta.get(MEMORY_KEY) ?? '[]')) return;
    savedAt = clock.monotonic();
    try {
      log.meta.set(MEMORY_KEY, text);
    } catch (err) {
      logger.warn({ err }, "could not save the addresses of the peers' names");
    }
  }
  function saveSoon(): void {
    cancelSave ??= writerClock.after(Math.max(1_000, savedAt + SAVE_EVERY_MS - clock.monotonic()), () => {
      cancelSave = undefined;
      save();
    });
  }
  // A name is resolved for a join before the log has its peer.
  projections.bus.on('changed', (name) => {
    if (name === 'peers') saveSoon();
  });
  undo.add('names', async () => {
    names.stop();
    cancelSave?.();
    cancelSave = () => undefined;
    await log.writes.run(calling(save));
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
