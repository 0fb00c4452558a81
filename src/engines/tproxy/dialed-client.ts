/** Asks the relay whether it has dialed a connection that a server of the agent has accepted (src/native/relay/ends/dials.h). */
import { createSourceNatQuery } from '../../kernel/diag/source-nat.ts';
import { type NativeAddon, systemCall } from '../../native/addon.ts';
import type { RelayAddon } from '../../native/relay/addon.ts';
import { decodeSockaddr, SOCKADDR_LENGTH } from '../../native/sockaddr.ts';
import type { ServiceClient } from './contract.ts';

/** SOL_IP and SOL_IPV6. The option has the same number on both levels (linux/netfilter_ipv4.h, linux/netfilter_ipv6/ip6_tables.h). */
const LEVELS = [0, 41];
const SO_ORIGINAL_DST = 80;
const SO_PEERNAME = [1, 28] as const;
const SOCKADDR_IN_LENGTH = 16;

/** A client of no known service. Its address counts for nothing. */
const unknownClient = (address = '0.0.0.0'): ServiceClient => ({ serviceId: '', address, hubs: 0 });

export function createDialedClients({
  addon,
  relay,
}: {
  readonly addon: NativeAddon;
  readonly relay: RelayAddon;
}) {
  const sourceNat = createSourceNatQuery(addon);

  function find(slot: number, fd: number, isExit: boolean): ServiceClient | undefined {
    const [own, original] = [Buffer.alloc(SOCKADDR_LENGTH), Buffer.alloc(SOCKADDR_LENGTH)];
    systemCall('getsockname', addon.getsockname(fd, own));
    // The host may redirect another port to this server. Conntrack then knows the address that the relay has dialed.
    const isTracked = LEVELS.some((level) => addon.getsockopt(fd, level, SO_ORIGINAL_DST, original) >= 0);
    const client: ServiceClient | null = JSON.parse(
      relay.relayClientOf(slot, fd, isTracked ? original : own),
    );
    if (client !== null || !isTracked || !isExit) return client ?? undefined;
    // The local command line must pass whatever the host translates. Only a route that names loopback lets a dial go there.
    if (/^(127\.|::1$)/.test(decodeSockaddr(original)?.address ?? '')) return undefined;

    // The relay knows a dial by its ends, and source NAT would make the dial look like a program of this host.
    const local = decodeSockaddr(own);
    const peer = Buffer.alloc(local?.family === 'ipv4' ? SOCKADDR_IN_LENGTH : SOCKADDR_LENGTH);
    systemCall('getsockopt', addon.getsockopt(fd, ...SO_PEERNAME, peer));
    const remote = decodeSockaddr(peer);
    return local && remote && !sourceNat.isTranslated(local, remote)
      ? undefined
      : unknownClient(remote?.address);
  }

  return {
    /** A failed lookup gives an unknown client. */
    clientOf(slot: number, fd: number, isExit: boolean): ServiceClient | undefined {
      try {
        return find(slot, fd, isExit);
      } catch {
        return unknownClient();
      }
    },
    close: sourceNat.close,
  };
}
