/** Leads from a peer to its services and back, so that no poll searches the lists of a hub. Pure. */
import type { TproxyConfig, TproxyService } from './contract.ts';

export const exitsOf = ({ peerId, standbyPeerIds = [] }: TproxyService) => [peerId, ...standbyPeerIds];

function byPeer(services: readonly TproxyService[]): ReadonlyMap<string, readonly TproxyService[]> {
  const lists = new Map<string, TproxyService[]>();
  for (const service of services)
    for (const peerId of exitsOf(service)) lists.getOrInsert(peerId, []).push(service);
  return lists;
}

const indexes = new WeakMap<TproxyConfig, ReturnType<typeof build>>();

function build({ entries, exits, peers }: TproxyConfig) {
  const [entriesTo, exitsFrom] = [byPeer(entries), byPeer(exits)];
  const addresses = new Map(peers.map((peer) => [peer.peerId, peer]));
  return {
    entries: new Map(entries.map((one) => [one.serviceId, one])),
    /** By each of their exits. */
    entriesTo,
    exitsFrom,
    addresses,
    peersOf: new Map([...exits, ...entries].map((one) => [one.serviceId, exitsOf(one)])),
    peers: new Set([...entriesTo.keys(), ...exitsFrom.keys(), ...addresses.keys()]),
    /** The exits for which `auto` chooses a transport. */
    choosing: new Set(entries.filter(({ transport }) => transport === 'auto').flatMap(exitsOf)),
  };
}

/** The same object for the same configuration. */
export const indexOf = (config: TproxyConfig) => indexes.getOrInsertComputed(config, build);
