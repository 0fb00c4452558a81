/** Asks the relay whether it has dialed a connection that a server of the agent has accepted (src/native/relay/ends/dials.h). */
import type { NativeAddon } from '../../native/addon.ts';
import type { RelayAddon } from '../../native/relay/addon.ts';
import { SOCKADDR_LENGTH } from '../../native/sockaddr.ts';
import type { ServiceClient } from './contract.ts';

/** SOL_IP and SOL_IPV6. The option has the same number on both levels (linux/netfilter_ipv4.h, linux/netfilter_ipv6/ip6_tables.h). */
const LEVELS = [0, 41];
const SO_ORIGINAL_DST = 80;

export function dialedClient(
  { addon, relay }: { readonly addon: NativeAddon; readonly relay: RelayAddon },
  slot: number,
  fd: number,
): ServiceClient | undefined {
  const destination = Buffer.alloc(SOCKADDR_LENGTH);
  // The host may redirect another port to this server. Conntrack then knows the address that the relay has dialed.
  const isTracked = LEVELS.some((level) => addon.getsockopt(fd, level, SO_ORIGINAL_DST, destination) >= 0);
  if (!isTracked && addon.getsockname(fd, destination) < 0) return undefined;
  return JSON.parse(relay.relayClientOf(slot, fd, destination)) ?? undefined;
}
