/** Turns the kernel's counts into bytes on the line. Pure. */
import type { NftTally } from '../../kernel/contract.ts';
import { COUNT_IDLE_MS, readCountKey } from '../../rules/lines.ts';
import type { Bytes, LineBytes } from '../contract.ts';
import { addBytes } from './payload.ts';

/** TCP has timestamps, as Linux sends it by default. */
const TRANSPORT_HEADER = { tcp: 32, udp: 8 } as const;

/**
 * The kernel counts a batch of packets (GSO, GRO) as one long packet with one header. This adds the other headers: 3.6 % for TCP over
 * IPv4. The last packet of a batch is half full on average.
 */
export function wireBytes(key: string, packets: number, bytes: number, mtu: () => number): number {
  const { protocol, isLong, isIpv6 } = readCountKey(key);
  if (!isLong) return bytes;
  const header = (isIpv6 ? 40 : 20) + TRANSPORT_HEADER[protocol];
  const onWire = (bytes - packets * header) / (mtu() - header) + packets / 2;
  return bytes + Math.round(Math.max(0, onWire - packets) * header);
}

interface Taken extends Pick<NftTally, 'packets' | 'bytes'> {
  readonly address: string;
  readonly isSent: boolean;
  readonly endsAt: number;
}

/** Answers the growth by address, from the tallies of each set. That of an address for which `isKnown` is false is kept for later. */
export function createGrowth(mtuTo: (address: string) => number) {
  /** By set and key. */
  const taken: Map<string, Taken>[] = [];
  return (sets: readonly (readonly NftTally[])[], isKnown: (address: string) => boolean, now: number) => {
    const grown = new Map<string, Bytes>();
    for (const [set, tallies] of sets.entries()) {
      const ofSet = taken[set] ?? new Map<string, Taken>();
      taken[set] = ofSet;
      for (const { key, packets, bytes, idleMs } of tallies) {
        const last = ofSet.get(key);
        const { address, isSent } = last ?? readCountKey(key);
        if (!isKnown(address)) continue;
        ofSet.set(key, { address, isSent, packets, bytes, endsAt: now - idleMs + COUNT_IDLE_MS });
        const from = last && last.packets <= packets && last.bytes <= bytes ? last : { packets: 0, bytes: 0 };
        if (packets === from.packets) continue;
        const more = wireBytes(key, packets - from.packets, bytes - from.bytes, () => mtuTo(address));
        addBytes(grown, address, { sent: isSent ? more : 0, received: isSent ? 0 : more });
      }
      // A reading may miss a count, so only time tells that one has ended.
      for (const [key, { endsAt }] of ofSet) if (endsAt < now) ofSet.delete(key);
    }
    return grown;
  };
}

/** The peers behind one address share its bytes in proportion to their payload, and evenly without any. */
export function byPeer(
  grown: ReadonlyMap<string, Bytes>,
  peersAt: (address: string) => readonly string[],
  services: readonly LineBytes[],
): LineBytes[] {
  const payload = new Map<string, Bytes>();
  for (const row of services) addBytes(payload, row.peerId, row);
  const lines = new Map<string, LineBytes>();
  for (const [address, bytes] of grown) {
    const peers = peersAt(address);
    const share = (direction: keyof Bytes): number[] => {
      const weights = peers.map((peer) => 1 + (payload.get(peer)?.[direction] ?? 0));
      let [rest, weight] = [bytes[direction], weights.reduce((sum, one) => sum + one, 0)];
      return weights.map((own) => {
        const part = Math.round(rest * (own / weight));
        [rest, weight] = [rest - part, weight - own];
        return part;
      });
    };
    const [sent, received] = [share('sent'), share('received')];
    for (const [at, peerId] of peers.entries())
      addBytes(lines, peerId, { peerId, sent: sent[at] ?? 0, received: received[at] ?? 0 });
  }
  return [...lines.values()].filter(({ sent, received }) => sent + received > 0);
}
